import ClusterModel
import WireFormat

// A change of the catalog, as it stands in the log. A command carries everything that its effect depends on
// (identifiers, the clock, what was seen on the tokens), so that applying it needs nothing but the catalog.

/// One change of the catalog. Encoded into a log entry; every node applies it alike.
package enum CatalogCommand: Hashable, Sendable, Codable {
    /// Add an endpoint that the configuration names. Out of service until the view says otherwise.
    case registerEndpoint(EndpointName)
    /// Remember which token an endpoint is and its transport key. The first enrolment stands.
    case enrolEndpoint(
        EndpointName, serialNumber: String, tokenLabel: String, transportKey: TransportPublicKey)
    /// Remember what an endpoint can do for keys, and which token it is where it has no transport key.
    case profileEndpoint(
        EndpointName, serialNumber: String, tokenLabel: String, profile: EndpointProfile)
    /// Decide whether an endpoint is in service.
    case setService(EndpointName, isInService: Bool, reason: String?)
    /// Ask for permission to try a PIN that was never tried.
    case claimLogin(EndpointName, node: NodeID)
    /// Say how that try ended.
    case reportLogin(EndpointName, node: NodeID, outcome: LoginOutcome)
    /// An operator says that a rejected PIN was corrected.
    case clearRejection(EndpointName)
    /// Intend a master key: allocates its label number.
    case beginKey(KeyIntent)
    /// Intend a master key that comes from outside, with the check value that it must have. Allocates its label number.
    /// Its attempts are imports; the key itself, wrapped, is never in the log. A node of a version before this command
    /// stops.
    case beginImport(KeyIntent, keyCheckValue: String)
    /// Intend one attempt to generate it on one endpoint. Its CKA_ID carries this entry's term.
    case beginAttempt(OperationID, endpoint: EndpointName)
    /// An attempt's object stands and proved itself. The first one named wins.
    case recordGenerated(
        OperationID, identity: KeyIdentity, endpoint: EndpointName, proof: KeyProof, at: Int64)
    /// The generated object is out of reach before enough copies stand: give it up, so that another attempt can
    /// be made elsewhere. Only while the key is pending.
    case discardGenerated(OperationID, identity: KeyIdentity)
    /// A replica stands and repeated the proof.
    case recordReplica(
        OperationID, identity: KeyIdentity, endpoint: EndpointName, proof: KeyProof, isExtractable: Bool,
        at: Int64)
    /// A replica was found missing or different.
    case dropReplica(OperationID, endpoint: EndpointName, problem: String)
    /// Make the key usable, and the one in use.
    case activateKey(OperationID, identity: KeyIdentity, keyCheckValue: String)
    /// Give the key up.
    case failKey(OperationID, reason: String)
    /// Remember something else about a master key; nothing for an empty text.
    case commentKey(OperationID, String)
    /// An object of a known operation that no activation names was found.
    case reportOrphan(endpoint: EndpointName, identity: KeyIdentity, label: String)
    /// Intend its destruction.
    case destroyOrphan(endpoint: EndpointName, identity: KeyIdentity)
    /// It is gone.
    case orphanDestroyed(endpoint: EndpointName, identity: KeyIdentity)
    /// Several objects of one usable key were found on an endpoint.
    case reportDuplicate(endpoint: EndpointName, identity: KeyIdentity)
    /// Intend the destruction of all but one.
    case removeDuplicates(endpoint: EndpointName, identity: KeyIdentity)
    /// One is left.
    case duplicatesRemoved(endpoint: EndpointName, identity: KeyIdentity)
    /// A client wants leadership handed over to whichever node is best.
    case noteTransfer(RequestID)
    /// Remember where a node is reached.
    case registerNode(NodeRecord)
    /// Forget where a node was reached that is no member any more.
    case forgetNode(NodeID)
    /// Record where nodes and HSMs are, or declare a site down.
    case topology(TopologyCommand)
    /// Move the log to another engine.
    case migrate(Migration)
    /// Change partitions or application users, or manage their keys.
    case partitions(PartitionCommand, RequestID)
    /// Change token ownership, recovery keys or the state of a key.
    case recovery(RecoveryCommand, at: Int64)
    case hsm(HSMCommand)
    /// An operator takes an endpoint out of service until `enableEndpoint`.
    case drainEndpoint(EndpointName)
    /// An operator lets an endpoint take part again that was drained or removed.
    case enableEndpoint(EndpointName)
    /// An operator takes an endpoint out of the cluster. Refused when usable keys need it, unless forced.
    case removeEndpoint(EndpointName, isForced: Bool)
    /// An operator adds an endpoint to the running cluster.
    case addEndpoint(EndpointName, EndpointDefinition, requestID: RequestID)
    /// Have the nodes open an endpoint that takes no part, to find out what it can do; nil ends that.
    case tryEndpoint(EndpointName, EndpointDefinition?)
    /// An application makes, changes or destroys a token object.
    case object(ObjectRequest, ObjectOrder)
    /// Intend a key whose value an application gave. Its attempts are imports.
    case keepObject(ApplicationKey, ObjectOrder, keyCheckValue: String)
    /// `recordGenerated` for the key of an application, with the public half of a pair.
    case recordGeneratedObject(
        OperationID, identity: KeyIdentity, endpoint: EndpointName, proof: KeyProof,
        publicAttributes: [ObjectAttribute], at: Int64)
    /// Change credentials. A node of a version before this command stops.
    case credentials(CredentialOrder)
    /// Make a key store of either kind. The first one is active at once; another one on the HSM endpoints is filled
    /// with all keys and then activated. A name that stands for one that did not come so far goes on with it.
    case addKeyStore(KeyStoreOrder)
    /// An operator wants a store filled and activated.
    case wantKeyStore(String)
    /// Activate a store and deactivate the one before, in this one entry. Refused while a key is missing in it.
    case switchKeyStore(String)
    /// Filling the store did not succeed: the active one stays.
    case abandonKeyStore(String)
    /// Forget a store that is not active, and with a software one its sealed keys. Refused while a key needs it.
    case removeKeyStore(String)
    /// Intend a master key of the software key store, which is made already: sealed, with its proof. Usable at once,
    /// unless a store on the HSM endpoints is active, which has to receive it first.
    case beginSealed(KeyIntent, SealedKey, KeyProof, isImported: Bool)
    /// Intend a master key that another program made, under the number that its label has. Its attempts are copies of
    /// that object.
    case beginAdoption(KeyIntent, ManagedKey.AdoptedFrom, keyCheckValue: String)
    /// An operator says how the labels on the tokens are to be read. Once and for good.
    case decideNumbering(KeyLabel.Numbering)
    /// A step of a change of the software key store's passphrase.
    case reseal(ResealingOrder)
    /// Change accounts, tokens, policy or approvals, or write into the audit.
    case access(AccessOrder)
    /// Carry a command out and write down who asked for it, both or neither.
    indirect case audited(CatalogCommand, AuditNote)
    /// `audited` with the approval rules of version 11, which must not change how older entries replay.
    indirect case controlled(CatalogCommand, AuditNote)
    /// Carry a command out once for the request that the note of the audit names; `digest` tells what it asks for.
    indirect case named(CatalogCommand, digest: UInt64)
}

