import ClusterModel

// The CKR_ values of PKCS#11 v3.0 (pkcs11t.h) that a failing call can return, with the class of each. Sorted
// by number. The rows that domain experience backs are those of `FailureTable`'s documentation; the others
// follow from the specification's wording, and what it leaves open counts as ambiguous.

/// The classes of the standard return values.
enum ReturnValue {
    static let ok = UInt(CKR.OK)
    static let sessionClosed = UInt(CKR.SESSION_CLOSED)
    /// Values from here on belong to vendors.
    static let vendorDefined = UInt(CKR.VENDOR_DEFINED)

    struct Row: Sendable {
        let value: UInt
        let name: String
        let failureClass: FailureClass

        init(_ value: UInt64, _ failureClass: FailureClass) {
            self.value = UInt(value)
            name = CKR.name(of: value) ?? "\(value)"
            self.failureClass = failureClass
        }
    }

    static let standard: [Row] = [
        Row(CKR.CANCEL, .badRequest),
        Row(CKR.HOST_MEMORY, .capacity),
        Row(CKR.SLOT_ID_INVALID, .gone),
        Row(CKR.GENERAL_ERROR, .gone),
        Row(CKR.FUNCTION_FAILED, .ambiguous),
        Row(CKR.ARGUMENTS_BAD, .badRequest),
        Row(CKR.NO_EVENT, .badRequest),
        Row(CKR.NEED_TO_CREATE_THREADS, .badRequest),
        Row(CKR.CANT_LOCK, .badRequest),
        Row(CKR.ATTRIBUTE_READ_ONLY, .badRequest),
        Row(CKR.ATTRIBUTE_SENSITIVE, .badRequest),
        Row(CKR.ATTRIBUTE_TYPE_INVALID, .badRequest),
        Row(CKR.ATTRIBUTE_VALUE_INVALID, .badRequest),
        Row(CKR.ACTION_PROHIBITED, .badRequest),
        Row(CKR.DATA_INVALID, .badRequest),
        Row(CKR.DATA_LEN_RANGE, .badRequest),
        Row(CKR.DEVICE_ERROR, .gone),
        Row(CKR.DEVICE_MEMORY, .capacity),
        Row(CKR.DEVICE_REMOVED, .gone),
        Row(CKR.ENCRYPTED_DATA_INVALID, .badRequest),
        Row(CKR.ENCRYPTED_DATA_LEN_RANGE, .badRequest),
        Row(CKR.AEAD_DECRYPT_FAILED, .badRequest),
        Row(CKR.FUNCTION_CANCELED, .ambiguous),
        Row(CKR.FUNCTION_NOT_PARALLEL, .badRequest),
        Row(CKR.FUNCTION_NOT_SUPPORTED, .badRequest),
        Row(CKR.KEY_HANDLE_INVALID, .staleSession),
        Row(CKR.KEY_SIZE_RANGE, .badRequest),
        Row(CKR.KEY_TYPE_INCONSISTENT, .badRequest),
        Row(CKR.KEY_NOT_NEEDED, .badRequest),
        Row(CKR.KEY_CHANGED, .badRequest),
        Row(CKR.KEY_NEEDED, .badRequest),
        Row(CKR.KEY_INDIGESTIBLE, .badRequest),
        Row(CKR.KEY_FUNCTION_NOT_PERMITTED, .badRequest),
        Row(CKR.KEY_NOT_WRAPPABLE, .badRequest),
        Row(CKR.KEY_UNEXTRACTABLE, .badRequest),
        Row(CKR.MECHANISM_INVALID, .badRequest),
        Row(CKR.MECHANISM_PARAM_INVALID, .badRequest),
        Row(CKR.OBJECT_HANDLE_INVALID, .staleSession),
        Row(CKR.OPERATION_ACTIVE, .staleSession),
        Row(CKR.OPERATION_NOT_INITIALIZED, .staleSession),
        Row(CKR.PIN_INCORRECT, .credential),
        Row(CKR.PIN_INVALID, .credential),
        Row(CKR.PIN_LEN_RANGE, .credential),
        Row(CKR.PIN_EXPIRED, .credential),
        Row(CKR.PIN_LOCKED, .credential),
        Row(CKR.SESSION_CLOSED, .staleSession),
        Row(CKR.SESSION_COUNT, .capacity),
        Row(CKR.SESSION_HANDLE_INVALID, .staleSession),
        Row(CKR.SESSION_PARALLEL_NOT_SUPPORTED, .badRequest),
        Row(CKR.SESSION_READ_ONLY, .badRequest),
        Row(CKR.SESSION_EXISTS, .badRequest),
        Row(CKR.SESSION_READ_ONLY_EXISTS, .badRequest),
        Row(CKR.SESSION_READ_WRITE_SO_EXISTS, .badRequest),
        Row(CKR.SIGNATURE_INVALID, .badRequest),
        Row(CKR.SIGNATURE_LEN_RANGE, .badRequest),
        Row(CKR.TEMPLATE_INCOMPLETE, .badRequest),
        Row(CKR.TEMPLATE_INCONSISTENT, .badRequest),
        Row(CKR.TOKEN_NOT_PRESENT, .gone),
        Row(CKR.TOKEN_NOT_RECOGNIZED, .gone),
        Row(CKR.TOKEN_WRITE_PROTECTED, .badRequest),
        Row(CKR.UNWRAPPING_KEY_HANDLE_INVALID, .staleSession),
        Row(CKR.UNWRAPPING_KEY_SIZE_RANGE, .badRequest),
        Row(CKR.UNWRAPPING_KEY_TYPE_INCONSISTENT, .badRequest),
        Row(CKR.USER_ALREADY_LOGGED_IN, .badRequest),
        Row(CKR.USER_NOT_LOGGED_IN, .staleSession),
        Row(CKR.USER_PIN_NOT_INITIALIZED, .credential),
        Row(CKR.USER_TYPE_INVALID, .badRequest),
        Row(CKR.USER_ANOTHER_ALREADY_LOGGED_IN, .badRequest),
        Row(CKR.USER_TOO_MANY_TYPES, .badRequest),
        Row(CKR.WRAPPED_KEY_INVALID, .badRequest),
        Row(CKR.WRAPPED_KEY_LEN_RANGE, .badRequest),
        Row(CKR.WRAPPING_KEY_HANDLE_INVALID, .staleSession),
        Row(CKR.WRAPPING_KEY_SIZE_RANGE, .badRequest),
        Row(CKR.WRAPPING_KEY_TYPE_INCONSISTENT, .badRequest),
        Row(CKR.RANDOM_SEED_NOT_SUPPORTED, .badRequest),
        Row(CKR.RANDOM_NO_RNG, .badRequest),
        Row(CKR.DOMAIN_PARAMS_INVALID, .badRequest),
        Row(CKR.CURVE_NOT_SUPPORTED, .badRequest),
        Row(CKR.BUFFER_TOO_SMALL, .badRequest),
        Row(CKR.SAVED_STATE_INVALID, .badRequest),
        Row(CKR.INFORMATION_SENSITIVE, .badRequest),
        Row(CKR.STATE_UNSAVEABLE, .badRequest),
        Row(CKR.CRYPTOKI_NOT_INITIALIZED, .gone),
        Row(CKR.CRYPTOKI_ALREADY_INITIALIZED, .badRequest),
        Row(CKR.MUTEX_BAD, .ambiguous),
        Row(CKR.MUTEX_NOT_LOCKED, .ambiguous),
        Row(CKR.FIPS_SELF_TEST_FAILED, .gone),
        Row(CKR.LIBRARY_LOAD_FAILED, .gone),
        Row(CKR.PIN_TOO_WEAK, .credential),
        Row(CKR.PUBLIC_KEY_INVALID, .badRequest),
        Row(CKR.FUNCTION_REJECTED, .badRequest),
        Row(CKR.TOKEN_RESOURCE_EXCEEDED, .capacity),
    ]

    /// The row of `value`; nil when the standard has none.
    static func row(of value: UInt) -> Row? {
        var low = 0
        var high = standard.count
        while low < high {
            let middle = (low + high) / 2
            if standard[middle].value < value { low = middle + 1 } else { high = middle }
        }
        return low < standard.count && standard[low].value == value ? standard[low] : nil
    }

    /// The value called `name`, such as `CKR_DEVICE_ERROR`.
    static func value(named name: String) -> UInt? { standard.first { $0.name == name }?.value }
}
