import ClusterModel

// What cards of one make have in common, and how their keys are derived from each master key. The method is recorded
// for each pair of type and master key when it is first used, and stays (as Dogtag's TKS chooses its derivation by key
// version): when a type changes its method, cards with keys of older master keys still have theirs.

/// A type of cards.
package struct CredentialType: Hashable, Sendable, Codable {
    /// Numbers types in the order of their definition.
    package var number: UInt16
    /// The name that people use.
    package var name: String
    /// How its cards are spoken to.
    package var family: CardFamily
    /// Their administration key.
    package var keyKind: CardKeyKind
    /// The key that they come with.
    package var factoryKey: FactoryKey
    /// How their serial numbers are written.
    package var serialForm: SerialForm
    /// How keys are derived from master keys for which nothing is recorded yet.
    package var method: DiversificationMethod
    /// Seconds since 1970.
    package var createdAt: Int64
    /// Another definition has taken the place of this one, which never had a card, or none has.
    package var isRemoved: Bool?
    /// The key of a supplier that new cards come with, kept like a master key; nil for the published `factoryKey`.
    package var supplierKey: OperationID?
    /// The kinds of key that its cards had before `keyKind`, oldest first. Rows of before lack it.
    package var formerKinds: [FormerKind]?
    /// The bindings for cards that were registered with another algorithm than the type's.
    package var secondaryBindings: [SecondaryBinding]?
    /// For `hex` and `text` types: whether records hold the number that a PIV card reports in `hex` or in `decimal`.
    /// It affects only how cards are matched to records, never the derivation.
    package var readerSerials: SerialForm?
    /// Set if the type got a method with `encryptsLongInputs` from an account that is not a custodian.
    var rejectsBlockSerials: Bool?

    /// The label and the separator in the input of `sp800108CMAC`.
    static let derivationLabel = Array("CMS administration key".utf8) + [0]

    /// The algorithm of a secondary binding.
    package struct SecondaryBinding: Hashable, Sendable, Codable {
        package var number: UInt32
        package var kind: CardKeyKind
    }

    /// A kind of key that cards get no more.
    package struct FormerKind: Hashable, Sendable, Codable {
        package var kind: CardKeyKind
        /// The first binding whose keys are of the next kind.
        package var end: UInt32
    }

    package init(
        number: UInt16, name: String, family: CardFamily, keyKind: CardKeyKind, factoryKey: FactoryKey,
        serialForm: SerialForm, method: DiversificationMethod, createdAt: Int64
    ) {
        self.number = number
        self.name = name
        self.family = family
        self.keyKind = keyKind
        self.factoryKey = factoryKey
        self.serialForm = serialForm
        self.method = method
        self.createdAt = createdAt
    }

    /// The type as cards know it whose key comes from the binding of this number; nil for their factory key, whose kind
    /// is the first that the type had.
    package func asBound(by binding: UInt32?) -> CredentialType {
        let former = (formerKinds ?? []).first { former in binding.map { $0 < former.end } ?? true }
        var type = self
        type.keyKind = secondaryBindings?.first { $0.number == binding }?.kind ?? former?.kind ?? keyKind
        return type
    }

    /// Like `asBound(by:)`, taking into account what was read from the card.
    package func asBound(by binding: UInt32?, for record: CredentialRecord) -> CredentialType {
        var type = asBound(by: binding)
        if binding == nil, let kind = record.factoryKind { type.keyKind = kind }
        if record.isTripleDESOnly { type.keyKind = .tripleDES }
        return type
    }

    /// A serial number as this type writes it; nil when it is none.
    package func serial(_ text: String) -> String? {
        guard (1...CredentialLimits.serialBytes).contains(text.utf8.count) else { return nil }
        switch serialForm {
        case .hex:
            let text = readerSerials == .decimal && !text.utf8.count.isMultiple(of: 2) ? "0" + text : text
            return Hex.decode(text) == nil ? nil : text.uppercased()
        case .decimal:
            guard text.utf8.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
            return String(text.dropLast().drop { $0 == "0" } + text.suffix(1))
        case .text:
            return text.utf8.allSatisfy(NameAlphabet.contains) ? text : nil
        }
    }

    /// What of a serial number goes into a derivation.
    package func identifier(_ serial: String) -> [UInt8] {
        switch serialForm {
        case .hex: Hex.decode(serial) ?? []
        case .text, .decimal: Array(serial.utf8)
        }
    }

    /// What derives the key of a card with `serial` from a master key of `algorithm` with `method`.
    package func derivation(
        of serial: String, method: DiversificationMethod, from algorithm: KeyAlgorithm
    ) -> DiversificationRequest {
        let identifier = identifier(serial)
        let input: [UInt8]
        switch method {
        case .an10922, .visa2, .emv, .kdf3: input = identifier
        case .sp800108CMAC:
            // Label, 00, context, length in bits (SP 800-108 §5.1).
            let bits = UInt16(keyKind.keyBytes * 8)
            input = Self.derivationLabel + identifier + [UInt8(bits >> 8), UInt8(truncatingIfNeeded: bits)]
        case .ecbEncryptData:
            input = Self.blocks(identifier, block: algorithm.blockBytes, bytes: keyKind.keyBytes)
        }
        return DiversificationRequest(
            method: method, input: input, bits: keyKind.keyBytes * 8, kind: keyKind.cipher,
            parity: keyKind == .tripleDES ? .odd : .asDerived)
    }

    /// As many numbered blocks as the key needs; each holds its number, the identifier and padding (ISO/IEC 9797-1,
    /// method 2). An identifier that does not fit is used as it is, so it must consist of whole blocks.
    private static func blocks(_ identifier: [UInt8], block: Int, bytes: Int) -> [UInt8] {
        guard identifier.count <= block - 2 else { return identifier }
        let tail = [0x80] + [UInt8](repeating: 0, count: block - 2 - identifier.count)
        return (1...(bytes + block - 1) / block).flatMap { [UInt8($0)] + identifier + tail }
    }
}

