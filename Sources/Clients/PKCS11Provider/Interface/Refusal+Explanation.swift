internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// Decides which return values are worth a log line, and explains those that carry no reason of their own.

extension Refusal {
    /// False for a return value that is an ordinary result. Reporting invalid ciphertext would also take time that
    /// valid ciphertext does not.
    func isFailure(of function: StaticString) -> Bool {
        switch code {
        case CKR_BUFFER_TOO_SMALL, CKR_SIGNATURE_INVALID, CKR_SIGNATURE_LEN_RANGE, CKR_ENCRYPTED_DATA_INVALID,
            CKR_ENCRYPTED_DATA_LEN_RANGE, CKR_WRAPPED_KEY_INVALID, CK_RV(CKR.AEAD_DECRYPT_FAILED),
            CKR_NO_EVENT,
            CKR_USER_ALREADY_LOGGED_IN, CKR_ATTRIBUTE_SENSITIVE, CKR_INFORMATION_SENSITIVE,
            CKR_STATE_UNSAVEABLE,
            CKR_CRYPTOKI_NOT_INITIALIZED:
            false
        case CKR_ATTRIBUTE_TYPE_INVALID, CKR_MECHANISM_INVALID, CKR_SLOT_ID_INVALID, CKR_TOKEN_NOT_PRESENT:
            !function.description.hasPrefix("cGet")
        case CKR_USER_NOT_LOGGED_IN: !function.description.hasPrefix("cLogout")
        default: true
        }
    }

    /// Whether the return value alone tells the application's author what is wrong.
    var isRoutine: Bool { reason == nil && code != CKR_DEVICE_ERROR && code != CKR_DEVICE_MEMORY }

    var explanation: String {
        if let reason { return reason }
        if origin == .module {
            let source = "\(cause?.reply?.hsm ?? "the HSM") returned this error"
            guard code == CKR_DEVICE_MEMORY else { return source }
            return source + ": it is busy, or out of sessions or memory, and no other HSM completed the call"
        }
        return switch code {
        case CKR_DEVICE_ERROR: "no reachable HSM in service could complete the call; see 'hsmcluster status'"
        case CKR_DEVICE_MEMORY: "the HSMs are busy, or out of sessions or memory"
        case CKR_TOKEN_NOT_PRESENT: "no node is reachable"
        case CKR_SLOT_ID_INVALID: "no partition has this slot"
        case CKR_USER_NOT_LOGGED_IN: "the call requires C_Login, or the login is no longer accepted"
        case CKR_USER_TYPE_INVALID: "partitions have no security officer; log in as CKU_USER"
        case CKR_PIN_INCORRECT: "the PIN is not that of the user who has logged in, or is too long"
        case CKR_SESSION_READ_ONLY: "the session was opened without CKF_RW_SESSION"
        case CKR_SESSION_HANDLE_INVALID: "the session is not open in this process"
        case CKR_SESSION_COUNT: "the application has too many sessions"
        case CKR_KEY_HANDLE_INVALID, CKR_OBJECT_HANDLE_INVALID, CKR_WRAPPING_KEY_HANDLE_INVALID,
            CKR_UNWRAPPING_KEY_HANDLE_INVALID:
            "the object does not exist in this partition, requires a login, or was lost with its HSM"
        case CKR_MECHANISM_INVALID:
            "no HSM with the key offers this mechanism; see 'hsmcluster mechanisms list'"
        case CKR_MECHANISM_PARAM_INVALID: "the parameter does not fit the mechanism"
        case CKR_KEY_UNEXTRACTABLE: "the key is not extractable, or its partition does not allow export"
        case CKR_ACTION_PROHIBITED:
            "the object's CKA_COPYABLE, CKA_MODIFIABLE or CKA_DESTROYABLE forbids this"
        case CKR_TEMPLATE_INCOMPLETE: ObjectProblem.incomplete.reason
        case CKR_TEMPLATE_INCONSISTENT: ObjectProblem.inconsistent.reason
        case CKR_ATTRIBUTE_VALUE_INVALID: ObjectProblem.value.reason
        case CKR_ATTRIBUTE_READ_ONLY: ObjectProblem.readOnly.reason
        case CKR_OPERATION_ACTIVE: "the session's previous operation has not ended"
        case CKR_OPERATION_NOT_INITIALIZED: "the operation was not started, or an earlier error has ended it"
        case CKR_FUNCTION_NOT_SUPPORTED:
            "the cluster does not offer this function, or a node must be upgraded"
        case CKR_FUNCTION_FAILED: "the operation cannot be continued on any HSM; start it again"
        default: "the call's arguments were not accepted"
        }
    }
}
