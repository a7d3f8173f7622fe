import ClusterModel
import OperationWire
import PKCS11

// From the wire's values to the wrapper's. Structures are built in the order of fields that Cryptoki gives
// them (v2.40, mechanism chapters).

enum DataTranslation {
    private static let dataSpecified: UInt = 1
    private static let token = AttributeKey<Bool>.token

    /// The mechanism; `find` names the object of a parameter that holds one.
    static func mechanism(
        _ wire: WireMechanism, find: (ObjectReference) throws(DataRefusal) -> ObjectHandle
    ) throws(DataRefusal) -> Mechanism {
        guard wire.hasExpectedLayout else { throw .parameter }
        let type = MechanismType(rawValue: UInt(wire.type))
        func structure(_ fields: [ParameterField]) -> Mechanism { Mechanism(type, structure: fields) }
        func bytes(_ bytes: [UInt8]) -> [ParameterField] { [.pointer(bytes), .number(UInt(bytes.count))] }
        func oaep(_ oaep: WireMechanism.OAEP) -> [ParameterField] {
            [.number(UInt(oaep.hash)), .number(UInt(oaep.maskGeneration)), .number(dataSpecified)]
                + bytes(oaep.source)
        }
        switch wire.parameter {
        case .none: return Mechanism(type)
        case .bytes(let parameter):
            guard case .structure(let layout)? = ParameterLayout(wire.type) else {
                return Mechanism(type, parameter: parameter)
            }
            return structure(fields(of: layout, in: parameter))
        case .oaep(let parameter): return structure(oaep(parameter))
        case .gcm(let iv, let ivBits, let additionalData, let tagBits):
            return structure(
                bytes(iv) + [.number(UInt(ivBits))] + bytes(additionalData) + [.number(UInt(tagBits))])
        case .ccm(let dataBytes, let nonce, let additionalData, let macBytes):
            return structure(
                [.number(UInt(dataBytes))] + bytes(nonce) + bytes(additionalData) + [.number(UInt(macBytes))])
        case .stringData(let data): return structure(bytes(data))
        case .cbcEncryptData(let iv, let data):
            return structure([.inline(iv)] + bytes(data))
        case .ecdh1(let derivation, let sharedData, let publicData):
            return structure([
                .number(UInt(derivation)), .number(UInt(sharedData.count)), .pointer(sharedData),
                .number(UInt(publicData.count)), .pointer(publicData),
            ])
        case .object(let reference): return structure([.object(try find(reference))])
        case .rsaAESKeyWrap(let bits, let parameter):
            return structure([.number(UInt(bits)), .structure(oaep(parameter))])
        case .counterKDF(let prf, let parts):
            let list = parts.flatMap { [ParameterField.number(UInt($0.type))] + bytes($0.value) }
            return structure([
                .number(UInt(prf)), .number(UInt(parts.count)), .structure(list), .number(0), .structure([]),
            ])
        }
    }

    /// `bytes` is the transmitted form of the structure, and has one of its valid lengths.
    private static func fields(of structure: ParameterStructure, in bytes: [UInt8]) -> [ParameterField] {
        let string = Array(bytes.dropFirst(structure.scalarBytes))
        var rest = bytes[...]
        return structure.fields.map { field in
            let scalar = rest.prefix(field.scalarBytes)
            rest = rest.dropFirst(scalar.count)
            return switch field {
            case .flag: .number(UInt(scalar[scalar.startIndex]))
            case .number: .number(scalar.withUnsafeBytes { $0.loadUnaligned(as: UInt.self) })
            case .inline: .inline(Array(scalar))
            case .pointer: .pointer(string)
            case .length: .number(UInt(string.count))
            }
        }
    }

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
struct DataRefusal: Error, Hashable {
    var returnValue: ReturnValue
    init(_ returnValue: ReturnValue) { self.returnValue = returnValue }
    static let parameter = DataRefusal(.mechanismParameterInvalid)
    static let attribute = DataRefusal(.attributeValueInvalid)
    static let notPermitted = DataRefusal(.keyFunctionNotPermitted)
    static let keyHandle = DataRefusal(.keyHandleInvalid)
    static let objectHandle = DataRefusal(.objectHandleInvalid)
}
