// Changing attributes (PKCS#11 v2.40 §5.7, C_SetAttributeValue). Most are fixed when the object is made; CKA_SENSITIVE
// may only become true and CKA_EXTRACTABLE only false.

internal import CP11Kit
import Synchronization

extension Session {
    /// Sets the attributes in `template` on `object`; all or none of them.
    package mutating func setAttributes(
        _ template: Template, of object: ObjectHandle
    ) throws(PKCS11Error) {
        let handle = handle
        try verifyBeforeChange(object)
        defer { registry.noteChange(of: object) }
        if template[.id] != nil { object.record?.mayLinger.store(false, ordering: .relaxed) }
        let alias: TemporaryAlias? = object.record?.alias
        let changes: Template = alias?.translating(template) ?? template
        if alias?.name != nil, changes.types.isEmpty {
            guard try attribute(.modifiable, of: object) != false else {
                throw PKCS11Error(.setAttributeValue, .actionProhibited)
            }
        } else {
            try call(
                .setAttributeValue, module.functions.pointee.C_SetAttributeValue,
                isListing: module.objectStore.includesChanges
            ) { entry in
                changes.withCKAttributes { entry(handle, object.rawValue, $0, $1) }
            }
        }
        alias?.update(from: template)
    }
}
