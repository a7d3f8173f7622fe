// Reading attributes (PKCS#11 v2.40 §5.7, C_GetAttributeValue). Values of a usual size take one call, and others one
// more for their lengths. An attribute that the object lacks or may not reveal is simply absent from the answer.

internal import CP11Kit
internal import RingLink

/// An attribute and the most bytes of its value.
package typealias SizedAttribute = (type: AttributeType, length: Int)

extension Session {
    /// What wolfPKCS11 returns if one of the attributes is missing. It says nothing about the others.
    private static let unavailable: ReturnValue = ReturnValue(rawValue: .max)
    /// Fills the room for a value, to tell whether the module has written it.
    private static let unwritten: UInt8 = 0xA5

    /// The attributes of `object` out of `types` that it has and reveals.
    package mutating func attributes(
        of object: ObjectHandle, _ types: [AttributeType]
    ) throws(PKCS11Error) -> Template {
        var shape: ObjectShape = object.shape
        let keyType: AttributeType = AttributeKey<KeyType>.keyType.type
        // A caller that asks for the key type cannot know which parts the key has.
        if shape.objectClass == .publicKey, shape.keyType == nil, types.contains(keyType),
            types.contains(where: shape.dependsOnKeyType)
        {
            shape.keyType = try readVerified(object, [(keyType, MemoryLayout<UInt>.size)])[.keyType]
        }
        return try attributes(of: object, exactly: types.filter(shape.mayHave))
    }

    /// The same for an application, which may know of attributes beyond those of the object's class.
    package mutating func attributes(
        of object: ObjectHandle, exactly types: [AttributeType]
    ) throws(PKCS11Error) -> Template {
        let sized: [SizedAttribute] = types.compactMap { type in type.usualBytes.map { (type, $0) } }
        guard sized.count == types.count, respectsRoom(for: object),
            var values = try valuesIfFitting(object, sized)
        else {
            return try attributesAskingLengths(of: object, types)
        }
        // A module that reports a missing attribute need not also report that another one did not fit.
        let absent: [AttributeType] = types.filter { !values.types.contains($0) }
        guard absent.count > 1, absent.contains(where: \.isUnbounded) else { return values }
        values.wipe()
        return try attributesAskingLengths(of: object, types)
    }

    /// Nil if a value is longer than stated, or if the module cannot answer for all of them together.
    private func valuesIfFitting(_ object: ObjectHandle, _ types: [SizedAttribute]) throws(PKCS11Error)
        -> Template?
    {
        do {
            return try readVerified(object, types, needsAll: true)
        } catch  where [.bufferTooSmall, .answerOutOfBounds, Self.unavailable].contains(error.returnValue) {
            return nil
        }
    }

    private func attributesAskingLengths(of object: ObjectHandle, _ types: [AttributeType])
        throws(PKCS11Error) -> Template
    {
        try requireValid(object)
        let known: [SizedAttribute]
        do {
            known = try lengths(of: types, in: object)
        } catch {
            return try using([object]) { () throws(PKCS11Error) in throw error }
        }
        return try readVerified(object, known)
    }

    /// The same with the sizes that the caller expects.
    package mutating func attributes(
        of object: ObjectHandle, sized types: [SizedAttribute]
    ) throws(PKCS11Error) -> Template {
        if let values = try valuesIfFitting(object, types) { return values }
        return try attributesAskingLengths(of: object, types.map(\.type).filter(object.shape.mayHave))
    }

    /// How long the value of an attribute is; nil when the object lacks or hides it. The value stays in the token.
    package mutating func length(
        of type: AttributeType, in object: ObjectHandle
    ) throws(PKCS11Error) -> Int? {
        guard object.shape.mayHave(type) else { return nil }
        return try using([object]) { () throws(PKCS11Error) in
            try lengths(of: [type], in: object).first?.length
        }
    }

    /// Those of the types whose value is not empty. The values stay in the token.
    package mutating func filledTypes(among types: [AttributeType], in object: ObjectHandle)
        throws(PKCS11Error) -> [AttributeType]
    {
        try using([object]) { () throws(PKCS11Error) in
            try lengths(of: types.filter(object.shape.mayHave), in: object).filter { $0.length > 0 }.map(
                \.type)
        }
    }

