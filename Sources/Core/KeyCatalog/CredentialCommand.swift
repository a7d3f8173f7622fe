import ClusterModel

// Changes of credentials, as they stand in the log. One entry registers up to some hundreds of cards; everything else
// concerns one.

/// A change of credentials, and who may make it.
package struct CredentialOrder: Hashable, Sendable, Codable {
    /// What is to be done.
    package var command: CredentialCommand
    /// SHA-256 of the ticket that allows it; nil for an administrator.
    package var ticketHash: [UInt8]?
    /// Seconds since 1970, by the clock of the node that took the request.
    package var at: Int64
    package init(_ command: CredentialCommand, ticketHash: [UInt8]? = nil, at: Int64) {
        self.command = command
        self.ticketHash = ticketHash
        self.at = at
    }
}

/// A change of credentials.
package enum CredentialCommand: Hashable, Sendable, Codable {
    /// Define a type of cards. The same definition again changes nothing.
    case defineType(CredentialTypeDefinition)
    /// Record how keys of a type are derived: from one master key, or from those to come.
    case setMethod(type: String, method: DiversificationMethod, masterKey: OperationID?)
    /// Register cards.
    case register(CredentialBatch)
    /// Change what has been done to a card, and whose it is.
    /// `note`: what people want to remember of it; nil leaves it, also in commands of earlier versions.
    case change(
        CredentialName, adding: CredentialStatus, removing: CredentialStatus, holder: String?,
        note: String? = nil)
    /// Begin to give a card a key of the master key in use.
    case beginUpdate(CredentialName)
    /// An answer to a card is about to be computed. `challenge`: the service's own, which the card has to answer in
    /// turn.
    /// `question`: a digest of the card's challenge, by which a repeated request is known; nil from earlier versions.
    case beginTrial(CredentialName, challenge: [UInt8], triesLeft: Int?, question: [UInt8]? = nil)
    /// The card has accepted or refused the answer.
    case reportTrial(CredentialName, number: UInt32, isAccepted: Bool)
    /// The new key is about to leave for the card that accepted the answer.
    case handOut(CredentialName, number: UInt32)
    /// Give an update up; only before the new key has left.
    case abandonUpdate(CredentialName)
    /// Somebody has looked at the card, which has that many tries left: let it be tried again.
    case allowAgain(CredentialName, triesLeft: Int)
    /// Allow one update of one card.
    case issueTicket(CredentialName, hash: [UInt8], expiresAt: Int64)
    /// Begin a campaign.
    case startCampaign(RequestID, type: String?)
    /// The leader has derived the keys of the cards up to `cursor`.
    case advanceCampaign(CampaignStep)
    /// Stop a campaign.
    case cancelCampaign(RequestID)
    /// Put right what was registered by mistake, as long as a card has not proved which key it has.
    case revise(CredentialBatch, CredentialRevision)
    /// Define a type anew, or forget it for nil, as long as it has no cards.
    case reviseType(String, CredentialTypeDefinition?)
    /// The method recorded for this master key gives no key that cards of the type could have: record another one. The
    /// node that proposes it has tried.
    case replaceMethod(
        type: String, masterKey: OperationID, from: DiversificationMethod, to: DiversificationMethod)
    /// The next key of the card cannot be derived by the method that is recorded for it, so the card has never got it:
    /// give the update up, although the key counts as handed out.
    case releaseUpdate(CredentialName, DiversificationMethod)
    /// Begin to give a retired card its factory key back.
    case beginReset(CredentialName)
    /// Give cards of the type keys of another kind from now on, derived by this method from the master key in use. The
    /// node that proposes it has tried.
    case changeKeyKind(type: String, to: CardKeyKind, method: DiversificationMethod)
    /// Whether the card that accepted the answer has taken the new key that left for it.
    case noteKey(CredentialName, number: UInt32, isTaken: Bool)
    /// `changeKeyKind` for a PIV type with triple DES keys.
    case moveToAES(type: String, to: CardKeyKind, method: DiversificationMethod)
    /// Sets `CredentialType.readerSerials`.
    case setReaderSerials(type: String, SerialForm)
    /// Records the algorithm that a PIV card reports for its key, and whether it supports AES (nil if unknown).
    case recordAlgorithm(CredentialName, CardKeyKind, supportsAES: Bool?)
    /// `beginTrial` for a challenge and a response that people read out and type.
    case beginManualTrial(CredentialName, triesLeft: Int?, question: [UInt8])
}

