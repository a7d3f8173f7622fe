import ClusterModel
import KeyCatalog

// Compares a key with an object of another application. The application can replace its object at any time, so an
// equal label and CKA_ID do not show that the object is still the key that was adopted.

extension ManagedKey {
    /// A request that creates no token object, and whose reply `isSameKey(as:)` evaluates.
    package func comparing(with original: ForeignKey) -> EndpointRequest {
        guard let application else { return .examine(original) }
        return .hsm(
            .describeForeign(
                foreignObject(named: original), challenge: challenge,
                chosenProof: application.chosenProof,
                options: DescriptionOptions(proofMechanism: application.proofMechanism)))
    }

    /// Nil if the reply does not identify the key, as for a master key whose check value the HSM cannot compute.
    package func isSameKey(as reply: EndpointReply) -> Bool? {
        guard let expected = generated?.proof else { return nil }
        switch reply {
        case .examined(let report):
            if let known = expected.knownCheckValue, let found = report.keyCheckValue {
                return found == known
            }
            // The substitute of a generated key comes from another challenge.
            guard let imported = importedCheckValue, KeyProof.isSubstitute(imported) else { return nil }
            return report.substitute.map { $0 == imported }
        case .hsm(.foreignKey(_, let proof, _)): return proof.matches(expected)
        default: return nil
        }
    }

    package func foreignObject(named name: ForeignKey) -> ForeignObject {
        ForeignObject(
            objectClass: application?.kind?.isPair == true ? CKO.PRIVATE_KEY : CKO.SECRET_KEY, name: name)
    }
}