    /// The attributes in a nested template such as CKA_UNWRAP_TEMPLATE; nil if the module does not reveal all of them.
    package mutating func nestedTemplate(_ type: AttributeType, of object: ObjectHandle) throws(PKCS11Error)
        -> Template?
    {
        let stride: Int = MemoryLayout<CK_ATTRIBUTE>.stride
        guard let bytes = try length(of: type, in: object), bytes.isMultiple(of: stride) else { return nil }
        let count: Int = bytes / stride
        func fill(_ inner: UnsafeMutablePointer<CK_ATTRIBUTE>?) -> Bool {
            var outer: CK_ATTRIBUTE = CK_ATTRIBUTE(
                type: type.rawValue, pValue: inner, ulValueLen: CK_ULONG(bytes))
            var result: CK_RV = CKR_GENERAL_ERROR
            try? getValues(object) { get in
                result = get(&outer, 1)
                return result
            }
            return result == CKR_OK && outer.ulValueLen == bytes
        }
        return try using([object]) { () throws(PKCS11Error) -> Template? in
            var query: [CK_ATTRIBUTE] = Array(repeating: CK_ATTRIBUTE(), count: count)
            guard query.withUnsafeMutableBufferPointer({ fill($0.baseAddress) }),
                query.allSatisfy({ $0.ulValueLen <= Limits.attributeBytes })
            else { return nil }
            var storage: AttributeStorage = AttributeStorage(lengths: query.map { Int($0.ulValueLen) })
            return storage.withCKAttributes(types: query.map { AttributeType($0.type) }) { inner, _ in
                guard fill(inner), let inner else { return nil }
                var template: Template = Template()
                for (index, asked) in query.enumerated() {
                    guard inner[index].type == asked.type, inner[index].ulValueLen == asked.ulValueLen else {
                        return nil
                    }
                    let value = UnsafeRawBufferPointer(
                        start: inner[index].pValue, count: Int(asked.ulValueLen))
                    template.attributes.append(.init(type: AttributeType(asked.type), bytes: Array(value)))
                }
                return template
            }
        }
    }

    private func lengths(
        of types: [AttributeType], in object: ObjectHandle
    ) throws(PKCS11Error) -> [SizedAttribute] {
        guard !types.isEmpty else { return [] }
        var query = types.map { CK_ATTRIBUTE(type: $0.rawValue, pValue: nil, ulValueLen: 0) }
        do {
            try getValues(object) { get in
                query.withUnsafeMutableBufferPointer { get($0.baseAddress, CK_ULONG($0.count)) }
            }
        } catch {
            guard error.returnValue == Self.unavailable else { throw error }
            var known: [SizedAttribute] = []
            for type in types where types.count > 1 { known += try lengths(of: [type], in: object) }
            return known
        }
        var known: [SizedAttribute] = []
        for (type, answer) in zip(types, query)
        where answer.ulValueLen != hsmcluster_unavailable_information {
            guard answer.ulValueLen <= Limits.attributeBytes else {
                throw PKCS11Error(.getAttributeValue, .answerOutOfBounds)
            }
            known.append((type, Int(answer.ulValueLen)))
        }
        return known
    }

    /// One attribute of `object`; nil when it lacks or hides it, or when the value has the wrong form.
    package mutating func attribute<Value>(
        _ key: AttributeKey<Value>, of object: ObjectHandle
    ) throws(PKCS11Error) -> Value? {
        try attributes(of: object, [key.type])[key]
    }

    /// - Parameter needsAll: Throws if the module has stopped before it came to one of the attributes.
    func readValues(
        _ object: ObjectHandle, _ known: [SizedAttribute], needsAll: Bool = false
    ) throws(PKCS11Error) -> Template {
        guard !known.isEmpty else { return Template() }
        var template = Template()
        var (isOutOfBounds, hasUnwritten): (Bool, Bool) = (false, false)
        var storage = AttributeStorage(lengths: known.map(\.length))
        defer { storage.wipe() }
        storage.fill(with: Self.unwritten)
        try getValues(object) { get in
            storage.withCKAttributes(types: known.map(\.type)) { pointer, count in
                let result = get(pointer, count)
                // The call may be a repetition.
                template.wipe()
                (template, isOutOfBounds, hasUnwritten) = (Template(), false, false)
                for (index, attribute) in known.enumerated() {
                    guard let answer = pointer?[index],
                        answer.ulValueLen != hsmcluster_unavailable_information
                    else { continue }
                    guard answer.ulValueLen <= attribute.length else {
                        isOutOfBounds = true
                        continue
                    }
                    let value = UnsafeRawBufferPointer(start: answer.pValue, count: Int(answer.ulValueLen))
                    // Some modules stop at the first attribute that they do not reveal.
                    if result != CKR_OK, !value.isEmpty, value.allSatisfy({ $0 == Self.unwritten }) {
                        hasUnwritten = true
                        continue
                    }
                    template.attributes.append(.init(type: attribute.type, bytes: Array(value)))
                }
                return result
            }
        }
        guard !isOutOfBounds, !hasUnwritten || !needsAll else {
            template.wipe()
            throw PKCS11Error(.getAttributeValue, .answerOutOfBounds)
        }
        return template
    }

    /// Calls C_GetAttributeValue; the two results that mean "some of them only" count as success.
    private func getValues(
        _ object: ObjectHandle,
        _ body: ((UnsafeMutablePointer<CK_ATTRIBUTE>?, CK_ULONG) -> CK_RV) -> CK_RV
    ) throws(PKCS11Error) {
        let handle = handle
        do {
            try call(.getAttributeValue, module.functions.pointee.C_GetAttributeValue) { entry in
                body { attributes, count in
                    let start: Int64 = RingClock.now()
                    defer { registry.verifications.times.add(RingClock.now() - start) }
                    return entry(handle, object.rawValue, attributes, count)
                }
            }
        } catch  where [.attributeSensitive, .attributeTypeInvalid].contains(error.returnValue) {
            return
        }
    }
}
