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

    /// The keys that need an HSM which refuses keys that wrap and decrypt for one of their `minimum` replicas.
    package func defaultUseLimits(minimum: Int) -> DefaultUseLimits {
        // An HSM that is still receiving its keys could not take the replica.
        let serving: [EndpointName] = presentEndpoints.filter { endpoints[$0]?.wasInService == true }
        return defaultUseLimits(
            minimum: minimum, among: serving.count < max(minimum, 1) ? presentEndpoints : serving)
    }

    package func defaultUseLimits(minimum: Int, among names: [EndpointName]) -> DefaultUseLimits {
        guard names.contains(where: { profile(of: $0).has(.noWrapWithDecrypt) }) else {
            return DefaultUseLimits()
        }
        return DefaultUseLimits { variant, isImported in
            var shape: KeyShape = KeyShape(variant, isImported: isImported)
            let wanted: Int = min(max(minimum, 1), widestReach(of: shape, among: names).count)
            shape.wrapsAndDecrypts = true
            return widestReach(of: shape, among: names).count < wanted
        }
    }
}
