import ClusterModel
import OperationWire
import PKCS11

// From the wire's templates to the wrapper's.

enum DataTranslation {
    private static let token = AttributeKey<Bool>.token

    /// A template of a session object, which says whether that is private, since tokens complete it in different ways.
    /// - Parameter objectClass: The CKO_ number where the template need not name it.
    static func sessionObject(
        _ wire: [WireAttribute], _ objectClass: UInt64? = nil
    ) throws(DataRefusal) -> Template {
        try sessionObject(copy: wire.sayingPrivacy(objectClass))
    }

    /// A template of a session object, whatever it says: token objects are the cluster's to make.
    static func sessionObject(copy wire: [WireAttribute]) throws(DataRefusal) -> Template {
        var template = try self.template(wire)
        if template[token] == true { throw .attribute }
        if let type = template[.keyType], StatefulSignatures.keyTypes.contains(UInt64(type.rawValue)) {
            throw .attribute
        }
        template[token] = false
        return template
    }

    static func template(_ wire: [WireAttribute]) throws(DataRefusal) -> Template {
        var template = Template()
        // CKA_ALWAYS_AUTHENTICATE is enforced by the token host: the HSM would ask for its own PIN.
        // So is CKA_UNWRAP_TEMPLATE.
        for attribute in wire where attribute.type != CKA.ALWAYS_AUTHENTICATE {
            if attribute.type == CKA.UNWRAP_TEMPLATE, case .bytes(let bytes) = attribute.value,
                (try? [ObjectAttribute](packed: bytes)) != nil
            {
                continue
            }
            // The module would read the bytes of a nested template as pointers.
            guard case .bytes(let bytes) = attribute.value,
                !CKA.nestedTemplates.contains(attribute.type)
            else { throw .attribute }
            template[AttributeKey<[UInt8]>(AttributeType(rawValue: UInt(attribute.type)))] = bytes
        }
        return template
    }
}

extension [WireAttribute] {
    /// The attributes as the module receives them: of several with the same type, the last one counts.
    var flattened: [ObjectAttribute] {
        reduce(into: []) { result, attribute in
            if case .bytes(let bytes) = attribute.value { result.set(ObjectAttribute(attribute.type, bytes)) }
        }
    }
}

/// The token host's own "no": the request does not reach the module.
struct DataRefusal: Error, Equatable {
    var returnValue: ReturnValue
    /// For the provider's log, where the return value does not tell. It must reveal nothing of other partitions.
    var reason: String?

    init(_ returnValue: ReturnValue, _ reason: String? = nil) {
        self.returnValue = returnValue
        self.reason = reason
    }

    static func == (left: Self, right: Self) -> Bool { left.returnValue == right.returnValue }

    static func notPermitted(_ reason: String) -> Self { Self(.keyFunctionNotPermitted, reason) }

    static let observer = notPermitted(
        "the user's role is observer, which may only read attributes and verify")
    static let masterKeyUser = notPermitted(
        "the cluster's policy does not let this user compute with master keys")
    static let parameter = DataRefusal(.mechanismParameterInvalid)
    static let attribute = DataRefusal(.attributeValueInvalid)
    static let keyHandle = DataRefusal(.keyHandleInvalid)
    static let objectHandle = DataRefusal(.objectHandleInvalid)
}
