// The records may not know that an HSM refuses a kind of key until the first such key is generated. Before it gives
// that key up, the leader tries what it would have chosen with that knowledge.

import ClusterModel
import KeyCatalog

extension KeyCustody {
    func isProofRuledOut(_ key: ManagedKey) -> Bool {
        catalog.presentEndpoints.contains { catalog.proofObstacle(to: key.shape, on: $0) != nil }
    }

    /// Generates the key again with a proof that has not been tried. False if there is none.
    mutating func changeProof(of key: ManagedKey, _ work: KeyWork) -> Bool {
        guard supportsChosenProofs, key.importedCheckValue == nil, let application = key.application else {
            return false
        }
        guard application.masterAlgorithm == nil || commonVersion >= ApplicationKey.masterProofVersion else {
            return false
        }
        let refused: [UInt64?] = work.refusedProofs + [application.provingAttribute]
        let mayMAC: Bool =
            commonVersion >= ApplicationKey.addedMACVersion || application.template.flag(CKA.SIGN)
        let uses: [UInt64] = catalog.proofChoices(for: application).compactMap(\.provingAttribute)
            .filter { mayMAC || $0 != CKA.SIGN }
        guard let use = uses.first(where: { !refused.contains($0) }) else { return false }
        works[key.operation]?.refusedProofs = refused
        works[key.operation]?.failures = [:]
        discard(key, by: .hsm(.changeProof(key.operation, use: use)))
        return true
    }

    /// Generates the key again on one HSM, or waits for the trials that decide on that. False if the key must fail.
    mutating func fallsBackToSingleReplica(_ key: ManagedKey) -> Bool {
        guard supportsChosenProofs, catalog.mayFallBackToSingleReplica(key), let application = key.application
        else { return false }
        // A refusal alone may be a passing fault, which must not cost the key its redundancy.
        guard catalog.needsSingleReplica(application, in: key.partition, minimum: key.minimumReplicas) else {
            return catalog.presentEndpoints.contains { awaitsTrial(of: key.variant, on: $0) }
        }
        works[key.operation]?.refusedProofs = []
        works[key.operation]?.failures = [:]
        discard(key, by: .hsm(.useSingleReplica(key.operation)))
        return true
    }
}
