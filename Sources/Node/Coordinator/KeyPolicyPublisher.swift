import ClusterConfiguration
import ClusterModel
import Dispatch
import JournalFile
import KeyCatalog
import Logging
import NodeCore
import OperationWire
import Synchronization
import TokenHostLink
import WireFormat

// The key policy is separate from the directory because applications read the directory, and the policy names keys
// that they must not see.

/// Writes the key policy for this node's token hosts whenever keys or endpoints change.
final class KeyPolicyPublisher: Sendable {
    private struct Inputs: Equatable {
        var keys: FNV1a
        var endpoints: [EndpointName: EndpointRecord]
        var partitions: PartitionRegistry
        var declaredMechanisms: [VendorMechanism]
        var isCatchingUp: Bool
        var withdrawal: UInt64
    }

    private let path: String
    private let configuration: NodeConfiguration
    private let logger: Logger
    private let queue: DispatchQueue
    /// The policy from before the node started. A restarted node's catalog can be behind it.
    private let previous: KeyPolicy
    private let packagesValidSince: UInt64
    private let inputs = Mutex<Inputs?>(nil)
    private let content: Mutex<Content>
    private let hadOtherMakes: Atomic<Bool> = Atomic(false)
    private let indexOnFile = Atomic<UInt64>(0)

    private struct Content {
        var journal: JournalWriter<KeyPolicy>
        var rules: KeyRuleTable = KeyRuleTable()
        /// The CKA_ID under which each key has rules.
        var identifiers: [OperationID: [UInt8]] = [:]

        mutating func update(_ key: ManagedKey, _ partitions: PartitionRegistry) {
            if let former = identifiers.removeValue(forKey: key.operation) { rules[former] = nil }
            // A key whose rules cannot be encoded gets none, which makes it unusable.
            guard let identifier = key.generated?.identity.bytes,
                let new = KeyPolicy.rules(of: key, partitions), KeyPolicy.canEncode(new)
            else { return }
            (rules[identifier], identifiers[key.operation]) = (new, identifier)
        }
    }

    /// - Parameter queue: The queue that writes the directory, so that a key's rules are published before the key.
    init(configuration: NodeConfiguration, queue: DispatchQueue, logger: Logger) {
        let path = StateDirectory.keyPolicy(in: configuration.stateDirectory)
        self.path = path
        self.queue = queue
        self.logger = logger
        self.configuration = configuration
        content = Mutex(Content(journal: JournalWriter(path: path)))
        previous = JournalReader<KeyPolicy>.read(path) ?? KeyPolicy()
        indexOnFile.store(previous.appliedIndex, ordering: .relaxed)
        // Turning failover on again must not bring back the packages that turning it off has invalidated.
        packagesValidSince =
            configuration.keyProtection.sessionKeyFailover
            ? min(previous.packagesValidSince, UInt64(clamping: Clock.wallClockSeconds)) : .max
    }

    /// - Parameter mayBeBehind: No quorum has confirmed the node's state since it started.
    func consider(_ node: Node, mayBeBehind: Bool) {
        let applied = node.appliedIndex.rawValue
        let current = Inputs(
            keys: node.catalog.keyIndex.journal.cursor, endpoints: node.catalog.endpoints,
            partitions: node.catalog.partitions, declaredMechanisms: node.catalog.declaredMechanisms,
            isCatchingUp: mayBeBehind && applied < previous.appliedIndex,
            withdrawal: node.withdrawals.applied)
        let former = inputs.withLock { inputs in
            defer { inputs = current }
            return inputs
        }
        guard former != current else { return }
        let catalog = node.catalog
        var policy = KeyPolicy(catalog, configuration.keyProtection)
        policy.access = ApplicationAccess(catalog, configuration).encoded
        policy.packagesValidSince = packagesValidSince
        policy.resultChecks = configuration.resultChecks
        if !current.isCatchingUp, !policy.templateDefaults.isEmpty {
            hadOtherMakes.store(true, ordering: .relaxed)
        }
        policy.hadOtherMakes = hadOtherMakes.load(ordering: .relaxed)
        guard !current.isCatchingUp else {
            // An older catalog would lack keys, and would restore users and permissions that were removed.
            policy.access = previous.access
            policy.declaredMechanisms = previous.declaredMechanisms
            policy.faultyEndpoints = previous.faultyEndpoints
            return queue.async { [self, policy] in
                write(policy, applied: previous.appliedIndex, withdrawal: 0) { $0.rules = previous.keys }
            }
        }
        let isContinuation = former?.isCatchingUp == false && former?.partitions == current.partitions
        let changed = isContinuation ? catalog.keyIndex.journal.changes(since: former?.keys) : nil
        let keys = changed?.compactMap { catalog.keys[$0] } ?? Array(catalog.keys.values)
        queue.async { [self, policy] in
            write(policy, applied: applied, withdrawal: current.withdrawal) { content in
                if changed == nil { content = Content(journal: content.journal) }
                for key in keys { content.update(key, current.partitions) }
            }
        }
    }

