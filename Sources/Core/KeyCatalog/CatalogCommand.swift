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

// MARK: - Descriptions

// Which version of the program is the first that can carry a command out. A node stops at a log entry that it cannot
// carry out, so a leader holds a command back while a member is known to be older (etcd raises a cluster version for
// the same purpose). Numbers only grow; a command keeps the one that it came with.

extension CatalogCommand {
    /// The version that has added confirmed revocation, restricted witnesses and sealed replication.
    package static let revocationVersion: UInt64 = 15
    /// The version that ML-DSA keys, declared mechanisms and users bound to a local account need.
    package static let mechanismVersion: UInt64 = 16

    /// The first version that can apply the command.
    package var version: UInt64 { description.version }

    var description: CommandDescription {
        switch self {
        case .registerEndpoint(let name):
            .init("endpoint.register", version: 6, .byState, .automatic) { _ in "\(name)" }
        case .enrolEndpoint(let name, let serial, _, let key):
            .init("endpoint.enrol", version: key.wraps == nil ? 6 : 8, .byState, .automatic, audit: .always) {
                _ in "\(name), token \(serial)"
            }
        case .profileEndpoint(let name, _, _, let profile):
            .init("endpoint.profile", version: 8, .byState, .automatic) { _ in
                "\(name) \(profile.level.rawValue)"
            }
        case .setService(let name, let isInService, _):
            .init("endpoint.service", version: 6, .byState, .automatic) { _ in
                "\(name) \(isInService ? "in" : "out")"
            }
        case .claimLogin(let name, let node):
            .init("endpoint.log-in", version: 6, .byState, .automatic) { _ in "\(name) by node \(node)" }
        case .reportLogin(let name, let node, let outcome):
            .init(
                "endpoint.pin", version: 6, .byState, .automatic,
                audit: outcome == .rejected || outcome == .revoked ? .always : .onRequest
            ) { _ in "\(name) at node \(node): \(outcome.rawValue)" }
        case .clearRejection(let name):
            .init("endpoint.retry-login", version: 6, .byState, .exempt("affects only availability")) { _ in
                "\(name)"
            }
        case .drainEndpoint(let name):
            .init("endpoint.drain", version: 6, .byState, .exempt("affects only availability")) { _ in
                "\(name)"
            }
        case .enableEndpoint(let name):
            .init("endpoint.enable", version: 6, .byState, .computed { $0.dualControl(ofEnabling: name) }) {
                _ in "\(name)"
            }
        case .removeEndpoint(let name, let isForced):
            .init(
                "endpoint.remove", version: 6, .byState,
                .computed { _ in
                    .approval(
                        .endpointRemoval,
                        "Remove HSM \(name)\(isForced ? " by force, even if keys are lost" : "")")
                }
            ) { _ in "\(name)\(isForced ? ", by force" : "")" }
        case .addEndpoint(let name, let definition, _):
            .init(
                "endpoint.add", version: definition.version ?? 6, .byState,
                .computed { _ in
                    .approval(
                        .endpointAddition, "Add HSM \(name) and copy all keys to it: \(definition.summary)")
                }
            ) { _ in "\(name), \(definition.summary)" }
        // A trial passes a PIN from the nodes to a module and a token that the requester chooses.
        case .tryEndpoint(let name, let definition?):
            .init(
                "endpoint.try", version: definition.version ?? 9, .external,
                .computed { _ in
                    .approval(
                        .endpointAddition,
                        "Log in to an HSM to check it, copying no keys: \(definition.summary)")
                }
            ) { _ in "\(name), \(definition.summary)" }
        case .tryEndpoint(let name, nil):
            .init("endpoint.try", version: 9, .external, .automatic) { _ in "\(name), over" }
        case .addKeyStore(let order):
            .init(
                "key-store.create", version: order.usage == nil ? 6 : 7, .byKeyStore(order.name),
                .computed { _ in .approval(.keyStores, "Create and activate key store \(order.summary)") }
            ) { _ in order.name + (order.software == nil ? "" : ", software") }
        case .wantKeyStore(let name):
            .init(
                "key-store.activate", version: 6, .byKeyStore(name),
                .computed { _ in
                    .approval(.keyStores, "Copy all keys to key store \(name.quoted) and activate it")
                }
            ) { _ in name }
        case .switchKeyStore(let name):
            .init("key-store.activated", version: 6, .byState, .automatic, audit: .always) { _ in name }
        case .abandonKeyStore(let name):
            .init("key-store.given-up", version: 6, .byState, .automatic, audit: .always) { _ in name }
        case .removeKeyStore(let name):
            .init(
                "key-store.remove", version: 6, .byState,
                .computed { _ in .approval(.keyStores, "Remove key store \(name.quoted)") }
            ) { _ in name }
        case .reseal(.begin(let name, _, let isForced, _)):
            .init(
                "key-store.passphrase", version: 6, .byState,
                .computed { _ in
                    .approval(
                        .keyStores,
                        "Change the passphrase of key store \(name.quoted)"
                            + (isForced ? ", without waiting for all nodes" : ""))
                }
            ) { _ in "software" }
        case .reseal(.confirm), .reseal(.finish):
            .init("key-store.passphrase", version: 6, .byState, .automatic) { _ in "software" }
        case .reseal(.abandon):
            .init("key-store.passphrase", version: 6, .byState, .exempt("changes no key and no access")) {
                _ in "software"
            }
        case .decideNumbering(let numbering):
            .init(
                "labels.numbering", version: 6, .byState,
                .computed { _ in
                    .approval(.keyStores, "Read key labels as \(numbering.rawValue) numbers, permanently")
                }
            ) { _ in numbering.rawValue }
        case .beginKey(let intent):
            .init(
                "master-key.generate", version: intent.version, .byKey(intent.requestID),
                .computed { _ in .approval(.generate, "Generate \(intent.summary)") }
            ) { _ in "\(intent.labelText)\(intent.algorithm)\(intent.commentText)" }
        case .beginImport(let intent, let check):
            .init(
                "master-key.import", version: intent.version, .byKey(intent.requestID),
                .computed { $0.dualControl(ofImport: intent, checkValue: check) }
            ) {
                "\(intent.labelText)\(intent.algorithm), \(KeyProof.text(ofCheckValue: check))\(intent.commentText)"
                    + $0.suffix(for: intent.origin)
            }
        case .beginSealed(let intent, _, let proof, let isImported):
            .init(
                isImported ? "master-key.import" : "master-key.generate", version: intent.version,
                .byKey(intent.requestID),
                .computed { _ in
                    isImported
                        ? .approval(
                            .import,
                            "Import \(intent.summary), KCV \(proof.keyCheckValue), into the software key store"
                        ) : .approval(.generate, "Generate \(intent.summary), in the software key store")
                }
            ) { _ in
                "\(intent.labelText)\(intent.algorithm), KCV \(proof.keyCheckValue), software\(intent.commentText)"
            }
        case .beginAdoption(let intent, let source, let check):
            .init(
                "master-key.adopt", version: source.version ?? intent.version, .byKey(intent.requestID),
                .computed { _ in
                    .approval(
                        .import,
                        "Adopt \(source.object.label.quoted) on \(source.endpoint) as \(intent.summary), "
                            + KeyProof.text(ofCheckValue: check) + source.consent
                    )
                }
            ) { _ in
                "\(source.object.label.quoted) on \(source.endpoint), \(intent.algorithm), "
                    + KeyProof.text(ofCheckValue: check) + source.consent + intent.commentText
            }
        case .activateKey(let key, _, let check):
            .init("master-key.activated", version: 6, .byState, .automatic, audit: .forMasterKey(key)) {
                "\($0.auditLabel(key)), \(KeyProof.text(ofCheckValue: check))"
            }
        case .failKey(let key, let reason):
            .init("master-key.given-up", version: 6, .byState, .automatic, audit: .forMasterKey(key)) {
                "\($0.auditLabel(key)): \(reason)"
            }
        case .commentKey(let key, let comment):
            .init("master-key.comment", version: 9, .byState, .exempt("changes no key and no access")) {
                "\($0.auditLabel(key)), '\(comment)'"
            }
        case .dropReplica(let key, let endpoint, ManagedKey.Replica.damaged):
            .init("key.replica-damaged", version: 6, .byState, .automatic, audit: .always) {
                "key \($0.keys[key].map($0.auditName) ?? "\(key)"), endpoint \(endpoint)"
            }
        case .dropReplica(let key, let endpoint, _):
            .init("master-key.replica-lost", version: 6, .byState, .automatic, audit: .forMasterKey(key)) {
                "\($0.auditLabel(key)) on \(endpoint)"
            }
        case .destroyOrphan(let endpoint, let identity):
            .init("orphan.destroy", version: 6, .byState, .automatic, audit: .always) { _ in
                "\(Hex.encode(identity.bytes)) on \(endpoint)"
            }
        case .removeDuplicates(let endpoint, let identity):
            .init("duplicates.remove", version: 6, .byState, .automatic, audit: .always) { _ in
                "\(Hex.encode(identity.bytes)) on \(endpoint)"
            }
        case .beginAttempt, .recordGenerated, .recordGeneratedObject, .discardGenerated, .recordReplica,
            .reportOrphan, .orphanDestroyed, .reportDuplicate, .duplicatesRemoved:
            .internalStep(version: 6)
        case .keepObject(let key, let order, let check):
            .init(
                "object.import", version: order.commandVersion(withoutOwner: 7), .byState,
                .exempt("an application manages its own objects")
            ) { "\(key.summary), KCV \(check)" + $0.placement(key, order) }
        case .object(.generate(let key), let order):
            .init(
                "object.generate", version: order.commandVersion(), .byState,
                .exempt("an application manages its own objects")
            ) { key.summary + $0.placement(key, order) }
        case .object(.keep(let key, _), let order):
            .init(
                "object.import", version: order.commandVersion(), .byState,
                .exempt("an application manages its own objects")
            ) { key.summary + $0.placement(key, order) }
        case .object(.create(let attributes), let order):
            .init(
                "object.create", version: order.commandVersion(), .byState,
                .exempt("an application manages its own objects")
            ) { $0.subject(ofCreating: attributes, order) }
        case .object(.change(let number, let attributes), let order):
            .init(
                "object.change", version: order.commandVersion(), .byState,
                .computed { $0.dualControl(ofChanging: number, attributes) }
            ) { $0.subject(ofChanging: number, attributes) }
        case .object(.destroy(let number), let order):
            .init(
                "object.destroy", version: order.commandVersion(), .byState,
                .computed { $0.dualControl(ofDestroying: number) }
            ) { "\(number), \($0.objectName(number))" + $0.placement(nil, order) }
        case .migrate(let migration):
            .init(
                "controlplane.migrate", version: 11, .byState,
                .computed { _ in
                    .approval(
                        .endpointAddition,
                        "Move the catalog, with its accounts and policy, to "
                            + (migration.target ?? "the built-in engine")
                    )
                }
            ) { _ in migration.summary }
        case .noteTransfer:
            .init("leadership.transfer", version: 6, .byState, .exempt("affects only availability")) { _ in ""
            }
        case .registerNode(let record):
            .init("node.register", version: 6, .byState, .automatic) { _ in "\(record.id)" }
        case .forgetNode(let node):
            .init("node.forget", version: 6, .byState, .automatic) { _ in "\(node)" }
        case .topology(let command): command.description
        case .partitions(let command, let id): command.description(id)
        case .recovery(let command, _): command.description
        case .hsm(let command): command.description
        case .credentials(let order): order.command.description
        case .access(let order): order.command.description
        case .audited(let command, _): command.description
        case .controlled(let command, _): command.description.requiring(11)
        case .named(let command, _): command.description.requiring(9)
        }
    }
}

