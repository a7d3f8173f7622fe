import ClusterModel
import OperationWire
import PKCS11

// Tokens answer a wrong padding or tag, or a point that is on no curve, with anything up to CKR_GENERAL_ERROR, which
// otherwise means a broken device. So where others choose the input, the token is asked whether it still works. One
// that does was not broken: the application is told that its input is bad, and no other endpoint is tried.

extension DataWorker {
    /// What to tell the application of a failure that was not the device's; nil where it was.
    /// - Returns: The value, and whether it is so everywhere. Otherwise another endpoint may do it.
    func blame(
        _ operation: OperationWire.Operation, for value: ReturnValue
    ) -> (value: ReturnValue, isFinal: Bool)? {
        let isTrouble = service.custodian.meaning.isDeviceTrouble(value)
        let blamed = operation.valueForBadInput
        // Also where the token has said it well, so that each answer takes the same time.
        guard isTrouble || value == blamed, stillWorks() else { return nil }
        return (blamed ?? value, blamed != nil)
    }

    /// Refuses data that is longer than the modulus it is calculated with: SoftHSM 2.6.1 ends its process for such.
    func checkLength(_ input: [UInt8], _ key: ObjectHandle, _ mechanism: Mechanism) throws {
        // No token has a shorter modulus.
        guard mechanism.type.rawValue == CKM.RSA_X_509, input.count > 64 else { return }
        let modulus = try ownSession().session.length(of: AttributeType(rawValue: UInt(CKA.MODULUS)), in: key)
        if let modulus, input.count > modulus { throw DataRefusal(.dataLengthRange) }
    }

    /// Whether the token answers in a session that it had before.
    func stillWorks() -> Bool {
        do {
            let session = try ownSession()
            _ = try session.session.info()
            _ = try session.session.randomBytes(1)
            return true
        } catch let error as PKCS11Error {
            // A token without a generator works all the same.
            return error.returnValue.rawValue == CKR.RANDOM_NO_RNG
                || error.returnValue == .functionNotSupported
        } catch {
            return false
        }
    }
}

extension OperationWire.Operation {
    /// What the application is told when such an operation fails on a token that works; nil where hardly any input is.
    var valueForBadInput: ReturnValue? {
        switch self {
        case .data(.decrypt, key: _, _, input: _, signature: _): .encryptedDataInvalid
        case .data(.verify, key: _, _, input: _, signature: _),
            .data(.verifyRecover, key: _, _, input: _, signature: _):
            .signatureInvalid
        case .unwrap: .wrappedKeyInvalid
        case .derive(_, let mechanism, template: _), .deriveValue(_, let mechanism, template: _):
            mechanism.hasPublicValue ? .mechanismParameterInvalid : nil
        case .createObject: .attributeValueInvalid
        default: nil
        }
    }

    /// It removes the padding of PKCS #1 v1.5. Who learns whether that was right can decrypt by asking often enough
    /// (Bleichenbacher).
    var removesPadding: Bool {
        switch self {
        case .data(.decrypt, key: _, let mechanism, input: _, signature: _),
            .unwrap(_, let mechanism, wrapped: _, template: _):
            mechanism.type == CKM.RSA_PKCS
        default: false
        }
    }
}

extension WireMechanism {
    /// Another side's public value goes in.
    fileprivate var hasPublicValue: Bool {
        type == CKM.DH_PKCS_DERIVE || type == CKM.ECDH1_DERIVE || type == CKM.ECDH1_COFACTOR_DERIVE
    }
}
