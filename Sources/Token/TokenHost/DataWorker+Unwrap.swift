import ClusterModel
import OperationWire
import PKCS11
import TokenOperations

// Applies CKA_UNWRAP_TEMPLATE. A session key gets the required attributes at once. A token key is first unwrapped as an
// extractable carrier that the client cannot use, and gets them in the catalog.

extension DataWorker {
    func unwrap(_ operation: OperationWire.Operation, session: UInt64, _ client: DataClient) throws
        -> OperationReply.Body
    {
        guard !operation.truncatesWrappedKey else {
            throw DataRefusal(
                .wrappedKeyLengthRange, "the wrapped key is longer than CKA_VALUE_LEN")
        }
        guard case .unwrap(let key, let mechanism, let wrapped, let requested) = operation,
            let packed = try unwrapTemplate(of: key, client)
        else { return try make(operation, session: session, client) }
        _ = try DataTranslation.template(requested)
        let isCarrier = requested.flattened.flag(CKA.carrier)
        let given = requested.flattened.filter { $0.type != CKA.carrier }
        guard let required = try? [ObjectAttribute](packed: packed),
            let template = isCarrier ? given : given.requiring(required)
        else {
            throw DataRefusal(
                .templateInconsistent, "the template contradicts the unwrapping key's CKA_UNWRAP_TEMPLATE")
        }
        return try make(
            .unwrap(
                unwrappingKey: key, mechanism, wrapped: wrapped,
                template: template.map { WireAttribute($0.type, bytes: $0.value) }),
            session: session, client, requiring: isCarrier ? required : nil)
    }

    /// The handle of a carrier, whose length the client may read.
    func carrier(_ reference: ObjectReference, _ client: DataClient) -> ObjectHandle? {
        guard let owned = client.owned(reference), owned.requiredAttributes != nil else { return nil }
        return owned.handle
    }

    /// Answers a request for CKA_VALUE_LEN and `CKA.carrier`, with which the provider asks for the length of an
    /// unwrapped key that the token does not report. The wrapped key does not leave the token host.
    func measureLength(of reference: ObjectReference, _ client: DataClient) throws
        -> [OperationReply.AttributeResult]
    {
        let key: ObjectHandle = try carrier(reference, client) ?? ownObject(reference, client).owned.handle
        guard let length = try unlessPolicyRefuses({ try tokenOperator().lengthByWrapping(key) }) ?? nil
        else {
            // After this value, the provider asks another HSM.
            throw DataRefusal(
                .mechanismInvalid, "the HSM neither reports the key's length nor wraps the key")
        }
        return [
            .init(
                type: CKA.VALUE_LEN, value: ObjectAttribute(0, number: UInt64(length)).value,
                isSensitive: false),
            .init(type: CKA.carrier, value: [1], isSensitive: false),
        ]
    }

    private func unwrapTemplate(of key: ObjectReference, _ client: DataClient) throws -> [UInt8]? {
        switch key {
        case .clusterKey(_, let identifier):
            try rules(ofKey: identifier, for: client)?.value(CKA.UNWRAP_TEMPLATE)
        case .hostObject: try ownObject(key, client).owned.unwrapTemplate
        }
    }
}

extension OperationWire.Operation {
    /// NSS would return the beginning of the key, which is another key and reveals the original byte by byte.
    fileprivate var truncatesWrappedKey: Bool {
        guard case .unwrap(_, let mechanism, let wrapped, let template) = self,
            [CKM.AES_KEY_WRAP, CKM.AES_KEY_WRAP_PAD, CKM.AES_KEY_WRAP_KWP].contains(mechanism.type),
            let length = template.flattened.number(CKA.VALUE_LEN), length > 0
        else { return false }
        // These formats add one block of 8 bytes, and pad with less than another. PKCS #7 pads with up to a whole one.
        let overhead: Int = mechanism.type == CKM.AES_KEY_WRAP_PAD ? 16 : 15
        return Int(clamping: length) < wrapped.count - overhead
    }
}
