// What a Cryptoki function returns (PKCS#11 v2.40 §3.6, CK_RV). An open set: vendors add values of their own,
// and every one of them must survive unchanged on its way to the log, so this is a struct over the number.

internal import ClusterModel

/// A CKR_ value. Compare it with the constants, or print it.
package struct ReturnValue: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    package var rawValue: UInt
    /// Wraps a number, known or not.
    package init(rawValue: UInt) { self.rawValue = rawValue }
    /// Wraps a number, known or not.
    package init(_ rawValue: UInt) { self.rawValue = rawValue }

    /// The name and number, such as `CKR_PIN_INCORRECT (0xA0)`.
    package var description: String {
        describe(rawValue, name: name, vendor: "CKR_VENDOR_DEFINED")
    }

    /// The name, such as `CKR_PIN_INCORRECT`; nil for a number without one.
    package var name: String? {
        self == .answerOutOfBounds ? "ANSWER_OUT_OF_BOUNDS" : CKR.name(of: UInt64(rawValue))
    }
    /// True for a value from the vendor's own range.
    package var isVendorDefined: Bool { rawValue & vendorDefined != 0 && rawValue <= 0xFFFF_FFFF }
}

// swift-format-ignore: AllPublicDeclarationsHaveDocumentation
extension ReturnValue {
    package static let ok = ReturnValue(UInt(CKR.OK))
    package static let hostMemory = ReturnValue(UInt(CKR.HOST_MEMORY))
    package static let slotIDInvalid = ReturnValue(UInt(CKR.SLOT_ID_INVALID))
    package static let generalError = ReturnValue(UInt(CKR.GENERAL_ERROR))
    package static let functionFailed = ReturnValue(UInt(CKR.FUNCTION_FAILED))
    package static let argumentsBad = ReturnValue(UInt(CKR.ARGUMENTS_BAD))
    package static let attributeReadOnly = ReturnValue(UInt(CKR.ATTRIBUTE_READ_ONLY))
    package static let attributeSensitive = ReturnValue(UInt(CKR.ATTRIBUTE_SENSITIVE))
    package static let attributeTypeInvalid = ReturnValue(UInt(CKR.ATTRIBUTE_TYPE_INVALID))
    package static let attributeValueInvalid = ReturnValue(UInt(CKR.ATTRIBUTE_VALUE_INVALID))
    package static let actionProhibited = ReturnValue(UInt(CKR.ACTION_PROHIBITED))
    package static let dataInvalid = ReturnValue(UInt(CKR.DATA_INVALID))
    package static let dataLengthRange = ReturnValue(UInt(CKR.DATA_LEN_RANGE))
    package static let deviceError = ReturnValue(UInt(CKR.DEVICE_ERROR))
    package static let deviceMemory = ReturnValue(UInt(CKR.DEVICE_MEMORY))
    package static let operationNotInitialized = ReturnValue(UInt(CKR.OPERATION_NOT_INITIALIZED))
    package static let deviceRemoved = ReturnValue(UInt(CKR.DEVICE_REMOVED))
    package static let encryptedDataInvalid = ReturnValue(UInt(CKR.ENCRYPTED_DATA_INVALID))
    package static let encryptedDataLengthRange = ReturnValue(UInt(CKR.ENCRYPTED_DATA_LEN_RANGE))
    package static let functionNotSupported = ReturnValue(UInt(CKR.FUNCTION_NOT_SUPPORTED))
    package static let keyHandleInvalid = ReturnValue(UInt(CKR.KEY_HANDLE_INVALID))
    package static let keySizeRange = ReturnValue(UInt(CKR.KEY_SIZE_RANGE))
    package static let keyTypeInconsistent = ReturnValue(UInt(CKR.KEY_TYPE_INCONSISTENT))
    package static let keyFunctionNotPermitted = ReturnValue(UInt(CKR.KEY_FUNCTION_NOT_PERMITTED))
    package static let keyNotWrappable = ReturnValue(UInt(CKR.KEY_NOT_WRAPPABLE))
    package static let keyUnextractable = ReturnValue(UInt(CKR.KEY_UNEXTRACTABLE))
    package static let mechanismInvalid = ReturnValue(UInt(CKR.MECHANISM_INVALID))
    package static let mechanismParameterInvalid = ReturnValue(UInt(CKR.MECHANISM_PARAM_INVALID))
    package static let objectHandleInvalid = ReturnValue(UInt(CKR.OBJECT_HANDLE_INVALID))
    package static let operationActive = ReturnValue(UInt(CKR.OPERATION_ACTIVE))
    package static let pinIncorrect = ReturnValue(UInt(CKR.PIN_INCORRECT))
    package static let pinInvalid = ReturnValue(UInt(CKR.PIN_INVALID))
    package static let pinLengthRange = ReturnValue(UInt(CKR.PIN_LEN_RANGE))
    package static let pinExpired = ReturnValue(UInt(CKR.PIN_EXPIRED))
    package static let pinLocked = ReturnValue(UInt(CKR.PIN_LOCKED))
    package static let sessionClosed = ReturnValue(UInt(CKR.SESSION_CLOSED))
    package static let sessionCount = ReturnValue(UInt(CKR.SESSION_COUNT))
    package static let sessionHandleInvalid = ReturnValue(UInt(CKR.SESSION_HANDLE_INVALID))
    package static let sessionReadOnly = ReturnValue(UInt(CKR.SESSION_READ_ONLY))
    package static let sessionExists = ReturnValue(UInt(CKR.SESSION_EXISTS))
    package static let signatureInvalid = ReturnValue(UInt(CKR.SIGNATURE_INVALID))
    package static let signatureLengthRange = ReturnValue(UInt(CKR.SIGNATURE_LEN_RANGE))
    package static let templateIncomplete = ReturnValue(UInt(CKR.TEMPLATE_INCOMPLETE))
    package static let templateInconsistent = ReturnValue(UInt(CKR.TEMPLATE_INCONSISTENT))
    package static let tokenNotPresent = ReturnValue(UInt(CKR.TOKEN_NOT_PRESENT))
    package static let tokenNotRecognized = ReturnValue(UInt(CKR.TOKEN_NOT_RECOGNIZED))
    package static let tokenWriteProtected = ReturnValue(UInt(CKR.TOKEN_WRITE_PROTECTED))
    package static let userAlreadyLoggedIn = ReturnValue(UInt(CKR.USER_ALREADY_LOGGED_IN))
    package static let userNotLoggedIn = ReturnValue(UInt(CKR.USER_NOT_LOGGED_IN))
    package static let userPINNotInitialized = ReturnValue(UInt(CKR.USER_PIN_NOT_INITIALIZED))
    package static let userTypeInvalid = ReturnValue(UInt(CKR.USER_TYPE_INVALID))
    package static let userAnotherAlreadyLoggedIn = ReturnValue(UInt(CKR.USER_ANOTHER_ALREADY_LOGGED_IN))
    package static let wrappedKeyInvalid = ReturnValue(UInt(CKR.WRAPPED_KEY_INVALID))
    package static let wrappedKeyLengthRange = ReturnValue(UInt(CKR.WRAPPED_KEY_LEN_RANGE))
    package static let bufferTooSmall = ReturnValue(UInt(CKR.BUFFER_TOO_SMALL))
    package static let cryptokiNotInitialized = ReturnValue(UInt(CKR.CRYPTOKI_NOT_INITIALIZED))
    package static let cryptokiAlreadyInitialized = ReturnValue(UInt(CKR.CRYPTOKI_ALREADY_INITIALIZED))
}

extension ReturnValue {
    /// Not from the module but about it: its answer is longer than the named bound, or longer than the buffer
    /// that it was given. The session is in an unknown state; close it. No module returns it: CK_RV is at most 32
    /// bits on the wire between any provider and its token.
    package static let answerOutOfBounds = ReturnValue(0x1_0000_0001)
}