// MARK: - Versions

// Which version of the program is the first that can carry a command out. A node stops at a log entry that it cannot
// carry out, so a leader holds a command back while a member is known to be older (etcd raises a cluster version for
// the same purpose). Numbers only grow; a command keeps the one that it came with.

extension CatalogCommand {
    /// The version of the commands of this program.
    package static let newestVersion: UInt64 = 16
    /// The version that has added confirmed revocation, restricted witnesses and sealed replication.
    package static let revocationVersion: UInt64 = 15
    /// The version that ML-DSA keys, declared mechanisms and users bound to a local account need.
    package static let mechanismVersion: UInt64 = 16

    /// The first version that can carry the command out. 6 is that of the first release: no node is older.
    package var version: UInt64 {
        switch self {
        case .audited(let command, _): command.version
        case .controlled(let command, _): max(AccessCommand.controlVersion, command.version)
        case .beginKey(let intent), .beginImport(let intent, _), .beginAdoption(let intent, _, _),
            .beginSealed(let intent, _, _, _):
            intent.isFactoryKey == true ? 9 : intent.label == nil ? 6 : 7
        case .commentKey: 9
        case .addKeyStore(let order): order.usage == nil ? 6 : 7
        case .partitions(let command, _): command.requiredVersion
        case .object(_, let order) where order.owner != nil,
            .keepObject(_, let order, _) where order.owner != nil:
            order.version ?? PartitionCommand.version
        case .object(_, let order): order.version ?? 6
        case .keepObject(_, let order, _): order.version ?? 7
        case .enrolEndpoint(_, _, _, let transportKey): transportKey.wraps == nil ? 6 : 8
        case .profileEndpoint: 8
        case .topology(.placeNode(let placement)) where placement.hasVendors: Self.mechanismVersion
        case .topology: TopologyCommand.version
        case .migrate: 11
        case .recovery(let command, _): max(command.version, command.keyKind?.commandVersion ?? 0)
        case .hsm(.adoptObject(_, let order, _, _)): order.version ?? HSMCommand.version
        case .hsm(.recordFault), .hsm(.recordChecks): HSMCommand.resultsVersion
        case .hsm(.sealing): Self.revocationVersion
        case .hsm(.mechanism): Self.mechanismVersion
        case .hsm: HSMCommand.version
        // An older node would ignore the restriction.
        case .addEndpoint(_, let definition, _) where definition.nodes != nil || definition.site != nil,
            .tryEndpoint(_, let definition?) where definition.nodes != nil || definition.site != nil:
            TopologyCommand.version
        case .tryEndpoint: 9
        case .named(let command, _): max(9, command.version)
        case .credentials(let order): order.command.version
        case .access(let order): order.command.version
        default: 6
        }
    }
}

// MARK: - What an auditor reads