/// How the keys of one type of cards are derived from one master key. Never changes; where the method turned out to
/// give no key at all, a later binding takes its place.
package struct KeyBinding: Hashable, Sendable, Codable {
    /// Numbers bindings in the order in which they were made.
    package var number: UInt32
    /// The type's number.
    package var type: UInt16
    package var masterKey: OperationID
    package var method: DiversificationMethod
}

/// Permission to update one card without an administrator's session.
package struct UpdateTicket: Hashable, Sendable, Codable {
    /// The type's number.
    package var type: UInt16
    /// The serial number.
    package var serial: String
    /// SHA-256 of the ticket. The ticket itself is 256 random bits that nobody keeps but its holder.
    package var hash: [UInt8]
    /// When it ends, in seconds since 1970.
    package var expiresAt: Int64
    /// The answer with which the card proved its new key. Only that may be reported once more, in case nobody heard the
    /// outcome.
    package var settledBy: UInt32?
}

/// A run over all cards of older master keys that derives their new keys beforehand.
package struct Campaign: Hashable, Sendable, Codable {
    /// How far it is.
    package enum State: String, Hashable, Sendable, Codable {
        /// The leader works on it.
        case running
        /// It has seen every card.
        case finished
        /// An operator has stopped it.
        case cancelled
    }

    /// The request that started it.
    package var id: RequestID
    /// Only cards of the type with this number; nil for all.
    package var type: UInt16?
    /// The master key that they get keys of.
    package var masterKey: OperationID
    /// How far it is.
    package var state: State
    /// The key of the last card that it has seen.
    package var cursor: [UInt8]?
    /// How many cards needed it when it began.
    package var total: Int
    /// How many have been prepared.
    package var done: Int
    /// How many could not be prepared.
    package var failed: Int
    /// The first reason, if any.
    package var problem: String?
    /// Seconds since 1970.
    package var startedAt: Int64
    /// Seconds since 1970.
    package var changedAt: Int64

    /// The order in which campaigns are kept: the same whether they were lived or read.
    static func isBefore(_ left: Campaign, _ right: Campaign) -> Bool {
        (left.startedAt, left.id) < (right.startedAt, right.id)
    }
}

/// The tables about credentials, all but the credentials themselves.
package struct CredentialRegistry: Hashable, Sendable {
    /// Types by number, without gaps.
    package internal(set) var types: [CredentialType] = []
    /// Bindings by number, without gaps.
    package internal(set) var bindings: [KeyBinding] = []
    package internal(set) var directory = CredentialDirectory()
    /// Tickets by the card's row key: one for each card.
    package internal(set) var tickets: [String: UpdateTicket] = [:]
    /// Campaigns, oldest first.
    package internal(set) var campaigns: [Campaign] = []
    /// The numbers of types by name, and of bindings by what they bind.
    private(set) var typeNumbers: [String: UInt16] = [:]
    private(set) var bindingNumbers: [BindingKey: UInt32] = [:]

    struct BindingKey: Hashable, Sendable {
        var type: UInt16
        var masterKey: OperationID
    }

    /// Empty tables.
    package init() {}

    package func type(named name: String) -> CredentialType? { typeNumbers[name].map { types[Int($0)] } }

    package func type(_ number: UInt16) -> CredentialType? {
        Int(number) < types.count ? types[Int(number)] : nil
    }

    package func binding(_ number: UInt32) -> KeyBinding? {
        Int(number) < bindings.count ? bindings[Int(number)] : nil
    }

    /// How keys of a type are derived from a master key, when that is recorded.
    package func binding(type: UInt16, masterKey: OperationID) -> KeyBinding? {
        bindingNumbers[BindingKey(type: type, masterKey: masterKey)].map { bindings[Int($0)] }
    }

    /// How many credentials in use have keys of a master key.
    package func count(on masterKey: OperationID) -> Int {
        bindings.reduce(0) { $0 + ($1.masterKey == masterKey ? directory.inUse(on: $1.number) : 0) }
    }

    /// The types that cards may have, in the order of their definition.
    package var presentTypes: [CredentialType] { types.filter { $0.isRemoved != true } }

    mutating func put(_ type: CredentialType) {
        if Int(type.number) < types.count {
            types[Int(type.number)] = type
        } else {
            types.append(type)
        }
        if type.isRemoved != true {
            typeNumbers[type.name] = type.number
        } else if typeNumbers[type.name] == type.number {
            typeNumbers[type.name] = nil
        }
    }

    mutating func put(_ binding: KeyBinding) {
        bindings.append(binding)
        if type(binding.type)?.secondaryBindings?.contains(where: { $0.number == binding.number }) == true {
            return
        }
        bindingNumbers[BindingKey(type: binding.type, masterKey: binding.masterKey)] = binding.number
    }

    mutating func load(types: [CredentialType], bindings: [KeyBinding]) {
        for type in types { put(type) }
        for binding in bindings { put(binding) }
    }

    static func ticketKey(type: UInt16, serial: String) -> String { "\(type)/\(serial)" }
}
