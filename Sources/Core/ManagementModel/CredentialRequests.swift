// The bodies of requests about credentials. Decoding is strict, see CheckedBody.swift. Cards are registered in batches
// that fit a body and a log entry; a million of them are some two thousand requests, which may be repeated at will.

import ClusterModel

/// The body of POST /v1/credential-types.
package struct DefineCredentialType: CheckedBody {
    /// The name: letters, digits, `.`, `_`, `-`.
    package var name: String
    /// How its cards are spoken to: `minidriver` or `piv`.
    @JSONMember<CardFamily> package var family: CardFamily
    /// Their administration key: `des-ede3`, `aes128`, `aes192` or `aes256`.
    @JSONMember<Format.OrDefault<CardKeyKind>> package var key: CardKeyKind
    /// The key that they come with: `zero`, `counting` or the label of a supplier's key.
    private var factoryKeyName: String?
    /// How their serial numbers are written: `hex` or `text`.
    @JSONMember<Format.OrDefault<SerialForm>> package var serials: SerialForm
    /// How their keys are derived from master keys.
    @JSONMember<Format.OrDefault<DiversificationMethod>> package var method: DiversificationMethod
    /// Whether it takes the place of another definition of this name, which must have no cards.
    @JSONMember<Format.Flag> package var replaces: Bool

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case name, family, key
        case factoryKeyName = "factoryKey"
        case serials, method
        case replaces = "replace"
    }

    /// Puts a request together; nil stands for what suits the family.
    package init(
        name: String, family: CardFamily, key: CardKeyKind = .tripleDES, factoryKey: FactoryKey? = nil,
        serials: SerialForm = .hex, method: DiversificationMethod = .sp800108CMAC, replaces: Bool = false,
        supplierKey: String? = nil
    ) {
        self.replaces = replaces
        self.name = name
        self.family = family
        self.key = key
        self.serials = serials
        self.method = method
        factoryKeyName = supplierKey ?? (factoryKey ?? self.factoryKey).rawValue
    }

    /// The published key that the cards come with. With a `supplierKey`, it is the key that a retired card gets.
    package var factoryKey: FactoryKey {
        Self.factoryKey(factoryKeyName).published ?? (family == .piv ? .counting : .zero)
    }

    /// The label of a supplier's factory key, if the cards come with one.
    package var supplierKey: String? { Self.factoryKey(factoryKeyName).label }

    /// A factory key as people name it: one that is published, or the label of a supplier's own.
    package static func factoryKey(_ name: String?) -> (published: FactoryKey?, label: String?) {
        let published = name.flatMap { FactoryKey(rawValue: $0.lowercased()) }
        return (published, published == nil ? name : nil)
    }
}

/// The body of POST /v1/credential-types/NAME/method.
package struct SetDiversification: CheckedBody {
    @JSONMember<DiversificationMethod> package var method: DiversificationMethod
    /// The label of the master key that it is recorded for; nil: those to come.
    package var masterKey: String?

    package enum CodingKeys: String, CodingKey, CaseIterable { case method, masterKey }

    package init(method: DiversificationMethod, masterKey: String? = nil) {
        self.method = method
        self.masterKey = masterKey
    }
}

/// The body of POST /v1/credential-types/NAME/key.
package struct ChangeCardKey: CheckedBody {
    /// The kind of key that cards get from now on.
    @JSONMember<CardKeyKind> package var key: CardKeyKind

    package enum CodingKeys: String, CodingKey, CaseIterable { case key }

    package init(key: CardKeyKind) { self.key = key }
}

