// Query parameters that filter and page lists.

import ClusterModel

extension RequestArguments {
    func flag(_ name: String) throws(ManagementError) -> Bool? {
        guard let text = self[name] else { return nil }
        guard let value = Bool(text) else {
            throw .invalid("\(name) must be true or false", "Use \(name)=true.")
        }
        return value
    }

    func number(_ name: String) throws(ManagementError) -> UInt64? {
        guard let text = self[name] else { return nil }
        guard let value = UInt64(text) else {
            throw .invalid("\(name) is not a number", "Use a whole number from 0.")
        }
        return value
    }

    func time(_ name: String) throws(ManagementError) -> Int64? {
        guard let text = self[name] else { return nil }
        guard let value = Timestamp.seconds(of: text) else {
            throw .invalid("\(name) is not a time", "Use UTC, as in 2026-01-31T12:00:00Z.")
        }
        return value
    }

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
            query.includesRetired = try arguments.flag("includeRetired")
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
            .init(
                "search", .text(), "Only items whose label, ID or state contains this text, ignoring case."),
            .init(
                "lifecycle", .boolean,
                "Add each key's lifecycle, and include deleted, quarantined and internal keys."),
            .init("all", .boolean, "Include certificates, public keys and data objects."),
            .init("after", .integer(minimum: 0)), .limit,
        ]
        return Self(descriptions) { arguments in
            var query = KeyListQuery(includesAll: try arguments.flag("all") ?? false)
            query.includesLifecycle = try arguments.flag("lifecycle") ?? false
            query.search = arguments["search"]
            (query.partition, query.label) = (arguments["partition"], arguments["label"])
            query.after = try arguments["after"].map(OperationParameters<UInt64>.keyID(from:))
            query.limit = try arguments.pageLimit() ?? query.limit
            return query
        } write: { query in
            RequestArguments(query: [
                ("all", "\(query.includesAll)"), ("partition", query.partition), ("label", query.label),
                ("after", query.after?.description), ("limit", "\(query.limit)"), ("search", query.search),
                ("lifecycle", query.includesLifecycle ? "true" : nil),
            ])
        }
    }
}

extension OperationParameters where Value == AuditQuestion {
    static var auditQuery: Self {
        let descriptions: [ParameterDescription] = [
            .init("after", .integer(minimum: 0), "Records after this number."), .limit,
            .init("newest", .boolean, "Return the newest records instead of the oldest."),
            .init("before", .integer(minimum: 0), "Records before this number."),
            .init("since", .text(), "Records from this time on, such as 2026-01-31T12:00:00Z."),
            .init("until", .text(), "Records up to this time."),
            .init("actor", .text(), "Records whose actor contains these words, ignoring case."),
            .init("action", .text(), "Records of this action, such as `key.use`, or group, such as `key`."),
            .init("key", .text(), "Records that name a key with this label or ID."),
            .init("search", .text(), "Records whose actor, action or subject contain each of these words."),
            .init("done", .boolean, "Only successful, or only unsuccessful, actions."),
        ]
        return Self(descriptions) { arguments in
            var question = AuditQuestion(
                after: try arguments.number("after") ?? 0, isNewest: try arguments.flag("newest") ?? false)
            question.filter = try AuditFilter(arguments)
            question.limit = try arguments.pageLimit() ?? question.limit
            return question
        } write: {
            RequestArguments(
                query: [
                    ("after", "\($0.after)"), ("limit", "\($0.limit)"), ("newest", "\($0.isNewest)"),
                ] + $0.filter.parameters)
        }
    }
}

extension OperationParameters where Value == Int64 {
    static var usageQuery: Self {
        Self([.init("after", .integer(minimum: 0), "Only history after this time, in seconds since 1970.")]) {
            Int64(clamping: try $0.number("after") ?? 0)
        } write: {
            RequestArguments(query: [("after", "\($0)")])
        }
    }
}

extension OperationParameters where Value == ApplicationQuery {
    static var applicationQuery: Self {
        Self([.init("user"), .init("partition"), .after, .limit]) { arguments in
            var query = ApplicationQuery(user: arguments["user"], partition: arguments["partition"])
            (query.after, query.limit) = (arguments["after"], try arguments.pageLimit() ?? query.limit)
            return query
        } write: {
            RequestArguments(query: [
                ("user", $0.user), ("partition", $0.partition), ("after", $0.after), ("limit", "\($0.limit)"),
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
            try $0.flag("provisional") ?? false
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