    /// The log index of the policy that token hosts can read.
    var writtenIndex: UInt64 { indexOnFile.load(ordering: .acquiring) }

    var isCatchingUp: Bool { inputs.withLock { $0?.isCatchingUp == true } }

    /// - Parameter withdrawal: The index on file must show every withdrawal, even one that changes no rule.
    private func write(
        _ settings: KeyPolicy, applied: UInt64, withdrawal: UInt64, update: (inout Content) -> Void
    ) {
        do {
            try content.withLock { content in
                update(&content)
                var policy: KeyPolicy = settings
                (policy.keys, policy.appliedIndex) = (content.rules, writtenIndex)
                guard policy != content.journal.value || writtenIndex < withdrawal else { return }
                policy.appliedIndex = applied
                try content.journal.write(policy)
                indexOnFile.store(applied, ordering: .releasing)
            }
        } catch {
            logger.error(
                "cannot write \(path): \(error). New keys are unusable on this node; check free space and permissions."
            )
            queue.asyncAfter(deadline: .now() + .seconds(5)) { [self] in inputs.withLock { $0 = nil } }
        }
    }
}

extension KeyPolicy {
    private static let enforced = Set(CKA.ENCRYPT...CKA.DERIVE).union([
        CKA.MODIFIABLE, CKA.COPYABLE, CKA.DESTROYABLE,
        CKA.ALLOWED_MECHANISMS, CKA.storedAlwaysAuthenticate, CKA.UNWRAP_TEMPLATE,
    ])

    /// Nil for a key that token hosts need not know.
    fileprivate static func rules(of key: ManagedKey, _ partitions: PartitionRegistry) -> [ObjectAttribute]? {
        guard !key.isInternal else { return nil }
        guard key.isFactoryKey != true else {
            // To applications, it must look like a key that does not exist.
            return key.proofRule.map { [ObjectAttribute(CKA.destroyedRule, true), $0] }
        }
        var rules = key.partitionRules(in: partitions)
        let state = key.lifecycle?.state ?? .active
        if state != .active {
            rules.append(ObjectAttribute(CKA.stateRule, Array(state.rawValue.utf8)))
        }
        guard key.state == .usable && !key.isDeleted else {
            // Destroying a key must not lift a restriction from the session keys that were made from it.
            guard key.application != nil, state != .active || key.owner?.firstPartition != nil else {
                return nil
            }
            return rules + [
                ObjectAttribute(CKA.destroyedRule, true),
                ObjectAttribute(CKA.COPYABLE, false),
            ]
        }
        // A copy of a master key would escape the master key list and its rules.
        if key.application == nil { rules.append(ObjectAttribute(CKA.COPYABLE, false)) }
        for attribute in key.requestedAttributes
        where Self.enforced.contains(attribute.type) && rules.value(attribute.type) == nil {
            rules.append(attribute)
        }
        rules.removeAll {
            (CKA.ENCRYPT...CKA.DERIVE).contains($0.type) && !key.permits($0.type)
        }
        if let application = key.application {
            if let type = application.kind?.pair?.publicValue,
                let value = application.publicAttributes.value(type)
            {
                rules.append(ObjectAttribute(CKA.publicValueRule, value))
            } else if let modulus = application.publicAttributes.value(CKA.MODULUS) {
                rules.append(ObjectAttribute(CKA.publicValueRule, modulusDigest(modulus)))
            }
            if key.countsAsMasterKey { rules.append(ObjectAttribute(CKA.checkedRule, true)) }
        }
        if let proof = key.proofRule { rules.append(proof) }
        if key.keyState != .active {
            // A copy or an export would escape the key's state.
            rules.set(ObjectAttribute(CKA.COPYABLE, false))
            rules.set(ObjectAttribute(CKA.EXTRACTABLE, false))
        }
        // Only private keys have CKA_ALWAYS_AUTHENTICATE; the provider never asks for a login for other keys.
        if key.application?.kind?.isPair != true {
            rules.removeAll { $0.type == CKA.storedAlwaysAuthenticate }
        }
        return rules
    }

    /// The policy without the rules of keys.
    fileprivate init(_ catalog: Catalog, _ settings: KeyProtection) {
        self.init()
        allowedDerivations = settings.allowedDerivations
        declaredMechanisms = catalog.declaredMechanisms
        templateDefaults = catalog.templateDefaults
        faultyEndpoints = catalog.presentEndpoints.filter { catalog.endpoints[$0]?.fault != nil }
        if settings.sessionKeyFailover {
            for endpoint in catalog.importTargets {
                transportKeys[endpoint.name.rawValue] = endpoint.transportKey
            }
        }
        storageKey = catalog.storageKey?.generated?.identity.bytes
        storageKeyRequest = catalog.storageKeyRequest
    }

}

extension ManagedKey {
    fileprivate var proofRule: ObjectAttribute? {
        guard state == .usable, let expected = expectedProof else { return nil }
        return (try? CBOREncoder.encode(expected)).map { ObjectAttribute(CKA.proofRule, $0) }
    }
}
