// Objects given from outside (PKCS#11 v2.40 §5.7, C_CreateObject, C_CopyObject, C_DestroyObject): for the cluster
// these are public keys. Secret keys are never created from bytes outside tests.

internal import CP11Kit

extension Session {
    /// A new object with exactly these attributes.
    package mutating func createObject(_ template: Template) throws(PKCS11Error) -> ObjectHandle {
        let handle = handle
        return try creating(template, by: .createObject) { template, object throws(PKCS11Error) in
            try call(
                .createObject, module.functions.pointee.C_CreateObject, isListing: mayStore(template)
            ) { entry in
                template.withCKAttributes { entry(handle, $0, $1, &object) }
            }
        }
    }

    /// A copy of `object` on the same token, with the attributes in `changes` replaced.
    package mutating func copyObject(
        _ object: ObjectHandle, changing changes: Template = Template()
    ) throws(PKCS11Error) -> ObjectHandle {
        let handle = handle
        return try creating(changes, by: .copyObject, from: [object]) { changes, copy throws(PKCS11Error) in
            try call(.copyObject, module.functions.pointee.C_CopyObject, isListing: true) { entry in
                changes.withCKAttributes { entry(handle, object.rawValue, $0, $1, &copy) }
            }
        }
    }

    /// Destroys an object for good.
    package mutating func destroyObject(_ object: ObjectHandle) throws(PKCS11Error) {
        do {
            try destroy(object)
        } catch {
            // NetHSM destroys a public key together with its private key. Anything else is now a leftover.
            guard error.isInvalidHandle, object.record?.mayBeStored == true else { throw error }
        }
    }

    func destroy(_ object: ObjectHandle) throws(PKCS11Error) {
        if let owner = borrowed(for: object) { return try owner.destroy(object) }
        let handle = handle
        try verifyBeforeChange(object)
        // Before the call, because the module can reuse the handle before the call returns.
        object.record?.markAbsent()
        defer { registry.noteChange(of: object) }
        do {
            try call(.destroyObject, module.functions.pointee.C_DestroyObject, isListing: true) {
                $0(handle, object.rawValue)
            }
        } catch {
            // A stored session object stays absent, so that it is destroyed as a leftover.
            if !error.isInvalidHandle, object.record?.mayBeStored == false { object.record?.markPresent() }
            throw error
        }
        if let record = object.record { record.owner?.noteDestroyed(record) }
        registry.temporaries.noteDestroyed(object)
        journal?.forget(object)
    }
}
