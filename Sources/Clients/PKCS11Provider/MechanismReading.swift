internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// From CK_MECHANISM to a value without pointers. The parameter's layout follows from the mechanism's number (the
// mechanism chapters of PKCS#11 v2.40 current mechanisms; v3.0 for SP 800-108); a structure that is not known here is
// refused, because a pointer in it would mean nothing in another process.

/// Standard mechanisms that want a structure which is none of these: nobody could use them, so they are not listed.
/// The block of TLS 1.2 mechanisms ends at 0x03E7, which has no name.
private let unreadable: [ClosedRange<UInt64>] = [
    CKM.X9_42_DH_DERIVE...CKM.X9_42_MQV_DERIVE, CKM.SSL3_MASTER_KEY_DERIVE...CKM.SSL3_MASTER_KEY_DERIVE_DH,
    CKM.TLS_MASTER_KEY_DERIVE...CKM.TLS_PRF, CKM.PBE_MD2_DES_CBC...CKM.PBE_SHA1_RC2_40_CBC,
    CKM.SP800_108_FEEDBACK_KDF...CKM.SP800_108_DOUBLE_PIPELINE_KDF, CKM.PKCS5_PBKD2...0x03E7,
    CKM.KEY_WRAP_SET_OAEP...CKM.KEY_WRAP_SET_OAEP,
    CKM.CMS_SIG...CKM.KIP_MAC, CKM.KEA_KEY_DERIVE...CKM.KEA_KEY_DERIVE,
    CKM.ECMQV_DERIVE...CKM.ECDH_AES_KEY_WRAP, CKM.GOSTR3410_KEY_WRAP...CKM.GOSTR3410_DERIVE,
    CKM.CHACHA20...CKM.CHACHA20, CKM.RSA_PKCS_TPM_1_1...CKM.RSA_PKCS_OAEP_TPM_1_1,
    CKM.SALSA20...CKM.HKDF_KEY_GEN,
]

extension DirectoryView {
    /// The mechanisms that can be used now, or all of them while no HSM is in service.
    var usableMechanisms: [MechanismDescription] {
        directory.allMechanisms.filter { mechanism in
            !unreadable.contains { $0.contains(mechanism.type) }
                && (usable.isEmpty || !endpoints(with: mechanism.type).intersection(usable).isEmpty)
        }
    }
}

extension Library {
    /// Reads a mechanism.
    func mechanism(
        _ pointer: UnsafePointer<CK_MECHANISM>?, in view: DirectoryView
    ) throws(Refusal) -> FlatMechanism {
        guard let pointer else { throw .arguments }
        let raw = pointer.pointee
        let length = Int(clamping: raw.ulParameterLen)
        guard view.mechanism(UInt64(raw.mechanism)) != nil else { throw Refusal(CKR_MECHANISM_INVALID) }
        let type = UInt64(raw.mechanism)
        guard length > 0 else {
            guard WireMechanism(type).hasExpectedLayout else { throw .parameter }
            return FlatMechanism(mechanism: WireMechanism(type))
        }
        guard let start = raw.pParameter, length <= OperationLimits.parameterBytes,
            let layout = ParameterLayout(type)
        else { throw .parameter }
        let memory = UnsafeRawBufferPointer(start: start, count: length)
        if case .object = layout {
            let handle = try Structure(memory, "n").number(0)
            return FlatMechanism(
                mechanism: WireMechanism(type), key: try source(CK_OBJECT_HANDLE(clamping: handle), in: view))
        }
        let mechanism = WireMechanism(type, try parameter(layout, memory))
        // A token host of an earlier version would pass a parameter of any length to its module.
        guard mechanism.hasExpectedLayout else { throw .parameter }
        return FlatMechanism(mechanism: mechanism)
    }
}

/// A C structure, by its fields: `n` for a CK_ULONG, `p` for a pointer. They follow one another without a gap, on Linux
/// since all have eight bytes, on Windows since Cryptoki packs them (v2.40 §2.1).
private struct Structure {
    private let memory: UnsafeRawBufferPointer
    private let fields: StaticString

    /// - Throws: When the fields have another length together.
    init(_ memory: UnsafeRawBufferPointer, _ fields: StaticString) throws(Refusal) {
        self.memory = memory
        self.fields = fields
        guard memory.count == Self.length(fields, fields.utf8CodeUnitCount) else { throw .parameter }
    }

    static func length(_ fields: StaticString, _ count: Int) -> Int {
        var length = 0
        for index in 0..<count {
            length += fields.utf8Start[index] == UInt8(ascii: "n") ? MemoryLayout<CK_ULONG>.size : 8
        }
        return length
    }

    func number(_ field: Int) -> UInt64 {
        let offset = Self.length(fields, field)
        return UInt64(memory.loadUnaligned(fromByteOffset: offset, as: CK_ULONG.self))
    }

    func pointer(_ field: Int) throws(Refusal) -> UnsafeRawPointer {
        let offset = Self.length(fields, field)
        let address = memory.loadUnaligned(fromByteOffset: offset, as: UInt.self)
        guard let pointer = UnsafeRawPointer(bitPattern: address) else { throw .parameter }
        return pointer
    }

    /// The bytes behind a pointer; their number is in another field.
    func bytes(_ field: Int, count: Int) throws(Refusal) -> [UInt8] {
        let count = number(count)
        guard count <= UInt64(OperationLimits.parameterBytes) else { throw .parameter }
        guard count > 0 else { return [] }
        return Array(UnsafeRawBufferPointer(start: try pointer(field), count: Int(count)))
    }

    func oaep() throws(Refusal) -> WireMechanism.OAEP {
        WireMechanism.OAEP(hash: number(0), maskGeneration: number(1), source: try bytes(3, count: 4))
    }
}

