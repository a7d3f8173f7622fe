import ClusterModel

// Questions about credentials. A list is read page by page: each page names the key behind which the next one begins,
// which stays right whatever changes in between.

/// A question about credentials.
package enum CredentialQuery: Hashable, Sendable, Codable {
    case page(CredentialListQuery)
    case one(CredentialName)
    /// The types, with the methods that are recorded for them.
    case types
    /// The campaigns, oldest first.
    case campaigns
    /// What the answer of this number was computed with, while nothing is known of its end. With a ticket's hash: only
    /// when the ticket is for this card.
    case openTrial(CredentialName, number: UInt32, ticketHash: [UInt8]?, at: Int64)
    /// The card of a ticket. Requires a leader of command version 11.
    case ticket(hash: [UInt8], at: Int64)
}

/// Which credentials a list shows.
package struct CredentialListQuery: Hashable, Sendable, Codable {
    /// Only those of the type of this name.
    package var type: String?
    /// Only those with all of these.
    package var status: CredentialStatus
    /// Only those whose key is of an older master key than the one in use.
    package var isUpdateNeeded: Bool
    /// Only those that are being given a new key.
    package var isUnderWay: Bool
    /// Only those with keys of the master key with this label; `factoryKey` for those that have their factory key.
    package var masterKey: String?
    /// Only those whose holder's name has this in it, in whatever letter case.
    package var holder: String?
    /// Only those whose serial number has this in it.
    package var serial: String?
    /// Whether retired cards are included; nil includes them only in searches.
    package var includesRetired: Bool?
    /// The key behind which the page begins.
    package var after: [UInt8]?
    /// How many, at most `CredentialLimits.page`.
    package var limit: Int

    /// A query for everything that is in use.
    package init(
        type: String? = nil, status: CredentialStatus = [], isUpdateNeeded: Bool = false,
        isUnderWay: Bool = false, masterKey: String? = nil, after: [UInt8]? = nil, limit: Int = 100
    ) {
        self.type = type
        self.status = status
        self.isUpdateNeeded = isUpdateNeeded
        self.isUnderWay = isUnderWay
        self.masterKey = masterKey
        self.after = after
        self.limit = limit
    }

    /// What stands for the label of a master key.
    package static let factoryKey = "factory"
}

/// A page of a list.
package struct CredentialPage: Hashable, Sendable, Codable {
    /// The cards in order of type and serial number.
    package var credentials: [CredentialView]
    /// Behind which key the next page begins; nil when there is none.
    package var next: [UInt8]?
    /// How many cards are in use.
    package var inUse: Int
    /// How many of these have keys of older master keys.
    package var updateNeeded: Int
}

/// A type with what is recorded for it.
package struct CredentialTypeView: Hashable, Sendable, Codable {
    package var type: CredentialType
    /// The methods by master key.
    package var methods: [Method]
    /// The label of the supplier's key that its cards come with.
    package var supplierKey: String?

    /// How keys are derived from one master key.
    package struct Method: Hashable, Sendable, Codable {
        /// The master key's label.
        package var masterKey: String
        package var method: DiversificationMethod
        /// How many cards in use have such keys.
        package var credentials: Int
        /// The kind of these keys, where the type has left it.
        package var formerKind: CardKeyKind?
    }
}

package enum CredentialAnswer: Hashable, Sendable, Codable {
    case page(CredentialPage)
    /// To `one`.
    case credential(CredentialView)
    case types([CredentialTypeView])
    case campaigns([Campaign])
    /// To `openTrial`; nil when it is not open.
    case trial(CredentialTrial?)
    /// There is no such card or type.
    case refused(CredentialRefusal)
}

extension Catalog {
    /// Answers a question.
    package func answer(_ query: CredentialQuery) -> CredentialAnswer {
        do throws(CredentialRefusal) {
            switch query {
            case .page(let list): return .page(try page(list))
            case .one(let name): return .credential(try credentialView(name))
            case .types: return .types(typeViews)
            case .ticket(let hash, let time):
                guard let name = card(ofTicket: hash, at: time) else { throw .ticketRefused }
                return .credential(try credentialView(name))
            case .campaigns: return .campaigns(credentials.campaigns)
            case .openTrial(let name, let number, let hash, let time):
                if let hash, !isTicket(hash, for: name, reporting: number, at: time) { throw .ticketRefused }
                return .trial(try openTrial(name, number: number))
            }
        } catch {
            return .refused(error)
        }
    }

    private func page(_ query: CredentialListQuery) throws(CredentialRefusal) -> CredentialPage {
        guard (1...CredentialLimits.page).contains(query.limit) else {
            throw .outOfBounds("a page has 1 to \(CredentialLimits.page) credentials")
        }
        var filter = CredentialDirectory.Filter()
        filter.type = try query.type.map { (name) throws(CredentialRefusal) in
            try credentialType(name).number
        }
        filter.status = query.status
        let isSearch = query.holder != nil || query.serial != nil
        filter.includesRetired =
            query.status.contains(.retired)
            || (query.includesRetired ?? isSearch) && !query.isUpdateNeeded && !query.isUnderWay
        filter.isUnderWay = query.isUnderWay
        if query.isUpdateNeeded || query.masterKey != nil {
            let active = activeMasterKey?.operation
            let wanted = credentials.bindings.filter { binding in
                guard !query.isUpdateNeeded || isOutdated(binding, by: active) else { return false }
                return query.masterKey == nil || keys[binding.masterKey]?.label == query.masterKey
            }
            filter.bindings = Set(wanted.map { $0.number + 1 })
            if query.masterKey == CredentialListQuery.factoryKey, !query.isUpdateNeeded {
                filter.bindings = [0]
            }
        }
        if isSearch { return search(query, filter) }
        let (records, hasMore) = credentials.directory.page(after: query.after, limit: query.limit, filter)
        return page(of: records, next: hasMore ? records.last?.key : nil)
    }

    private func page(of records: [CredentialRecord], next: [UInt8]?) -> CredentialPage {
        let views = records.compactMap { record in
            credentials.type(record.type).map { view(record, $0) }
        }
        return CredentialPage(
            credentials: views, next: next, inUse: credentials.directory.inUseCount,
            updateNeeded: outdatedCount(type: nil, activeMasterKey?.operation))
    }

    /// So many cards are looked at for one page; it may have fewer than were asked for, and still be followed by one.
    private static var searched: Int { 100_000 }

    private func search(_ query: CredentialListQuery, _ filter: CredentialDirectory.Filter) -> CredentialPage
    {
        let (records, next) = credentials.directory.search(
            after: query.after, limit: query.limit, budget: Self.searched, filter,
            CredentialMatcher(holder: query.holder, serial: query.serial))
        return page(of: records, next: next)
    }

    private var typeViews: [CredentialTypeView] {
        credentials.presentTypes.map { type in
            // What another binding has taken the place of is shown as long as cards are recorded with it.
            let bindings = credentials.bindings.filter {
                $0.type == type.number
                    && (credentials.binding(type: type.number, masterKey: $0.masterKey) == $0
                        || credentials.directory.inUse(on: $0.number) > 0)
            }
            return CredentialTypeView(
                type: type,
                methods: bindings.map { binding in
                    let kind = type.asBound(by: binding.number).keyKind
                    return .init(
                        masterKey: keys[binding.masterKey]?.label ?? "-", method: binding.method,
                        credentials: credentials.directory.inUse(on: binding.number),
                        formerKind: kind == type.keyKind ? nil : kind)
                }, supplierKey: type.supplierKey.flatMap { keys[$0]?.label })
        }
    }
}
