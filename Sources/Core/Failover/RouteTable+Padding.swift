// The cluster wraps with one padding of CKM_AES_KEY_WRAP_PAD, but has used another one if all HSMs with the usual one
// were removed for a while. HSMs that pad differently reject each other's keys, so they never share a call.

import ClusterModel
import OperationWire

/// The HSMs that have one of the paddings with which the cluster does not wrap.
package struct OtherPadding: Sendable {
    /// Stands for the mechanism in a call that only these HSMs may serve.
    package var routingNumber: UInt64
    /// One of them is older than all HSMs with the usual padding, so it may have wrapped keys for the cluster.
    package var mayHaveBeenUsed: Bool
}

extension RouteTable {
    /// Lies above the numbers of all mechanisms.
    static func routingNumber(ofPadding group: UInt8) -> UInt64 { UInt64(group) << 32 | CKM.AES_KEY_WRAP_PAD }

    /// Whether CKM_AES_KEY_WRAP_KWP gives the format of the cluster's CKM_AES_KEY_WRAP_PAD.
    package var padsAsRFC5649: Bool {
        EndpointSet(first: routes.count).intersection(routes(offering: CKM.AES_KEY_WRAP_PAD)).contains {
            endpoint(of: $0).paddingGroup == KeyWrap.rfc5649PaddingGroup
        }
    }

    /// In the order of the age of their HSMs.
    package var otherPaddings: [OtherPadding] {
        let all: EndpointSet = EndpointSet(first: routes.count)
        let usual: EndpointSet = all.intersection(routes(offering: CKM.AES_KEY_WRAP_PAD))
        let oldest: UInt64 = usual.map { endpoint(of: $0).rank }.min() ?? .max
        var paddings: [OtherPadding] = []
        for other in all.subtracting(usual).map({ endpoint(of: $0) }).sorted(by: { $0.rank < $1.rank }) {
            let number: UInt64 = Self.routingNumber(ofPadding: other.paddingGroup)
            guard other.paddingGroup != 0, !paddings.contains(where: { $0.routingNumber == number }) else {
                continue
            }
            paddings.append(OtherPadding(routingNumber: number, mayHaveBeenUsed: other.rank < oldest))
        }
        return paddings
    }
}