/// What was wrong with cards that are registered.
package enum CredentialRevision: String, Hashable, Sendable, Codable {
    /// They have another key.
    case key
    /// They should not be there.
    case removal
}

/// What a type of cards is.
package struct CredentialTypeDefinition: Hashable, Sendable, Codable {
    /// The name: letters, digits, `.`, `_`, `-`.
    package var name: String
    /// How its cards are spoken to.
    package var family: CardFamily
    /// Their administration key.
    package var keyKind: CardKeyKind
    /// The key that they come with.
    package var factoryKey: FactoryKey
    /// How their serial numbers are written.
    package var serialForm: SerialForm
    /// How their keys are derived.
    package var method: DiversificationMethod
    /// The supplier's key that they come with; nil for `factoryKey`, also in commands of earlier versions.
    package var supplierKey: OperationID?
    package init(
        name: String, family: CardFamily, keyKind: CardKeyKind, factoryKey: FactoryKey,
        serialForm: SerialForm, method: DiversificationMethod
    ) {
        self.name = name
        self.family = family
        self.keyKind = keyKind
        self.factoryKey = factoryKey
        self.serialForm = serialForm
        self.method = method
    }
}

/// Which key cards have when they are registered.
package enum RegisteredKey: Hashable, Sendable, Codable {
    /// Their type's factory key.
    case factory
    /// One of the master key in use.
    case active
    /// One of this master key.
    case master(OperationID)
}

/// Cards to be registered.
package struct CredentialBatch: Hashable, Sendable, Codable {
    /// The name of their type.
    package var type: String
    /// What has been done to them.
    package var status: CredentialStatus
    /// Which key they have.
    package var key: RegisteredKey
    /// Serial numbers and holders, packed: each with its length in front.
    package var packed: [UInt8]
    /// A note for each card; nil if none has one.
    package var notes: [String]?
    /// The algorithm of the cards' current keys; nil for that of their type.
    package var keyKind: CardKeyKind?
    /// Whether the cards are registered as retired. `status` cannot express this: older entries ignore that bit.
    package var isRetired: Bool?
    /// The import that registers the cards. For a removal, the import whose cards may be removed.
    package var importID: UInt64?

    package struct Item: Hashable, Sendable {
        /// The serial number.
        package var serial: String
        /// Whose it is; may be empty.
        package var holder: String
        package init(serial: String, holder: String) {
            self.serial = serial
            self.holder = holder
        }
    }

    /// Packs cards. Texts beyond the bounds must have been refused before.
    package init(type: String, status: CredentialStatus, key: RegisteredKey, items: [Item]) {
        self.type = type
        self.status = status
        self.key = key
        packed = []
        for item in items {
            for text in [item.serial.utf8.prefix(255), item.holder.utf8.prefix(CredentialLimits.holderBytes)]
            {
                Packed.append(UInt64(text.count), to: &packed)
                packed += text
            }
        }
    }

    /// Whether a holder's name is longer than versions before 8 take. Longer ones have a larger first byte, too.
    var hasLongHolder: Bool {
        var offset = 0
        while offset < packed.count {
            offset += 1 + Int(packed[offset])
            guard offset < packed.count else { return false }
            if Int(packed[offset]) > CredentialRecord.shortHolderBytes { return true }
            offset += 1 + Int(packed[offset])
        }
        return false
    }

    /// The cards; nil when they cannot be read, or are too many.
    var items: [Item]? {
        var reader = PackedReader(bytes: packed, offset: 0, end: packed.count)
        var items: [Item] = []
        while reader.offset < packed.count {
            guard items.count < CredentialLimits.batch,
                let serial = try? String(
                    validating: reader.text(CredentialLimits.serialBytes), as: UTF8.self),
                let holder = try? String(
                    validating: reader.text(CredentialLimits.holderBytes), as: UTF8.self)
            else { return nil }
            items.append(Item(serial: serial, holder: holder))
        }
        return items
    }
}

