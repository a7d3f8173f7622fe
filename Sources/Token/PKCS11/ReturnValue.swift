// What a Cryptoki function returns (PKCS#11 v2.40 §3.6, CK_RV). An open set: vendors add values of their own,
// and every one of them must survive unchanged on its way to the log, so this is a struct over the number.

import Failover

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
    package var name: String? { FailureTable.name(of: rawValue) ?? Self.otherNames[rawValue] }
    /// True for a value from the vendor's own range.
    package var isVendorDefined: Bool { rawValue & vendorDefined != 0 && rawValue <= 0xFFFF_FFFF }
}

// swift-format-ignore: AllPublicDeclarationsHaveDocumentation
extension ReturnValue {
    package static let ok = ReturnValue(0)
    package static let hostMemory = ReturnValue(0x02)
    package static let slotIDInvalid = ReturnValue(0x03)
    package static let generalError = ReturnValue(0x05)
    package static let functionFailed = ReturnValue(0x06)
    package static let argumentsBad = ReturnValue(0x07)
    package static let attributeReadOnly = ReturnValue(0x10)
    package static let attributeSensitive = ReturnValue(0x11)
    package static let attributeTypeInvalid = ReturnValue(0x12)
    package static let attributeValueInvalid = ReturnValue(0x13)
    package static let actionProhibited = ReturnValue(0x1B)
    package static let dataInvalid = ReturnValue(0x20)
    package static let dataLengthRange = ReturnValue(0x21)
    package static let deviceError = ReturnValue(0x30)
    package static let deviceMemory = ReturnValue(0x31)
    package static let operationNotInitialized = ReturnValue(0x91)
    package static let deviceRemoved = ReturnValue(0x32)
    package static let encryptedDataInvalid = ReturnValue(0x40)
    package static let encryptedDataLengthRange = ReturnValue(0x41)
    package static let functionNotSupported = ReturnValue(0x54)
    package static let keyHandleInvalid = ReturnValue(0x60)
    package static let keySizeRange = ReturnValue(0x62)
    package static let keyTypeInconsistent = ReturnValue(0x63)
    package static let keyFunctionNotPermitted = ReturnValue(0x68)
    package static let keyNotWrappable = ReturnValue(0x69)
    package static let keyUnextractable = ReturnValue(0x6A)
    package static let mechanismInvalid = ReturnValue(0x70)
    package static let mechanismParameterInvalid = ReturnValue(0x71)
    package static let objectHandleInvalid = ReturnValue(0x82)
    package static let operationActive = ReturnValue(0x90)
    package static let pinIncorrect = ReturnValue(0xA0)
    package static let pinInvalid = ReturnValue(0xA1)
    package static let pinLengthRange = ReturnValue(0xA2)
    package static let pinExpired = ReturnValue(0xA3)
    package static let pinLocked = ReturnValue(0xA4)
    package static let sessionClosed = ReturnValue(0xB0)
    package static let sessionCount = ReturnValue(0xB1)
    package static let sessionHandleInvalid = ReturnValue(0xB3)
    package static let sessionReadOnly = ReturnValue(0xB5)
    package static let sessionExists = ReturnValue(0xB6)
    package static let signatureInvalid = ReturnValue(0xC0)
    package static let signatureLengthRange = ReturnValue(0xC1)
    package static let templateIncomplete = ReturnValue(0xD0)
    package static let templateInconsistent = ReturnValue(0xD1)
    package static let tokenNotPresent = ReturnValue(0xE0)
    package static let tokenNotRecognized = ReturnValue(0xE1)
    package static let tokenWriteProtected = ReturnValue(0xE2)
    package static let userAlreadyLoggedIn = ReturnValue(0x100)
    package static let userNotLoggedIn = ReturnValue(0x101)
    package static let userPINNotInitialized = ReturnValue(0x102)
    package static let userTypeInvalid = ReturnValue(0x103)
    package static let userAnotherAlreadyLoggedIn = ReturnValue(0x104)
    package static let wrappedKeyInvalid = ReturnValue(0x110)
    package static let wrappedKeyLengthRange = ReturnValue(0x112)
    package static let bufferTooSmall = ReturnValue(0x150)
    package static let cryptokiNotInitialized = ReturnValue(0x190)
    package static let cryptokiAlreadyInitialized = ReturnValue(0x191)
}

extension ReturnValue {
    /// Not from the module but about it: its answer is longer than the named bound, or longer than the buffer
    /// that it was given. The session is in an unknown state; close it.
    package static let answerOutOfBounds = ReturnValue(0x1_0000_0001)

    // No module returns these: CK_RV is at most 32 bits on the wire between any provider and its token.
    /// The values that have no row in the failure table.
    private static let otherNames: [UInt: String] = [
        0: "CKR_OK", 0x1B0: "CKR_NEW_PIN_MODE", 0x1B1: "CKR_NEXT_OTP", 0x1C0: "CKR_EXCEEDED_MAX_ITERATIONS",
        0x202: "CKR_OPERATION_CANCEL_FAILED", 0x203: "CKR_KEY_EXHAUSTED",
        answerOutOfBounds.rawValue: "ANSWER_OUT_OF_BOUNDS",
    ]
}
