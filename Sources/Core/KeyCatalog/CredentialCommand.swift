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

/// What a change of credentials came to.
package enum CredentialOutcome: Hashable, Sendable, Codable {
    /// Done, or already so.
    case done
    /// The type that was defined.
    case type(CredentialType)
    /// How many of the cards were new.
    case registered(RegistrationTally)
    /// The card as it is now.
    case credential(CredentialView)
    /// What an answer to the card, or its new key, is computed with.
    case trial(CredentialTrial)
    /// The campaign as it is now.
    case campaign(Campaign)
}

/// What a registration came to.
package struct RegistrationTally: Hashable, Sendable, Codable {
    /// New ones.
    package var added: Int
    /// Those that were there as they should be; also by an earlier try.
    package var present: Int
    /// Those that were there with another holder, or retired: left as they were.
    package var differing: Int
    /// Serial numbers of the first of these.
    package var differingSerials: [String]
    /// How many of `differing` are there with another key.
    package var otherKeys: Int?
    /// How many were put right.
    package var revised: Int?
    /// How many were left as they are, since they have proved their key.
    package var proven: Int?

    package init(
        added: Int = 0, present: Int = 0, differing: Int = 0, differingSerials: [String] = [],
        revised: Int? = nil, proven: Int? = nil
    ) {
        self.added = added
        self.present = present
        self.differing = differing
        self.differingSerials = differingSerials
        self.revised = revised
        self.proven = proven
    }

    /// The most serial numbers that are named.
    package static let named = 8

    mutating func name(_ serial: String) {
        if differingSerials.count < Self.named { differingSerials.append(serial) }
    }
}

/// What is computed for a card.
package struct CredentialTrial: Hashable, Sendable, Codable {
    /// Numbers the answer.
    package var number: UInt32
    /// Which of the card's possible keys is meant.
    package var choice: KeyChoice
    package var key: CardKeySource
    /// How the card is spoken to.
    package var family: CardFamily
    package var keyKind: CardKeyKind
    /// The service's own challenge, which the card has to answer.
    package var challenge: [UInt8]
    /// The check value that the key was derived with before, if it was.
    package var checkValue: [UInt8]
}

/// Where a card's key comes from.
package enum CardKeySource: Hashable, Sendable, Codable {
    /// The card's maker.
    case factory(FactoryKey)
    /// The card's supplier: the key is kept like a master key.
    case kept(OperationID)
    /// A master key.
    case derived(OperationID, DiversificationRequest)
}

/// A card as it is shown.
package struct CredentialView: Hashable, Sendable, Codable {
    /// What stands for the master key of a card that is given the key of its maker.
    static let factoryKey = "factory key"

    /// Its type and serial number.
    package var name: CredentialName
    /// Whose it is.
    package var holder: String
    /// What people want to remember of it; nil for nothing.
    package var note: String?
    /// What has been done to it.
    package var status: CredentialStatus
    /// The label of the master key that its key is derived from; nil: it has its factory key.
    package var masterKey: String?
    /// How its key is derived.
    package var method: DiversificationMethod?
    /// What kind of key it has; nil from earlier versions.
    package var keyKind: CardKeyKind?
    /// Whether its key is of an older master key than the one in use, or of a kind that its type has left.
    package var isUpdateNeeded: Bool
    /// The label of the master key of the key that it is being given.
    package var nextMasterKey: String?
    /// How that key is derived; nil from earlier versions, too.
    package var nextMethod: DiversificationMethod?
    /// Whether the card may have that key already.
    package var isHandedOut: Bool
    /// How many answers were given of which nothing is known.
    package var openAnswers: Int
    /// Whether every key that it could have was refused.
    package var isStuck: Bool
    /// Seconds since 1970.
    package var registeredAt: Int64
    /// Seconds since 1970.
    package var changedAt: Int64
    /// See `CredentialRecord.importID`.
    package var importID: UInt64?
    /// Whether an authentication has confirmed the recorded key; nil from earlier versions.
    package var isConfirmed: Bool?
}

/// Why credentials were not changed.
package enum CredentialRefusal: Error, Hashable, Sendable, Codable {
    /// No type has this name.
    case typeUnknown(String)
    /// A type of this name is something else.
    case typeExists(String)
    /// No card of this type has this serial number.
    case credentialUnknown(CredentialName)
    case retired(CredentialName)
    /// Not a serial number of this type.
    case serialRefused(String)
    /// No master key is in use.
    case noActiveKey
    /// No usable master key is meant.
    case masterKeyUnusable
    /// The state of the master key forbids this step.
    case keyState(label: String, KeyState)
    /// Another method is recorded for this type and master key.
    case methodRecorded(DiversificationMethod)
    /// It has a key of the master key in use.
    case upToDate(CredentialName)
    /// It is not being given a new key.
    case noUpdate(CredentialName)
    /// No answer is given to the card, or no key.
    case trial(TrialRefusal)
    /// The ticket is not for this card, has ended, or was used.
    case ticketRefused
    /// Another campaign is running.
    case campaignRunning(RequestID)
    /// No campaign has this id.
    case campaignUnknown(RequestID)
    /// Something is too long, or there is too much of it.
    case outOfBounds(String)
    /// The card would have the key of another one.
    case serialBound(CredentialName, to: CredentialName)
}