/// What the leader has derived for a campaign.
package struct CampaignStep: Hashable, Sendable, Codable {
    package var id: RequestID
    /// Where it stood.
    package var from: [UInt8]?
    /// The key of the last card that was seen.
    package var cursor: [UInt8]
    /// Whether there are no more.
    package var isLast: Bool
    /// The cards whose new keys were derived.
    package var prepared: [Prepared]
    /// How many could not be derived.
    package var failed: Int
    /// Why the first of them could not.
    package var problem: String?

    /// A card whose new key was derived.
    package struct Prepared: Hashable, Sendable, Codable {
        /// The type's number.
        package var type: UInt16
        /// The serial number.
        package var serial: String
        /// The new key's check value.
        package var checkValue: [UInt8]
        package init(type: UInt16, serial: String, checkValue: [UInt8]) {
            self.type = type
            self.serial = serial
            self.checkValue = checkValue
        }
    }

    package init(
        id: RequestID, from: [UInt8]?, cursor: [UInt8], isLast: Bool, prepared: [Prepared], failed: Int,
        problem: String?
    ) {
        self.id = id
        self.from = from
        self.cursor = cursor
        self.isLast = isLast
        self.prepared = prepared
        self.failed = failed
        self.problem = problem
    }
}

extension CredentialCommand {
    var description: CommandDescription {
        let ofType = CommandDescription.ApprovalRule.exempt(
            "adds no card, and the approval of a card is bound to its type's definition")
        let routine = CommandDescription.ApprovalRule.exempt(
            "routine work with a registered card, limited by role")
        return switch self {
        case .defineType(let definition):
            .init("credential-type.define", version: definition.version ?? 6, .reapplied, ofType) {
                $0.withCanonicalSerial(definition.name)
            }
        case .reviseType(let name, let definition):
            .init(
                definition == nil ? "credential-type.remove" : "credential-type.correct",
                version: definition?.version ?? 8, .reapplied, ofType
            ) { $0.withCanonicalSerial(name) }
        case .setMethod(let type, let method, _):
            .init("credential-type.method", version: 6, .byState, ofType) {
                $0.withCanonicalSerial("\(type): \(method.rawValue)")
            }
        case .replaceMethod(let type, _, let old, let new):
            .init("credential-type.method", version: 8, .byState, ofType) {
                $0.withCanonicalSerial("\(type): \(new.rawValue) instead of \(old.rawValue)")
            }
        case .changeKeyKind(let type, let kind, _):
            .init("credential-type.card-key", version: 9, .byState, ofType) {
                $0.withCanonicalSerial("\(type): \(kind.rawValue)")
            }
        case .moveToAES(let type, let kind, _):
            .init("credential-type.card-key", version: 11, .byState, ofType) {
                $0.withCanonicalSerial("\(type): \(kind.rawValue)")
            }
        case .setReaderSerials(let type, let form):
            .init("credential-type.serials", version: 11, .byState, ofType) {
                $0.withCanonicalSerial("\(type): \(form.rawValue)")
            }
        case .register(let batch):
            .init(
                "credential.register", version: batch.isExtended ? 11 : batch.hasLongHolder ? 8 : 6,
                .reapplied, .computed { $0.dualControl(of: batch, "Register", showsKey: true) }
            ) { $0.withCanonicalSerial(batch.subject) }
        case .revise(let batch, .key):
            .init(
                "credential.correct-key", version: batch.isExtended ? 11 : 8, .reapplied,
                .computed { $0.dualControl(of: batch, "Correct the recorded key of", showsKey: true) }
            ) { $0.withCanonicalSerial(batch.subject) + $0.suffix(correctedKey: batch.key) }
        case .revise(let batch, .removal):
            .init(
                "credential.remove", version: batch.isExtended ? 11 : 8, .reapplied,
                .computed { $0.dualControl(of: batch, "Remove", showsKey: false) }
            ) { $0.withCanonicalSerial(batch.subject) }
        case .change(let name, let adding, let removing, let holder, let note):
            .init(
                "credential.change", version: Self.version(holder: holder ?? "", note: note), .byState,
                routine
            ) {
                $0.withCanonicalSerial("\(name)")
                    + $0.suffix(changing: name, adding, removing, holder: holder, note: note)
            }
        case .beginUpdate(let name):
            .init("credential.update", version: 6, .byState, routine) { $0.withCanonicalSerial("\(name)") }
        case .beginTrial(let name, _, _, _):
            .init("credential.answer", version: 6, .byState, routine) { $0.withCanonicalSerial("\(name)") }
        case .beginManualTrial(let name, _, _):
            .init("credential.answer", version: 11, .byState, routine) {
                $0.withCanonicalSerial("\(name): PIN unblock")
            }
        case .reportTrial(let name, _, let isAccepted):
            .init("credential.outcome", version: 6, .byState, routine) {
                $0.withCanonicalSerial("\(name): \(isAccepted ? "accepted" : "refused")")
            }
        case .handOut(let name, _):
            .init("credential.new-key", version: 6, .byState, routine) {
                $0.withCanonicalSerial("\(name)") + $0.suffix(nextKeyOf: name)
            }
        case .noteKey(let name, _, let isTaken):
            .init(
                isTaken ? "credential.key-taken" : "credential.key-not-taken", version: 9, .byState, routine
            ) { $0.withCanonicalSerial("\(name)") }
        case .abandonUpdate(let name):
            .init("credential.abandon", version: 6, .byState, routine) { $0.withCanonicalSerial("\(name)") }
        case .releaseUpdate(let name, _):
            .init("credential.release", version: 8, .byState, routine) { $0.withCanonicalSerial("\(name)") }
        case .allowAgain(let name, let tries):
            .init("credential.try-again", version: 6, .byState, routine) {
                $0.withCanonicalSerial("\(name): \(tries) tries left")
            }
        case .beginReset(let name):
            .init("credential.reset", version: 8, .byState, routine) { $0.withCanonicalSerial("\(name)") }
        case .recordAlgorithm(let name, let kind, let supportsAES):
            .init("credential.algorithm", version: 11, .byState, routine) {
                $0.withCanonicalSerial(
                    "\(name): \(kind.rawValue)\(supportsAES == false ? ", no AES support" : "")")
            }
        case .issueTicket(let name, _, _):
            .init("credential.ticket", version: 6, .secret, routine) { $0.withCanonicalSerial("\(name)") }
        case .startCampaign(let id, let type):
            .init("campaign.start", version: 6, .reapplied, routine) { _ in "\(id) for \(type ?? "all types")"
            }
        case .advanceCampaign(let step):
            .init("campaign.step", version: 6, .byState, routine) { _ in "\(step.id)" }
        case .cancelCampaign(let id):
            .init("campaign.cancel", version: 6, .byState, routine) { _ in "\(id)" }
        }
    }

    private static func version(holder: String, note: String?) -> UInt64 {
        if holder.unicodeScalars.count > CredentialRecord.shortHolderCharacters { return 11 }
        return note != nil || holder.utf8.count > CredentialRecord.shortHolderBytes ? 8 : 6
    }
}

extension CredentialTypeDefinition {
    /// The command version that its features need, if any.
    fileprivate var version: UInt64? { serialForm == .decimal ? 11 : supplierKey == nil ? nil : 9 }
}

extension CredentialBatch {
    /// One card by its name, more by their number.
    fileprivate var subject: String {
        let items = items ?? []
        let cards = items.count == 1 ? "\(type)/\(items[0].serial)" : "\(items.count) of \(type)"
        return cards + (importID.map { ", import \(String($0, radix: 16))" } ?? "")
    }

    /// Whether it uses a feature of command version 11.
    fileprivate var isExtended: Bool {
        if notes != nil || keyKind != nil || isRetired != nil || importID != nil { return true }
        return hasLongHolder
            && (items ?? []).contains {
                $0.holder.unicodeScalars.count > CredentialRecord.shortHolderCharacters
            }
    }
}
