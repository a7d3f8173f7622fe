// Operations in pieces (PKCS#11 v2.40 §5.8 to §5.12: C_EncryptUpdate and the like). A session carries at most one
// operation of each function, so whoever runs several gives each a session of its own. A piece that fails ends the
// operation.

internal import CP11Kit

/// What can be done in pieces.
package enum MultiPartFunction: Hashable, Sendable {
    /// C_EncryptInit, C_EncryptUpdate, C_EncryptFinal.
    case encrypt
    /// C_DecryptInit, C_DecryptUpdate, C_DecryptFinal.
    case decrypt
    /// C_SignInit, C_SignUpdate, C_SignFinal.
    case sign
    /// C_VerifyInit, C_VerifyUpdate, C_VerifyFinal.
    case verify
    /// C_DigestInit, C_DigestUpdate, C_DigestFinal.
    case digest
}

extension Session {
    /// Begins an operation. A digest has no key, everything else does.
    package mutating func begin(
        _ function: MultiPartFunction, with key: ObjectHandle?, using mechanism: Mechanism
    ) throws(PKCS11Error) {
        let keys = (key.map { [$0] } ?? []) + mechanism.objects
        let memory = ParameterMemory()
        var hasBegun: Bool = false
        // The verification of the keys has to know that this session is occupied.
        let earlierKeys: [ObjectHandle]? = operationKeys.updateValue(keys, forKey: function)
        defer {
            if hasBegun { operationMemory[function] = memory } else { operationKeys[function] = earlierKeys }
            if hasBegun, registry.hidesSessionObjects {
                claimed.insert(function)
                state.claim(function.initialization)
            }
        }
        try using(keys) { () throws(PKCS11Error) in
            try callInit(function, key?.rawValue ?? 0, mechanism, memory)
            hasBegun = true
        }
        outputBounds[function] = OutputBound(mechanism)
    }

    private func callInit(
        _ function: MultiPartFunction, _ key: CK_OBJECT_HANDLE, _ mechanism: Mechanism,
        _ memory: ParameterMemory
    ) throws(PKCS11Error) {
        let handle = handle
        let list = module.functions.pointee
        switch function {
        case .digest:
            try call(.digestInit, list.C_DigestInit) { entry in
                mechanism.withCKMechanism { entry(handle, $0) }
            }
        case .encrypt:
            try call(.encryptInit, list.C_EncryptInit) { entry in
                mechanism.withCKMechanism(in: memory) { entry(handle, $0, key) }
            }
        case .decrypt:
            try call(.decryptInit, list.C_DecryptInit) { entry in
                mechanism.withCKMechanism(in: memory) { entry(handle, $0, key) }
            }
        case .sign:
            try call(.signInit, list.C_SignInit) { entry in
                mechanism.withCKMechanism(in: memory) { entry(handle, $0, key) }
            }
        case .verify:
            try call(.verifyInit, list.C_VerifyInit) { entry in
                mechanism.withCKMechanism(in: memory) { entry(handle, $0, key) }
            }
        }
    }

    /// The next piece; returns what the function gives on the way (encryption and decryption only).
    package mutating func update(
        _ function: MultiPartFunction, _ piece: [UInt8]
    ) throws(PKCS11Error) -> [UInt8] {
        let output = try using(operationKeys[function] ?? [], mayBeDestroyed: true, discard: { $0.wipe() }) {
            () throws(PKCS11Error) in try callUpdate(function, piece)
        }
        if function == .encrypt || function == .decrypt {
            outputBounds[function]?.record(input: piece.count, output: output.count)
        }
        return output
    }

    private func callUpdate(_ function: MultiPartFunction, _ piece: [UInt8]) throws(PKCS11Error) -> [UInt8] {
        let handle = handle
        var piece = piece
        let count = CK_ULONG(piece.count)
        let list = module.functions.pointee
        let bound = outputBound(function, input: piece.count)
        let limit = piece.count + Limits.heldBackBytes
        switch function {
        case .encrypt:
            return try output(
                .encryptUpdate, list.C_EncryptUpdate, offering: bound, limit: limit
            ) { entry, bytes, length in entry(handle, &piece, count, bytes, length) }
        case .decrypt:
            return try output(
                .decryptUpdate, list.C_DecryptUpdate, offering: bound, limit: limit
            ) { entry, bytes, length in entry(handle, &piece, count, bytes, length) }
        case .sign: try call(.signUpdate, list.C_SignUpdate) { $0(handle, &piece, count) }
        case .verify: try call(.verifyUpdate, list.C_VerifyUpdate) { $0(handle, &piece, count) }
        case .digest: try call(.digestUpdate, list.C_DigestUpdate) { $0(handle, &piece, count) }
        }
        return []
    }

    /// The value of a secret key as the next piece of a digest (C_DigestKey).
    package mutating func updateDigest(withKey key: ObjectHandle) throws(PKCS11Error) {
        let handle = handle
        try using([key]) { () throws(PKCS11Error) in
            try call(.digestKey, module.functions.pointee.C_DigestKey) { $0(handle, key.rawValue) }
        }
    }

    /// The end: the rest of the output, the signature or the digest. For verify, `signature` is checked; a wrong one
    /// throws CKR_SIGNATURE_INVALID or CKR_SIGNATURE_LEN_RANGE.
    package mutating func finish(
        _ function: MultiPartFunction, signature: [UInt8] = []
    ) throws(PKCS11Error) -> [UInt8] {
        let keys = operationKeys.removeValue(forKey: function) ?? []
        var rest = try using(keys, mayBeDestroyed: true, discard: { $0.wipe() }) { () throws(PKCS11Error) in
            try callFinal(function, signature)
        }
        if claimed.remove(function) != nil { state.release(function.initialization) }
        let memory: ParameterMemory? = operationMemory.removeValue(forKey: function)
        if function == .encrypt { try memory?.collectOutputs(after: .encryptFinal) }
        if function == .decrypt { try outputBounds[function]?.checkPadding(of: &rest, .decryptFinal) }
        return rest
    }

    func callFinal(_ function: MultiPartFunction, _ signature: [UInt8]) throws(PKCS11Error) -> [UInt8] {
        let handle = handle
        let list = module.functions.pointee
        let bound = outputBound(function, input: 0)
        let limit = Limits.outputBytes
        switch function {
        case .encrypt:
            return try output(
                .encryptFinal, list.C_EncryptFinal, offering: bound, limit: Limits.heldBackBytes
            ) { entry, bytes, length in entry(handle, bytes, length) }
        case .decrypt:
            return try output(
                .decryptFinal, list.C_DecryptFinal, offering: bound, limit: Limits.heldBackBytes,
                mayFill: outputBounds[function]?.checksPadding == true
            ) { entry, bytes, length in entry(handle, bytes, length) }
        case .sign:
            return try output(
                .signFinal, list.C_SignFinal, offering: bound, limit: limit
            ) { entry, bytes, length in entry(handle, bytes, length) }
        case .digest:
            return try output(
                .digestFinal, list.C_DigestFinal, offering: bound, limit: limit
            ) { entry, bytes, length in entry(handle, bytes, length) }
        case .verify:
            var signature = signature
            let count = CK_ULONG(signature.count)
            try call(.verifyFinal, list.C_VerifyFinal) { $0(handle, &signature, count) }
            return []
        }
    }

    private func outputBound(_ function: MultiPartFunction, input count: Int) -> Int {
        outputBounds[function]?.bytes(forInput: count) ?? count + Limits.offeredBytes
    }
}
