import ClusterConfiguration
import ClusterModel
import Dispatch
import KeyCatalog
import Logging
import NodeCore
import OperationWire
import Synchronization
import TokenHostLink

// The key policy is separate from the directory because applications read the directory, and the policy names keys
// that they must not see.

/// Writes the key policy for this node's token hosts whenever keys or endpoints change.
final class KeyPolicyPublisher: Sendable {
    private struct Inputs: Equatable {
        var keys: [OperationID: ManagedKey]
        var endpoints: [EndpointName: EndpointRecord]
        var partitions: PartitionRegistry
        var isCatchingUp: Bool
    }

    private let path: String
    private let configuration: NodeConfiguration
    private let logger: Logger
    private let queue: DispatchQueue
    /// The policy from before the node started. A restarted node's catalog can be behind it.
    private let previous: KeyPolicy
    private let inputs = Mutex<Inputs?>(nil)
    private let written = Mutex<KeyPolicy?>(nil)

    /// - Parameter queue: The queue that writes the directory, so that a key's rules are published before the key.
    init(configuration: NodeConfiguration, queue: DispatchQueue, logger: Logger) {
        let path = StateDirectory.keyPolicy(in: configuration.stateDirectory)
        self.path = path
        self.queue = queue
        self.logger = logger
        self.configuration = configuration
        previous =
            (try? KeyPolicy(decoding: SystemFile.read(path, bound: DirectoryLimits.fileBytes))) ?? KeyPolicy()
    }

    /// - Parameter mayBeBehind: No quorum has confirmed the node's state since it started.
    func consider(_ node: Node, mayBeBehind: Bool) {
        let applied = node.appliedIndex.rawValue
        let current = Inputs(
            keys: node.catalog.keys, endpoints: node.catalog.endpoints,
            partitions: node.catalog.partitions, isCatchingUp: mayBeBehind && applied < previous.appliedIndex)
        let hasChanged = inputs.withLock { inputs in
            defer { inputs = current }
            return inputs != current
        }
        guard hasChanged else { return }
        let catalog = node.catalog
        queue.async { [self] in
            var policy = KeyPolicy(catalog, configuration.keyProtection)
            policy.access = ApplicationAccess(catalog, configuration).encoded
            // An older catalog would lack keys, and would restore users and permissions that were removed.
            if current.isCatchingUp { (policy.keys, policy.access) = (previous.keys, previous.access) }
            write(policy, applied: current.isCatchingUp ? previous.appliedIndex : applied)
        }
    }

    var isCatchingUp: Bool { inputs.withLock { $0?.isCatchingUp == true } }

    private func write(_ policy: KeyPolicy, applied: UInt64) {
        guard written.withLock({ $0 != policy }) else { return }
        var stamped = policy
        stamped.appliedIndex = applied
        do {
            try SystemFile.write(try stamped.encode(), to: path + ".new", durably: false)
            try SystemFile.rename(path + ".new", to: path, durably: false)
            written.withLock { $0 = policy }
        } catch {
            logger.error(
                "cannot write \(path): \(error). New keys are unusable on this node; check free space and permissions."
            )
            queue.asyncAfter(deadline: .now() + .seconds(5)) { [self] in inputs.withLock { $0 = nil } }
        }
    }
}

extension KeyPolicy {
    private static let enforced = Set(ObjectNumbers.encrypt...ObjectNumbers.derive).union([
        ObjectNumbers.modifiable, ObjectNumbers.copyable, ObjectNumbers.destroyable,
        ObjectNumbers.allowedMechanisms, ObjectNumbers.storedAlwaysAuthenticate, ObjectNumbers.unwrapTemplate,
    ])

    fileprivate init(_ catalog: Catalog, _ settings: KeyProtection) {
        self.init()
        for key in catalog.keys.values
        where key.state == .usable && !key.isDeleted && !key.isInternal && key.isFactoryKey != true {
            guard let identity = key.generated?.identity else { continue }
            var rules = key.partitionRules(in: catalog.partitions)
            // A copy of a master key would escape the master key list and its rules.
            if key.application == nil { rules.append(ObjectAttribute(ObjectNumbers.copyable, false)) }
            for attribute in key.requestedAttributes
            where Self.enforced.contains(attribute.type) && rules.value(attribute.type) == nil {
                rules.append(attribute)
            }
            rules.removeAll {
                (ObjectNumbers.encrypt...ObjectNumbers.derive).contains($0.type) && !key.permits($0.type)
            }
            if key.keyState != .active {
                // A copy or an export would escape the key's state.
                rules.set(ObjectAttribute(ObjectNumbers.copyable, false))
                rules.set(ObjectAttribute(ObjectNumbers.extractable, false))
            }
            // Only private keys have CKA_ALWAYS_AUTHENTICATE; the provider never asks for a login for other keys.
            if key.application?.kind?.isPair != true {
                rules.removeAll { $0.type == ObjectNumbers.storedAlwaysAuthenticate }
            }
            keys[identity.bytes] = rules
        }
        allowedDerivations = settings.allowedDerivations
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
    /// The template that the key was created with, or the equivalent of its uses if it had none.
    var requestedAttributes: [ObjectAttribute] {
        application?.effectiveTemplate ?? template
            ?? KeyUsage.attributes.filter { master?.usage.contains($0.use) == true }
            .flatMap { $0.types.map { ObjectAttribute($0, true) } }
    }
}
