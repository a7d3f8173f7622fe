import ClusterModel
import Diversification
import KeyCatalog
import ManagementModel
import OperationWire

// Applies a master key's CKA_ALLOWED_MECHANISMS to the API. A derivation is allowed if an application could compute the
// same result with an allowed mechanism, whichever mechanism the HSM uses for it.

extension MasterKey {
    func demandMechanisms(for request: DiversificationRequest) throws(ManagementError) {
        guard let allowed = record.template?.allowedMechanisms,
            let plan = try? DiversificationPlan(request, master: algorithm)
        else { return }
        // ECB, CBC, and the derivations by ECB and CBC encryption. A CMAC can be built from each of them.
        var sufficient: [UInt64] =
            algorithm.isTripleDES ? [0x132, 0x133, 0x1102, 0x1103] : [0x1081, 0x1082, 0x1104, 0x1105]
        // CMAC and CMAC_GENERAL.
        if !plan.isEncryption { sufficient += algorithm.isTripleDES ? [0x138, 0x137] : [0x108A, 0x108B] }
        // CKM_SP800_108_COUNTER_KDF.
        if request.method == .sp800108CMAC || request.method == .kdf3 { sufficient.append(0x3AC) }
        guard !sufficient.contains(where: allowed.contains) else { return }
        throw .invalid(
            "CKA_ALLOWED_MECHANISMS of \(record.label) does not permit the method \(request.method.rawValue)",
            "Use another method or another master key.")
    }
}