extension Catalog {
    func auditLabel(_ operation: OperationID) -> String { keys[operation]?.label ?? "\(operation)" }

    fileprivate func dualControl(ofEnabling name: EndpointName) -> DualControl {
        if endpoints[name]?.handOver != nil {
            return .approval(
                .endpointAddition, "Abandon the hand-over of HSM \(name) and copy all keys to it")
        }
        guard let endpoint = endpoints[name], endpoint.withdrawal == .removed else {
            return .exempt("the token stays the enrolled one")
        }
        return .approval(
            .endpointAddition,
            "Re-enrol the removed HSM \(name) and copy all keys to it: "
                + (endpoint.definition?.summary ?? "as defined in node.yaml"))
    }

    fileprivate func dualControl(ofDestroying number: UInt64) -> DualControl {
        guard let (key, isPublicHalf) = shownKey(number), !isPublicHalf else {
            return .exempt("holds no secret key")
        }
        return .approval(
            .destruction, "Destroy key \(number)",
            context: "\(objectName(number)) in \(partitions.name(of: key.partition))")
    }
}

extension EndpointDefinition {
    /// An older node would ignore these restrictions.
    fileprivate var version: UInt64? { nodes != nil || site != nil ? 10 : nil }
}

extension ManagedKey.AdoptedFrom {
    /// An older node would ignore these terms.
    package var version: UInt64? { holders != nil || minimumReplicas != nil ? NativeRequest.version : nil }

    fileprivate var consent: String { minimumReplicas == nil ? "" : ", even with a single replica" }
}

extension ObjectOrder {
    fileprivate func commandVersion(withoutOwner: UInt64 = 6) -> UInt64 {
        version ?? (owner == nil ? withoutOwner : PartitionCommand.version)
    }
}

extension KeyIntent {
    fileprivate var version: UInt64 { isFactoryKey == true ? 9 : label == nil ? 6 : 7 }
    fileprivate var labelText: String { label.map { "\($0), " } ?? "" }
    fileprivate var commentText: String {
        let comment = parameters.value.comment
        return ", \(usage.text)" + (comment.isEmpty ? "" : ", \(comment.quoted)")
    }
}