extension Catalog {
    private func label(_ operation: OperationID) -> String { keys[operation]?.label ?? "\(operation)" }

    /// What the audit says of a command: what is done, and to what.
    func description(of command: CatalogCommand) -> (action: String, subject: String) {
        switch command {
        case .registerEndpoint(let name): ("endpoint.register", "\(name)")
        case .enrolEndpoint(let name, let serial, _, _): ("endpoint.enrol", "\(name), token \(serial)")
        case .profileEndpoint(let name, _, _, let profile):
            ("endpoint.profile", "\(name) \(profile.level.rawValue)")
        case .setService(let name, let isInService, _):
            ("endpoint.service", "\(name) \(isInService ? "in" : "out")")
        case .claimLogin(let name, let node): ("endpoint.log-in", "\(name) by node \(node)")
        case .reportLogin(let name, let node, let outcome):
            ("endpoint.pin", "\(name) at node \(node): \(outcome.rawValue)")
        case .clearRejection(let name): ("endpoint.retry-login", "\(name)")
        case .drainEndpoint(let name): ("endpoint.drain", "\(name)")
        case .enableEndpoint(let name): ("endpoint.enable", "\(name)")
        case .removeEndpoint(let name, let isForced):
            ("endpoint.remove", "\(name)\(isForced ? ", by force" : "")")
        case .addEndpoint(let name, let definition, _): ("endpoint.add", "\(name), \(definition.summary)")
        case .tryEndpoint(let name, let definition):
            ("endpoint.try", definition.map { "\(name), \($0.summary)" } ?? "\(name), over")
        case .addKeyStore(let order):
            ("key-store.create", order.name + (order.software == nil ? "" : ", software"))
        case .wantKeyStore(let name): ("key-store.activate", name)
        case .switchKeyStore(let name): ("key-store.activated", name)
        case .abandonKeyStore(let name): ("key-store.given-up", name)
        case .removeKeyStore(let name): ("key-store.remove", name)
        case .topology(let command): command.auditEntry
        case .migrate(let migration): ("controlplane.migrate", migration.summary)
        case .partitions(let command, _): description(of: command)
        case .recovery(let command, _): description(of: command)
        case .hsm(let command): description(of: command)
        case .noteTransfer: ("leadership.transfer", "")
        case .registerNode(let record): ("node.register", "\(record.id)")
        case .forgetNode(let node): ("node.forget", "\(node)")
        case .keepObject(let key, let order, let check):
            ("object.import", "\(key.summary), KCV \(check)" + placement(key, order))
        case .object(let request, let order): description(of: request, order)
        case .credentials(let order): auditEntry(of: order.command)
        case .access(let order): description(of: order.command)
        case .audited(let command, _), .controlled(let command, _), .named(let command, _):
            description(of: command.plain)
        default: keyDescription(of: command)
        }
    }

    private func keyDescription(of command: CatalogCommand) -> (action: String, subject: String) {
        switch command {
        case .beginKey(let intent):
            ("master-key.generate", "\(intent.labelText)\(intent.algorithm)\(intent.commentText)")
        case .beginImport(let intent, let check):
            (
                "master-key.import",
                "\(intent.labelText)\(intent.algorithm), KCV \(check)\(intent.commentText)"
                    + suffix(for: intent.origin)
            )
        case .beginSealed(let intent, _, let proof, let isImported):
            (
                isImported ? "master-key.import" : "master-key.generate",
                "\(intent.labelText)\(intent.algorithm), KCV \(proof.keyCheckValue), software\(intent.commentText)"
            )
        case .beginAdoption(let intent, let source, let check):
            (
                "master-key.adopt",
                "\(source.object.label.quoted) on \(source.endpoint), \(intent.algorithm), KCV \(check)\(intent.commentText)"
            )
        case .activateKey(let operation, _, let check):
            ("master-key.activated", "\(label(operation)), KCV \(check)")
        case .failKey(let operation, let reason): ("master-key.given-up", "\(label(operation)): \(reason)")
        case .commentKey(let operation, let comment):
            ("master-key.comment", "\(label(operation)), '\(comment)'")
        case .dropReplica(let operation, let endpoint, _):
            ("master-key.replica-lost", "\(label(operation)) on \(endpoint)")
        case .destroyOrphan(let endpoint, let identity):
            ("orphan.destroy", "\(Hex.encode(identity.bytes)) on \(endpoint)")
        case .removeDuplicates(let endpoint, let identity):
            ("duplicates.remove", "\(Hex.encode(identity.bytes)) on \(endpoint)")
        case .reseal: ("key-store.passphrase", "software")
        case .decideNumbering(let numbering): ("labels.numbering", numbering.rawValue)
        default: ("other", "")
        }
    }
}

extension KeyIntent {
    fileprivate var labelText: String { label.map { "\($0), " } ?? "" }
    fileprivate var commentText: String {
        let comment = parameters.value.comment
        return ", \(usage.text)" + (comment.isEmpty ? "" : ", \(comment.quoted)")
    }
}