private func parameter(
    _ layout: ParameterLayout, _ memory: UnsafeRawBufferPointer
) throws(Refusal) -> WireMechanism.Parameter {
    switch layout {
    case .plain: return .bytes(Array(memory))
    case .gmac:
        return memory.count == ParameterLayout.gmacIVBytes
            ? .bytes(Array(memory)) : try parameter(.gcm, memory)
    case .structure(let structure): return .bytes(try flattened(memory, as: structure))
    case .oaep: return .oaep(try Structure(memory, "nnnpn").oaep())
    case .gcm where memory.count == Structure.length("pnpnn", 5):
        // The structure of the first v2.40 headers, without the vector's length in bits.
        let gcm = try Structure(memory, "pnpnn")
        return .gcm(
            iv: try gcm.bytes(0, count: 1), ivBits: gcm.number(1) &* 8,
            additionalData: try gcm.bytes(2, count: 3), tagBits: gcm.number(4))
    case .gcm:
        let gcm = try Structure(memory, "pnnpnn")
        return .gcm(
            iv: try gcm.bytes(0, count: 1), ivBits: gcm.number(2),
            additionalData: try gcm.bytes(3, count: 4), tagBits: gcm.number(5))
    case .ccm:
        let ccm = try Structure(memory, "npnpnn")
        return .ccm(
            dataBytes: ccm.number(0), nonce: try ccm.bytes(1, count: 2),
            additionalData: try ccm.bytes(3, count: 4), macBytes: ccm.number(5))
    case .stringData: return .stringData(try Structure(memory, "pn").bytes(0, count: 1))
    case .cbcData(let ivBytes):
        // The vector lies in the structure itself.
        guard memory.count > ivBytes else { throw .parameter }
        let data = try Structure(.init(rebasing: memory[ivBytes...]), "pn")
        return .cbcEncryptData(iv: Array(memory[..<ivBytes]), data: try data.bytes(0, count: 1))
    case .ecdh:
        let ecdh = try Structure(memory, "nnpnp")
        return .ecdh1(
            derivation: ecdh.number(0), sharedData: try ecdh.bytes(2, count: 1),
            publicData: try ecdh.bytes(4, count: 3))
    case .rsaAESKeyWrap:
        let wrap = try Structure(memory, "np")
        let inner = UnsafeRawBufferPointer(start: try wrap.pointer(1), count: Structure.length("nnnpn", 5))
        return .rsaAESKeyWrap(aesKeyBits: wrap.number(0), try Structure(inner, "nnnpn").oaep())
    case .counterKDF: return try counterKDF(try Structure(memory, "nnpnp"))
    case .object: throw .parameter
    }
}

/// The transmitted form of a structure; see `ParameterStructure`.
func flattened(
    _ memory: UnsafeRawBufferPointer, as structure: ParameterStructure
) throws(Refusal) -> [UInt8] {
    var rest = memory[...]
    func next(_ count: Int) throws(Refusal) -> UnsafeRawBufferPointer {
        guard count <= rest.count else { throw .parameter }
        defer { rest = rest.dropFirst(count) }
        return UnsafeRawBufferPointer(rebasing: rest.prefix(count))
    }
    let word = MemoryLayout<CK_ULONG>.size
    var scalars: [UInt8] = []
    var start: UnsafeRawPointer?
    var length: CK_ULONG = 0
    for field in structure.fields {
        switch field {
        // Only Windows packs a flag without padding.
        case .flag: scalars += boolByte(try next(hasWideNumbers ? word : 1)[0] != 0)
        case .number: scalars += wideNumbers(try next(word))
        case .inline(let count): scalars += try next(count)
        case .pointer: start = UnsafeRawPointer(bitPattern: try next(8).loadUnaligned(as: UInt.self))
        case .length: length = try next(word).loadUnaligned(as: CK_ULONG.self)
        }
    }
    guard rest.isEmpty, length <= OperationLimits.parameterBytes, start != nil || length == 0 else {
        throw .parameter
    }
    return scalars + UnsafeRawBufferPointer(start: start, count: Int(length))
}

private func counterKDF(_ memory: Structure) throws(Refusal) -> WireMechanism.Parameter {
    let count = memory.number(1)
    // Additional derived keys would be objects of their own.
    guard memory.number(3) == 0, count <= UInt64(OperationLimits.parameterParts) else { throw .parameter }
    var parts: [WireMechanism.DerivationPart] = []
    guard count > 0 else { return .counterKDF(prf: memory.number(0), parts: []) }
    let (list, size) = (try memory.pointer(2), Structure.length("npn", 3))
    for index in 0..<Int(count) {
        let entry = try Structure(UnsafeRawBufferPointer(start: list + index * size, count: size), "npn")
        let type = entry.number(0)
        parts.append(
            WireMechanism.DerivationPart(type: type, value: wideFormat(type, try entry.bytes(1, count: 2))))
    }
    return .counterKDF(prf: memory.number(0), parts: parts)
}

/// The formats of counters and lengths (v3.0 §2.42.2) hold a CK_BBOOL between numbers, with a gap after it unless they
/// are packed.
private func wideFormat(_ type: UInt64, _ bytes: [UInt8]) -> [UInt8] {
    let size = MemoryLayout<CK_ULONG>.size
    let flag = type == 3 ? size : 0
    guard !hasWideNumbers, (1...3).contains(type), bytes.count == flag + 1 + size else { return bytes }
    return bytes.withUnsafeBytes { bytes in
        wideNumbers(.init(rebasing: bytes[..<flag])) + [bytes[flag]] + [UInt8](repeating: 0, count: 7)
            + wideNumbers(.init(rebasing: bytes[(flag + 1)...]))
    }
}