/// The body of POST /v1/credentials.
package struct RegisterCredentials: CheckedBody {
    /// The name of the cards' type.
    package var type: String
    /// What has been done to them: names of states, such as `Assigned`.
    @JSONMember<CredentialStatus> package var status: CredentialStatus
    /// `active`, `factory`, or the label of the master key that their keys are derived from.
    @JSONMember<KeyName> package var key: String
    /// The cards, at most `CredentialLimits.batch`.
    @JSONMember<Format.Objects<Item>> package var credentials: [Item]
    /// What is to be put right of cards that are there; nil: they are registered.
    @JSONMember<Revision?> package var revision: Revision?
    /// The algorithm of the cards' current keys; nil for that of their type.
    @JSONMember<CardKeyKind.Current?> package var algorithm: CardKeyKind?
    /// Identifies the import. A removal with an ID affects only the cards that this import added.
    package var importID: String?
    /// Validates the request without applying it.
    @JSONMember<Format.Flag> package var isCheck = false

    /// What was wrong when cards were registered.
    package enum Revision: String, Hashable, Sendable, Codable, CaseIterable {
        /// They have `key`, whatever was said before.
        case key
        /// They should not be there.
        case removal
    }

    package struct Item: CheckedBody {
        /// The serial number.
        package var serial: String
        /// Whose it is.
        package var holder: String?
        package var note: String?

        package enum CodingKeys: String, CodingKey, CaseIterable { case serial, holder, note }

        package init(serial: String, holder: String? = nil, note: String? = nil) {
            self.note = note
            self.serial = serial
            self.holder = holder
        }
    }

    /// The cards have a key of the master key in use.
    package static let activeKey = "active"
    /// The cards have their factory key.
    package static let factoryKey = "factory"

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case type, status, key, credentials
        case revision = "revise"
        case algorithm, importID
        case isCheck = "check"
    }

    /// Puts a request together. `validate` tells whether it is acceptable.
    package init(
        type: String, status: CredentialStatus = [], key: String = activeKey, credentials: [Item],
        revision: Revision? = nil
    ) {
        self.revision = revision
        self.type = type
        self.status = status
        self.key = key
        self.credentials = credentials
    }

    /// Throws `invalid-request` when a value is out of bounds.
    package func validate() throws(ManagementError) {
        guard (1...CredentialLimits.batch).contains(credentials.count) else {
            throw .invalid(
                "there are \(credentials.count) credentials",
                "Send 1 to \(CredentialLimits.batch) at a time.")
        }
        for item in credentials {
            guard (1...CredentialLimits.serialBytes).contains(item.serial.utf8.count) else {
                throw .invalid(
                    "the serial number '\(item.serial.quotable)' has \(item.serial.utf8.count) bytes",
                    "Serial numbers have 1 to \(CredentialLimits.serialBytes) bytes.")
            }
            try Self.checkHolder(item.holder)
            try Self.checkLine(item.note, "note", CredentialLimits.noteCharacters)
        }
        if let importID, UInt64(importID, radix: 16) ?? 0 == 0 {
            throw .invalid("importID is not a positive hexadecimal number", "Use 1 to 16 hexadecimal digits.")
        }
    }

    static func checkHolder(_ holder: String?) throws(ManagementError) {
        guard let holder else { return }
        try checkLine(holder, "holder", CredentialLimits.holderCharacters)
    }

    static func checkLine(_ text: String?, _ what: String, _ longest: Int) throws(ManagementError) {
        guard let text else { return }
        guard text.unicodeScalars.count <= longest, text.unicodeScalars.allSatisfy({ !$0.isControl }) else {
            throw .invalid(
                "the \(what) is longer than \(longest) characters or contains control characters",
                "Use at most \(longest) characters on one line.")
        }
    }

    package enum KeyName: VerbatimFormat {
        package typealias Parsed = String
        package static let absent: String? = activeKey
    }
}

extension CredentialStatus {
    /// The states with these names, in either case; throws `invalid-request` for another one.
    package init(words: [String]) throws(ManagementError) {
        self = []
        for word in words {
            if let exact = Self.names.first(where: { $0.name == word }) {
                insert(exact.status)
                continue
            }
            let plain = word.lowercased().replacing("-", with: " ")
            guard let found = Self.names.first(where: { $0.name.lowercased() == plain }) else {
                let names = Self.names.map(\.name).joined(separator: ", ")
                throw .invalid("'\(word.quotable)' is not a card state", "Use \(names).")
            }
            insert(found.status)
        }
    }
}

/// The body of POST /v1/credentials/TYPE/SERIAL/change.
package struct ChangeCredential: CheckedBody {
    /// States that are to hold.
    @JSONMember<CredentialStatus> package var adding: CredentialStatus
    /// States that are not to hold any more. `Retired` is for good, and `Initiated` follows from the key.
    @JSONMember<CredentialStatus> package var removing: CredentialStatus
    /// Whose it is; nil: as before.
    package var holder: String?
    /// What people want to remember of it; nil: as before.
    package var note: String?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case adding = "add"
        case removing = "remove"
        case holder, note
    }

    package init(
        adding: CredentialStatus = [], removing: CredentialStatus = [], holder: String? = nil,
        note: String? = nil
    ) {
        self.note = note
        self.adding = adding
        self.removing = removing
        self.holder = holder
    }

    /// Throws `invalid-request` when a value is out of bounds.
    package func validate() throws(ManagementError) {
        try RegisterCredentials.checkHolder(holder)
        try RegisterCredentials.checkLine(note, "note", CredentialLimits.noteCharacters)
        guard adding.isDisjoint(with: removing) else {
            throw .invalid("the same state is both added and removed", "Either add it or remove it.")
        }
        guard !adding.union(removing).contains(.initiated), !removing.contains(.retired) else {
            throw .invalid(
                "'Initiated' cannot be changed and 'Retired' cannot be removed",
                "A key update initiates a card. Retirement is permanent.")
        }
    }
}

/// Which credentials GET /v1/credentials shows: its query parameters.
package struct ListCredentials: Hashable, Sendable {
    /// `type`: only those of the type with this name.
    package var type: String?
    /// `state`: only those with these states, and `Update needed` or `Update under way`.
    package var states: [String]
    /// `masterKey`: only those with keys of the master key with this label; `factory` for factory keys.
    package var masterKey: String?
    /// `holder`: only those whose holder's name has this in it.
    package var holder: String?
    /// `serial`: only those whose serial number has this in it.
    package var serial: String?
    /// `includeRetired`: by default, only searches by holder or serial number include retired cards.
    package var includesRetired: Bool?
    /// `after`: what the last page gave as `next`.
    package var after: String?
    package var limit: Int

    /// Asks for everything that is in use.
    package init(
        type: String? = nil, states: [String] = [], masterKey: String? = nil, holder: String? = nil,
        serial: String? = nil, after: String? = nil, limit: Int = 100
    ) {
        self.holder = holder
        self.serial = serial
        self.type = type
        self.states = states
        self.masterKey = masterKey
        self.after = after
        self.limit = limit
    }

    /// The word for credentials whose key is of an older master key.
    package static let updateNeeded = "Update needed"
    /// The word for credentials that are being given a new key.
    package static let updateUnderWay = "Update under way"
}
