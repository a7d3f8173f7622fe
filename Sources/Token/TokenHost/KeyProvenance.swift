import ClusterModel
import OperationWire
import PKCS11

// On an HSM, a session key is independent of the key and the user that it came from. Here it must not outlive their
// revocation, so each session key records them, and they are checked against the current policy at every use.

/// An application user at one point in time.
struct UserGrant: Hashable {
    var name: String
    /// `ApplicationAccess.revision` at that time.
    var revision: UInt64
}

/// What a session key depends on. A key inherits the provenance of all keys that it is made from.
struct KeyProvenance {
    /// A cluster key that the session key was made from.
    struct Source: Hashable {
        var identifier: [UInt8]
        var isMasterKey: Bool
        /// The session key was unwrapped with it, rather than computed from it.
        var isUnwrappingKey: Bool
    }

    var sources: Set<Source> = []
    /// The users who used a cluster key for it, or saved it in a package. It may outlive their logins.
    var users: Set<UserGrant> = []
    /// It was made by C_CopyObject. Not inherited.
    var isCopy = false
}

extension DataWorker {
    /// The provenance of the objects that an authorized operation creates.
    func provenance(of operation: OperationWire.Operation, _ client: DataClient) throws(DataRefusal)
        -> KeyProvenance
    {
        var provenance = KeyProvenance()
        if case .copyObject = operation { provenance.isCopy = true }
        let isUnwrapping = if case .unwrap = operation { true } else { false }
        for reference in operation.objects {
            switch reference {
            case .clusterKey(_, let identifier):
                guard let rules = try rules(ofKey: identifier, for: client) else { continue }
                provenance.sources.insert(
                    KeyProvenance.Source(
                        identifier: identifier, isMasterKey: rules.flag(CKA.masterKeyRule),
                        isUnwrappingKey: isUnwrapping))
                if let grant = client.grant { provenance.users.insert(grant) }
            case .hostObject:
                guard let inherited = client.owned(reference)?.provenance else { throw .objectHandle }
                provenance.sources.formUnion(inherited.sources)
                provenance.users.formUnion(inherited.users)
            }
        }
        return provenance
    }

    /// Throws unless a session key may still be used.
    /// - Parameter use: A CKA_ number; CKA_EXTRACTABLE for anything that reveals or copies the key.
    func authorize(_ provenance: KeyProvenance, for use: UInt64, _ client: DataClient) throws(DataRefusal) {
        // Packages of earlier versions name a user even if no login was required.
        for grant in provenance.users where service.login.isRequired {
            guard let role = service.login.users.role(of: grant, in: client.partition) else {
                throw .notPermitted("the user who created this session key has lost access")
            }
            // Any role may use public session keys that it has generated.
            if role == .observer, use != CKA.VERIFY, !provenance.sources.isEmpty {
                throw .observer
            }
        }
        guard !provenance.sources.isEmpty, let policy = service.policy?.current else { return }
        for source in provenance.sources {
            guard var rules = policy.rules(ofKey: source.identifier) else {
                // Applications destroy their own keys after deriving from them, as in an ephemeral key agreement.
                if source.isMasterKey {
                    throw .notPermitted("the session key comes from a master key that was destroyed")
                }
                continue
            }
            // A destroyed application key is hidden from clients, but its session keys remain usable.
            rules.kind = source.isMasterKey ? .master : .application
            let caller = KeyCaller.client(
                partition: client.partition,
                mayUseMasterKeys: source.isMasterKey && areMasterKeyUsers(provenance.users))
            let role = KeyRole.sessionKeySource(use: use, isUnwrappingKey: source.isUnwrappingKey)
            guard let denial = rules.denial(of: role, by: caller) else { continue }
            throw denial == .masterKeyRestricted
                ? .masterKeyUser
                : .notPermitted("the session key comes from a key that is no longer active in this partition")
        }
    }

    private func areMasterKeyUsers(_ users: Set<UserGrant>) -> Bool {
        guard let allowed = service.policy?.access.masterKeyUsers else { return true }
        return !users.isEmpty && users.allSatisfy { allowed.contains($0.name) }
    }
}
