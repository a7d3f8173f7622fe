import ClusterModel

// The results and errors of card commands.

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
