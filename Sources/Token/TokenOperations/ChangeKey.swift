// The two changes that can't be taken back: no further copies of a key, and no key. Both name their object exactly.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// Sets CKA_EXTRACTABLE to false on the key `identity`, and reads it back.
    func restrict(identity: [UInt8]) throws {
        let keys = try replicas(of: identity, [.secretKey, .privateKey])
        guard try !keys.isEmpty || !references(to: identity).isEmpty else {
            throw EndpointFailure(
                .keyNotFound, detail: "no key on the token has the CKA_ID \(Hex.encode(identity))")
        }
        for key in keys { try restrict(key) }
    }

    /// The same for one object.
    func restrict(_ key: ObjectHandle) throws {
        guard try session.attribute(.extractable, of: key) != false else { return }
        try session.setAttributes(Template { $0[.extractable] = false }, of: key)
        guard try session.attribute(.extractable, of: key) == false else {
            throw EndpointFailure(
                .keyMismatch, detail: "the token ignored the request to make the key non-extractable")
        }
    }

    /// Destroys the keys with exactly this identity and, but for a vendor's decoration, this label, with the public
    /// halves of applications' pairs; returns how many there were.
    func destroy(identity: [UInt8], label: String) throws -> Int {
        var count = 0
        let mayBePair = label.hasPrefix(ObjectLabel.prefix) || label == TrialObjects.label
        var keys = try replicas(of: identity, mayBePair ? [.secretKey, .privateKey] : [.secretKey])
        if mayBePair { keys += try self.keys(.publicKey, identity: identity) }
        for key in keys {
            guard let found = key.identity[.label],
                DecoratedLabel.plain(ReplicaLabel.original(found)) == DecoratedLabel.plain(label)
            else { continue }
            try session.destroyObject(key)
            count += 1
        }
        guard count == 0 else { return count }
        for (object, target) in try references(to: identity)
        where target.replicaLabel == DecoratedLabel.plain(label) {
            try session.destroyObject(object)
            count += 1
        }
        return count
    }
}
