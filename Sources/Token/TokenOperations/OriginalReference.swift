// Some HSMs neither copy nor export a key, so the cluster cannot have a replica under its own CKA_ID. It then computes
// with the application's original. An unusable key on the same token names that original, and stands for the replica in
// scans and when the replica is destroyed.

import ClusterModel
import PKCS11

/// What the label of such a key says.
struct OriginalReference: Equatable {
    /// The label that a replica would have.
    var replicaLabel: String
    var original: ForeignKey
    /// How the key computes `probe`; nil for a private key whose public half is known.
    var use: MechanismUse?
    /// Tells the key from another one that has since been given its name.
    var probe: String

    var objectClass: ObjectClass { use == nil || use == .agreement ? .privateKey : .secretKey }
    var name: ForeignObject { ForeignObject(objectClass: UInt64(objectClass.rawValue), name: original) }

    private static let suffix: [UInt8] = Array("HSMCR".utf8)

    /// The CKA_ID of the reference for a key's identity.
    static func identifier(of identity: [UInt8]) -> [UInt8] { identity + suffix }

    /// The key's identity, if this is the CKA_ID of a reference.
    static func identity(of identifier: [UInt8]) -> [UInt8]? {
        let identity: [UInt8] = Array(identifier.dropLast(suffix.count))
        return Self.identifier(of: identity) == identifier && KeyIdentity(bytes: identity) != nil
            ? identity : nil
    }

    /// The original's label is not last, because HSMs pad and decorate the end of a label.
    var label: String {
        let numbers: [UInt64] = use.map { [$0.mechanism, $0.function] } ?? []
        return [
            ReplicaLabel.alias(replicaLabel), numbers.map { String($0, radix: 16) }.joined(separator: "."),
            Hex.encode(original.identity), original.label, probe,
        ].joined(separator: "|")
    }
}

extension OriginalReference {
    init?(label: String) {
        // A character that combines with the separator must not hide it.
        let fields: [String] = DecoratedLabel.plain(label).utf8
            .split(separator: UInt8(ascii: "|"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard fields.count >= 5, let identity: [UInt8] = Hex.decode(fields[2]) else { return nil }
        let numbers: [UInt64] = fields[1].split(separator: ".").compactMap { UInt64($0, radix: 16) }
        self.init(
            replicaLabel: ReplicaLabel.original(fields[0]),
            original: ForeignKey(
                label: fields[3..<fields.count - 1].joined(separator: "|"), identity: identity),
            use: numbers.count == 2 ? MechanismUse(numbers[0], numbers[1]) : nil,
            probe: fields[fields.count - 1])
    }
}
