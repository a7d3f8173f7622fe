// An HSM that holds a type of key may still refuse the uses of a particular key.

import ClusterModel

extension ApplicationKey {
    /// Whether its replicas have both uses. The proof may have added CKA_DECRYPT.
    var wrapsAndDecrypts: Bool {
        template.flag(CKA.WRAP) && (chosenProof == CKA.DECRYPT || template.flag(CKA.DECRYPT))
    }
}

extension Catalog {
    /// Why the endpoint cannot have a verified replica of a key with these uses; nil if it can.
    package func useObstacle(to shape: KeyShape, on name: EndpointName) -> String? {
        guard shape.wrapsAndDecrypts, profile(of: name).has(.noWrapWithDecrypt) else {
            return proofObstacle(to: shape, on: name)
        }
        return "it refuses keys that both wrap and decrypt (\(HSMRestriction.noWrapWithDecrypt.rawValue))"
    }

    /// Whether a secret key whose template names no use may wrap and unwrap. It could not have `minimum` replicas then
    /// if too many HSMs refuse keys that wrap and decrypt.
    package func defaultUsesIncludeWrapping(minimum: Int) -> Bool {
        let names: [EndpointName] = presentEndpoints
        return names.count { !profile(of: $0).has(.noWrapWithDecrypt) } >= min(max(minimum, 1), names.count)
    }
}
