// Credentials as the API shows them.

import ClusterModel

/// A type of cards.
package struct CredentialTypeInfo: Hashable, Sendable, Codable {
    package var name: String
    /// `minidriver` or `piv`.
    package var family: String
    /// The kind of administration key.
    package var key: String
    /// The key that cards come with: `zero`, `counting`, or the label of a supplier's factory key.
    package var factoryKey: String
    /// How serial numbers are written.
    package var serials: String
    /// For `hex` and `text` types: the format in which records hold a PIV card's number, if it was declared.
    package var readerSerials: String?
    /// How keys are derived from master keys for which nothing is recorded yet.
    package var method: String
    /// What is recorded for each master key.
    package var methods: [RecordedMethod]

    /// The method of one master key; it never changes.
    package struct RecordedMethod: Hashable, Sendable, Codable {
        /// The master key's label.
        package var masterKey: String
        package var method: String
        /// How many cards in use have such keys.
        package var credentials: Int
        /// The kind of these keys, where the type has left it.
        package var key: String?
        package init(masterKey: String, method: String, credentials: Int, key: String? = nil) {
            self.key = key
            self.masterKey = masterKey
            self.method = method
            self.credentials = credentials
        }
    }

    package init(_ definition: DefineCredentialType, methods: [RecordedMethod]) {
        name = definition.name
        family = definition.family.rawValue
        key = definition.key.rawValue
        factoryKey = definition.supplierKey ?? definition.factoryKey.rawValue
        serials = definition.serials.rawValue
        method = definition.method.rawValue
        self.methods = methods
    }
}

/// What a registration came to.
package struct RegistrationResult: Hashable, Sendable, Codable {
    /// New ones.
    package var added: Int
    /// Those that were there already, as by an earlier try.
    package var present: Int
    /// Those that were there with another holder, or retired. They were left as they were.
    package var differing: Int
    /// Serial numbers of the first of these, and of `proven` ones.
    package var differingSerials: [String]
    /// How many of `differing` are there with another key.
    package var otherKeys: Int?
    /// How many were put right, where that was asked for.
    package var revised: Int?
    /// How many were left as they are, since they are retired or have proved the key that is recorded.
    package var proven: Int?

    package init(added: Int, present: Int, differing: Int, differingSerials: [String]) {
        self.added = added
        self.present = present
        self.differing = differing
        self.differingSerials = differingSerials
    }
}

package struct CredentialInfo: Hashable, Sendable, Codable {
    /// The name of its type.
    package var type: String
    /// Its serial number.
    package var serial: String
    /// Whose it is; empty for nobody.
    package var holder: String
    /// What people want to remember of it.
    package var note: String?
    /// Its states, such as `Assigned`, `Issued`, `Initiated`, `Update needed`.
    package var status: [String]
    /// The label of the master key that its administration key is derived from; nil: it has its factory key.
    package var masterKey: String?
    /// How its key is derived.
    package var method: String?
    /// What kind of administration key it has; nil from a node of an earlier version.
    package var key: String?
    /// Its key is of an older master key than the one in use, or of a kind that its type has left.
    package var updateNeeded: Bool
    /// The update that is under way, if any.
    package var update: Update?
    /// How many answers it was given of which nobody said what became of them.
    package var openAnswers: Int
    /// Every key that it could have was refused, or too much is unknown: an operator has to look at it.
    package var stuck: Bool
    /// When it was registered, RFC 3339.
    package var registeredAt: String
    /// When it was changed last, RFC 3339.
    package var changedAt: String
    /// The import that registered the card, unless its record was edited since.
    package var importID: String?
    /// Whether an authentication has confirmed the recorded key; nil from a node of an earlier version.
    package var keyConfirmed: Bool?

    /// A key on its way to the card.
    package struct Update: Hashable, Sendable, Codable {
        /// The label of the new key's master key.
        package var masterKey: String
        /// Whether the card may have the new key already.
        package var keyHandedOut: Bool
        package init(masterKey: String, keyHandedOut: Bool) {
            self.masterKey = masterKey
            self.keyHandedOut = keyHandedOut
        }
    }

    package init(
        name: CredentialName, holder: String, note: String? = nil, status: [String], masterKey: String?,
        method: String?,
        updateNeeded: Bool, update: Update?, openAnswers: Int, stuck: Bool, registeredAt: Int64,
        changedAt: Int64
    ) {
        type = name.type
        serial = name.serial
        self.holder = holder
        self.note = note
        self.status = status
        self.masterKey = masterKey
        self.method = method
        self.updateNeeded = updateNeeded
        self.update = update
        self.openAnswers = openAnswers
        self.stuck = stuck
        self.registeredAt = Timestamp.text(secondsSince1970: registeredAt)
        self.changedAt = Timestamp.text(secondsSince1970: changedAt)
    }
}

package struct CredentialListPage: Hashable, Sendable, Codable {
    /// The cards, by type and serial number.
    package var credentials: [CredentialInfo]
    /// What to ask for as `after` to see the next page; nil on the last one.
    package var next: String?
    /// How many cards are in use, of all types.
    package var inUse: Int
    /// How many of these need an update.
    package var updateNeeded: Int
    package init(credentials: [CredentialInfo], next: String?, inUse: Int, updateNeeded: Int) {
        self.credentials = credentials
        self.next = next
        self.inUse = inUse
        self.updateNeeded = updateNeeded
    }
}

/// Something that was done to a card.
package struct CardEvent: Hashable, Sendable, Codable {
    /// When, RFC 3339.
    package var at: String
    /// Who: an account, `ticket`, or `cluster`.
    package var actor: String
    /// What, such as `credential.new-key`.
    package var action: String
    /// The card, and what more there is to say: the outcome of an answer, or the master key of a new key.
    package var subject: String
    /// `done`, or why not.
    package var outcome: String

    package init(at: Int64, actor: String, action: String, subject: String, outcome: String) {
        self.at = Timestamp.text(secondsSince1970: at)
        self.actor = actor
        self.action = action
        self.subject = subject
        self.outcome = outcome
    }

    /// The most that are told of one card.
    package static let most = 200
}
