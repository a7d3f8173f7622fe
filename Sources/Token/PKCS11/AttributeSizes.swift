internal import ClusterModel
import Synchronization

// Asking for the length of an attribute costs a request, so a read offers enough room at once where it can.

extension AttributeType {
    /// Room for the value; nil if no size is usual.
    var usualBytes: Int? {
        switch UInt64(rawValue) {
        case CKA.TOKEN, CKA.PRIVATE, CKA.TRUSTED, CKA.SENSITIVE, CKA.ENCRYPT...CKA.DERIVE, CKA.EXTRACTABLE,
            CKA.LOCAL, CKA.NEVER_EXTRACTABLE, CKA.ALWAYS_SENSITIVE, CKA.MODIFIABLE, CKA.COPYABLE,
            CKA.DESTROYABLE, CKA.ALWAYS_AUTHENTICATE, CKA.WRAP_WITH_TRUSTED:
            1
        case CKA.CLASS, CKA.KEY_TYPE, CKA.VALUE_LEN, CKA.MODULUS_BITS, CKA.KEY_GEN_MECHANISM,
            CKA.PARAMETER_SET:
            MemoryLayout<UInt>.size
        case CKA.CHECK_VALUE, CKA.LABEL, CKA.ID: 256
        case CKA.VALUE: 1_024
        case CKA.EC_POINT, CKA.EC_PARAMS, CKA.MODULUS, CKA.PUBLIC_EXPONENT, CKA.PRIME, CKA.SUBPRIME, CKA.BASE:
            2_560
        default: nil
        }
    }

    /// Whether a valid value can be longer than `usualBytes`.
    var isUnbounded: Bool { [CKA.LABEL, CKA.ID, CKA.VALUE].contains(UInt64(rawValue)) }
}

extension Session {
    /// Whether the module reports a value that does not fit. NSS writes it beyond the room if it belongs to a session
    /// object, so token and session objects are each tested once for as long as the module is loaded.
    func respectsRoom(for object: ObjectHandle) -> Bool {
        guard object.record != nil, object.isValid else { return false }
        let isTokenObject: Bool = object.isTokenObject
        if let known = registry.respectsRoom.withLock({ $0[isTokenObject] }) { return known }
        var isRespected: Bool = false
        do {
            // `AttributeStorage` rounds the room up, so the whole value would fit.
            _ = try readValues(object, [(AttributeKey<ObjectClass>.objectClass.type, 1)])
        } catch {
            isRespected = error.returnValue == .bufferTooSmall
            let isPassing: Bool =
                error.isInvalidHandle || [.deviceMemory, .deviceError].contains(error.returnValue)
                || Self.inconclusive.subtracting([.bufferTooSmall, .answerOutOfBounds]).contains(
                    error.returnValue)
            if isPassing { return false }
        }
        registry.respectsRoom.withLock { $0[isTokenObject] = isRespected }
        return isRespected
    }
}
