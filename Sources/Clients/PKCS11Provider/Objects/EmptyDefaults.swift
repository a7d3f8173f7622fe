internal import CCryptoki
internal import ClusterModel
internal import OperationWire

// The attributes that are empty unless they were set (PKCS#11 v2.40 §4.4 to §4.9). Clients such as OpenSSH and GnuTLS
// skip an object that lacks one. The catalog stores only what was set, and some HSMs do the same.

enum EmptyDefaults {
    private static let dates = [CKA_START_DATE, CKA_END_DATE]
    private static let ofKeys = [CKA_LABEL, CKA_ID] + dates
    fileprivate static let ofKeyPairs = ofKeys + [CKA_SUBJECT, CKA_PUBLIC_KEY_INFO]
    private static let ofCertificates = [CKA_LABEL, CKA_PUBLIC_KEY_INFO] + dates
    private static let ofPublicKeyCertificates =
        ofCertificates + [
            CKA_SUBJECT, CKA_ISSUER, CKA_URL, CKA_HASH_OF_SUBJECT_PUBLIC_KEY, CKA_HASH_OF_ISSUER_PUBLIC_KEY,
        ]

    /// - Parameter certificateType: Ignored for other classes.
    static func contains(_ type: UInt64, objectClass: UInt64, certificateType: UInt64) -> Bool {
        let types: [CK_ATTRIBUTE_TYPE] =
            switch (objectClass, certificateType) {
            case (CKO.DATA, _): [CKA_LABEL, CKA_APPLICATION, CKA_OBJECT_ID, CKA_VALUE]
            case (CKO.CERTIFICATE, UInt64(CKC_X_509)): ofPublicKeyCertificates + [CKA_ID, CKA_SERIAL_NUMBER]
            case (CKO.CERTIFICATE, UInt64(CKC_WTLS)): ofPublicKeyCertificates
            case (CKO.CERTIFICATE, UInt64(CKC_X_509_ATTR_CERT)):
                ofCertificates + [CKA_AC_ISSUER, CKA_SERIAL_NUMBER, CKA_ATTR_TYPES]
            case (CKO.CERTIFICATE, _): ofCertificates
            case (CKO.PUBLIC_KEY, _), (CKO.PRIVATE_KEY, _): ofKeyPairs
            case (CKO.SECRET_KEY, _): ofKeys
            default: [CKA_LABEL]
            }
        return types.contains { UInt64($0) == type }
    }
}

extension Library {
    /// Those of the types that are empty by default in this session object.
    func emptyDefaults(
        among types: [UInt64], of object: SessionObject, session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [UInt64] {
        guard !types.isEmpty else { return [] }
        var objectClass = object.requested { $0.number(CKA_CLASS) }
        // Only the template of a key can omit the class.
        if objectClass == nil, EmptyDefaults.ofKeyPairs.contains(where: { types.contains(UInt64($0)) }),
            case .value(let bytes)? = try attributes(of: object, [CKA.CLASS], session: session, in: view)
                .first
        {
            objectClass = [ObjectAttribute(CKA.CLASS, bytes)].number(CKA.CLASS)
        }
        guard let objectClass else { return [] }
        let certificateType = object.requested { $0.number(CKA_CERTIFICATE_TYPE) } ?? UInt64(CKC_X_509)
        return types.filter {
            EmptyDefaults.contains($0, objectClass: objectClass, certificateType: certificateType)
        }
    }
}
