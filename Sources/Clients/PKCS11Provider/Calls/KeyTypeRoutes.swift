internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// Only some HSMs of a cluster may have a key type such as ML-DSA. The others would reject the template of such a key as
// invalid, and the application would get that error.

extension DirectoryView {
    /// The routes to HSMs that list no mechanism for the key that a template describes, if another HSM does.
    func routes(lackingKeyTypeOf template: [WireAttribute]) -> EndpointSet {
        let listed = template.number(CKA_KEY_TYPE).flatMap(Self.mechanisms(ofKeyType:))?
            .filter { mechanism($0) != nil }
        guard let listed, !listed.isEmpty else { return EndpointSet() }
        return listed.reduce(EndpointSet(first: routes.count)) { $0.subtracting(endpoints(with: $1)) }
    }

    /// Nil for the key types that HSMs generally have.
    private static func mechanisms(ofKeyType type: UInt64) -> ClosedRange<UInt64>? {
        func range(_ first: CK_MECHANISM_TYPE, _ last: CK_MECHANISM_TYPE) -> ClosedRange<UInt64> {
            UInt64(first)...UInt64(last)
        }
        if let kind = ApplicationKey.Kind(keyType: type) {
            guard kind.needsQualification, let signature = kind.descriptor.signatures.first else {
                return nil
            }
            return signature.number...signature.number
        }
        switch CK_KEY_TYPE(clamping: type) {
        case CKK_DSA: return range(CKM_DSA_KEY_PAIR_GEN, CKM_DSA_SHA512)
        case CKK_DH: return range(CKM_DH_PKCS_KEY_PAIR_GEN, CKM_DH_PKCS_DERIVE)
        case CKK_RC2: return range(CKM_RC2_KEY_GEN, CKM_RC2_CBC_PAD)
        case CKK_DES: return range(CKM_DES_KEY_GEN, CKM_DES_CBC_PAD)
        case CKK_CDMF: return range(CKM_CDMF_KEY_GEN, CKM_CDMF_CBC_PAD)
        case CKK_CAMELLIA: return range(CKM_CAMELLIA_KEY_GEN, CKM_CAMELLIA_CBC_PAD)
        case CKK_ARIA: return range(CKM_ARIA_KEY_GEN, CKM_ARIA_CBC_PAD)
        case CKK_SEED: return range(CKM_SEED_KEY_GEN, CKM_SEED_CBC_PAD)
        case chaCha20KeyType: return CKM.CHACHA20...CKM.CHACHA20
        default: return nil
        }
    }

    /// CKK_CHACHA20, which the header lacks.
    private static var chaCha20KeyType: CK_KEY_TYPE { 0x33 }
}
