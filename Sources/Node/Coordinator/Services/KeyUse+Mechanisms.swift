import ClusterModel
import Diversification
import KeyCatalog
import ManagementModel
import OperationWire

// Applies a master key's uses and CKA_ALLOWED_MECHANISMS to the API. A derivation is allowed if an application could
// compute the same result with an allowed mechanism, whichever mechanism the HSM uses for it.

extension MasterKey {
    func demandMechanisms(for request: DiversificationRequest) throws(ManagementError) {
        guard let template = record.template, let plan = try? DiversificationPlan(request, master: algorithm)
        else { return }
        // The replicas can derive even if the application that created the key did not allow it.
        let uses = [CKA.DERIVE, CKA.ENCRYPT] + (plan.isEncryption ? [] : [CKA.SIGN])
        guard uses.contains(where: template.flag) else {
            throw .invalid(
                "the uses of \(record.label) do not permit the method \(request.method.rawValue)",
                "Use a master key with CKA_DERIVE or CKA_ENCRYPT.")
        }
        guard let allowed = template.allowedMechanisms else { return }
        // ECB, CBC, and the derivations by ECB and CBC encryption. A CMAC can be built from each of them.
        var sufficient: [UInt64] =
            algorithm.isTripleDES
            ? [CKM.DES3_ECB, CKM.DES3_CBC, CKM.DES3_ECB_ENCRYPT_DATA, CKM.DES3_CBC_ENCRYPT_DATA]
            : [CKM.AES_ECB, CKM.AES_CBC, CKM.AES_ECB_ENCRYPT_DATA, CKM.AES_CBC_ENCRYPT_DATA]
        // CMAC and CMAC_GENERAL.
        if !plan.isEncryption {
            sufficient +=
                algorithm.isTripleDES
                ? [CKM.DES3_CMAC, CKM.DES3_CMAC_GENERAL] : [CKM.AES_CMAC, CKM.AES_CMAC_GENERAL]
        }
        // CKM_SP800_108_COUNTER_KDF.
        if request.method == .sp800108CMAC || request.method == .kdf3 {
            sufficient.append(CKM.SP800_108_COUNTER_KDF)
        }
        guard !sufficient.contains(where: allowed.contains) else { return }
        throw .invalid(
            "CKA_ALLOWED_MECHANISMS of \(record.label) does not permit the method \(request.method.rawValue)",
            "Use another method or another master key.")
    }
}
