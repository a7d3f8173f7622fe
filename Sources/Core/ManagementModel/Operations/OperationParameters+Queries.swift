// Query parameters that filter and page lists.

import ClusterModel

extension RequestArguments {
    /// The parameter `limit` of a list.
    package func pageLimit() throws(ManagementError) -> Int? {
        guard let text = self["limit"] else { return nil }
        guard let number = Int(text), (1...ParameterDescription.pageItems).contains(number) else {
            throw .invalid(
                "the limit is invalid", "Request 1 to \(ParameterDescription.pageItems) items at a time.")
        }
        return number
    }
}

extension OperationParameters where Value == ListCredentials {
    package static var cardFilters: [ParameterDescription] {
        let states =
            CredentialStatus.known.words + [ListCredentials.updateNeeded, ListCredentials.updateUnderWay]
        return [
            .init("type", .text(), "Only cards of this type."),
            .init("state", .choices(states), "Only cards in these states; may be repeated."),
            .init("masterKey", .text(), "Only cards that use this master key; `factory` for factory keys."),
            .init(
                "holder", .text(), "Only cards whose holder contains these words, ignoring case and accents."),
            .init(
                "serial", .text(),
                "Only cards whose serial number contains this text, ignoring case and separators."),
            .init(
                "includeRetired", .boolean,
                "Defaults to true for exports and for searches by holder or serial number."),
        ]
    }

    package static var cardQuery: Self {
        Self(cardFilters + [.limit, .after]) { arguments in
            var query = ListCredentials(
                type: arguments["type"], states: arguments.query.filter { $0.name == "state" }.map(\.value),
                masterKey: arguments["masterKey"], holder: arguments["holder"], serial: arguments["serial"],
                after: arguments["after"])
            if let text = arguments["includeRetired"] {
                guard let value = Bool(text) else {
                    throw ManagementError.invalid("includeRetired is not a boolean", "Use true or false.")
                }
                query.includesRetired = value
            }
            if let text = arguments["limit"] {
                guard let limit = Int(text) else {
                    throw ManagementError.invalid(
                        "the limit is not a number", "Request 1 to \(CredentialLimits.page) items at a time.")
                }
                query.limit = limit
            }
            return query
        } write: { query in
            let items: [(String, String?)] = [
                ("limit", "\(query.limit)"), ("type", query.type), ("masterKey", query.masterKey),
                ("holder", query.holder), ("serial", query.serial), ("after", query.after),
                ("includeRetired", query.includesRetired?.description),
            ]
            return RequestArguments(query: items + query.states.map { ("state", $0) })
        }
    }
}

extension OperationParameters where Value == KeyListQuery {
    static var keyQuery: Self {
        let descriptions: [ParameterDescription] = [
            .init("partition"), .init("label"),
            .init("all", .boolean, "Include certificates, public keys and data objects."),
            .init("after", .integer(minimum: 0)), .limit,
        ]
        return Self(descriptions) { arguments in
            guard let includesAll = Bool(arguments["all"] ?? "false") else {
                throw ManagementError.invalid(
                    "'all' is neither true nor false", "Send all=true or leave it out.")
            }
            var query = KeyListQuery(includesAll: includesAll)
            (query.partition, query.label) = (arguments["partition"], arguments["label"])
            query.after = try arguments["after"].map(OperationParameters<UInt64>.keyID(from:))
            query.limit = try arguments.pageLimit() ?? query.limit
            return query
        } write: { query in
            RequestArguments(query: [
                ("all", "\(query.includesAll)"), ("partition", query.partition), ("label", query.label),
                ("after", query.after?.description), ("limit", "\(query.limit)"),
            ])
        }
    }
}

extension OperationParameters where Value == AuditQuestion {
    static var auditQuery: Self {
        let descriptions: [ParameterDescription] = [
            .init("after", .integer(minimum: 0), "Records after this number."), .limit,
            .init("newest", .boolean, "Return the newest records instead of the oldest."),
        ]
        return Self(descriptions) { arguments in
            guard let after = UInt64(arguments["after"] ?? "0") else {
                throw ManagementError.invalid("after is not a number", "Specify a record number.")
            }
            guard let isNewest = Bool(arguments["newest"] ?? "false") else {
                throw ManagementError.invalid("newest must be true or false", "Use newest=true.")
            }
            var question = AuditQuestion(after: after, isNewest: isNewest)
            question.limit = try arguments.pageLimit() ?? question.limit
            return question
        } write: {
            RequestArguments(query: [
                ("after", "\($0.after)"), ("limit", "\($0.limit)"), ("newest", "\($0.isNewest)"),
            ])
        }
    }
}

/// Released clients reject unknown members of the policy, so the newer ones have to be requested.
package enum PolicyDetail: Sendable {
    case basic
    case full
}

extension AccessPolicy {
    package func shown(_ detail: PolicyDetail) -> AccessPolicy {
        detail == .full
            ? self
            : AccessPolicy(
                approvals: approvals, requiredApprovals: requiredApprovals == 1 ? nil : requiredApprovals)
    }
}

extension OperationParameters where Value == PolicyDetail {
    static var policyDetail: Self {
        Self([.init("details", .boolean)]) {
            $0["details"] == "true" ? .full : .basic
        } write: {
            RequestArguments(query: [("details", $0 == .full ? "true" : nil)])
        }
    }
}

extension OperationParameters where Value == Bool {
    static var provisional: Self {
        Self([.init("provisional", .boolean, "Count the backup only after POST /v1/backup/complete.")]) {
            guard let value = Bool($0["provisional"] ?? "false") else {
                throw ManagementError.invalid("provisional must be true or false", "Use provisional=true.")
            }
            return value
        } write: {
            RequestArguments(query: [("provisional", $0 ? "true" : nil)])
        }
    }
}

extension CredentialListPage: PagedResponse {
    package var nextCursor: String? { next }
}

extension KeyListPage: PagedResponse {
    package var nextCursor: String? { next?.description }
}

extension AuditList: PagedResponse {
    package var nextCursor: String? { next?.description }
}
