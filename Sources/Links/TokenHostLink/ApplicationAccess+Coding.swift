import ClusterModel
import WireFormat

// The form in which a node passes users and partitions to its token hosts in the key policy.

extension ApplicationAccess {
    /// Empty if nothing is set, so that older token hosts can use the policy. Encoding strings and numbers cannot fail.
    package var encoded: [UInt8] { self == ApplicationAccess() ? [] : (try? CBOREncoder.encode(self)) ?? [0] }

    package init(decoding bytes: [UInt8]) throws {
        self = bytes.isEmpty ? ApplicationAccess() : try CBORDecoder.decode(Self.self, from: bytes)
    }
}
