import CCryptoki
import ClusterModel
import OperationWire

@testable import PKCS11Provider

// The PKCS#11 functions that the scenarios call. Each calls what the exported function does, but on a `Library` of its
// own, so that many simulations can run in one process. This is the only file that uses the provider's internals.

/// A return value other than CKR_OK.
struct FunctionError: Error {
    let code: UInt64
}

struct ProviderSession {
    static let pieceBytes = ProviderLimits.pieceBytes

    private let library: Library
    private let monitor: CallMonitor
    private let handle: UInt64

    /// Initializes a provider and opens its first session.
    init(
        _ transport: ModelTransport, _ catalog: ModelCatalog, _ clock: VirtualClock, _ monitor: CallMonitor,
        planted: Planted, random: @escaping @Sendable () -> UInt64
    ) {
        var environment = Environment(
            transport: transport, directorySource: catalog, clock: clock, random: random, planted: planted)
        environment.logDisagreement = { _ in }
        let library = Library(
            environment: environment, settings: LibrarySettings(), slot: Partition.defaultSlot,
            slots: SlotTable { [environment] _ in environment }, isRoot: true)
        self.init(library, monitor)
    }

    private init(_ library: Library, _ monitor: CallMonitor) {
        (self.library, self.monitor) = (library, monitor)
        // After a failure, every call reports the invalid handle.
        handle = (try? library.openSession(readWrite: true)) ?? 0
    }

    func openAnother() -> ProviderSession { ProviderSession(library, monitor) }

    func close() throws(FunctionError) {
        try call("C_CloseSession") { _ in try library.closeSession(handle) }
    }

    func logIn(password: [UInt8] = ModelTokenHost.password) throws(FunctionError) {
        try call("C_Login", Array("user:".utf8) + password) { try library.logIn($0, user: CKU_USER, pin: $1) }
    }

    func logOut() throws(FunctionError) { try call("C_Logout") { _ in try library.logOut() } }

    func generateRandom() throws(FunctionError) {
        var bytes: [UInt8] = [0]
        try call("C_GenerateRandom") { session in
            try bytes.withUnsafeMutableBufferPointer { try library.generateRandom(session, into: $0) }
        }
    }

    /// Runs `body` as if other streams used all the memory for kept input.
    func withoutReplayBudget(_ body: () throws(FunctionError) -> Bool) throws(FunctionError) -> Bool {
        guard library.replayBudget.reserve(ProviderLimits.totalReplayBytes) else {
            monitor.fail("the input of an earlier stream is still kept")
            return false
        }
        defer { library.replayBudget.release(ProviderLimits.totalReplayBytes) }
        return try body()
    }

    // MARK: Operations

    func begin(_ function: DataFunction, _ type: UInt64, key: UInt64?) throws(FunctionError) {
        var mechanism = Self.mechanism(type)
        try call(function.name + "Init") {
            try library.begin(function, $0, &mechanism, key: key.map { UInt($0) })
        }
    }

    func whole(_ function: DataFunction, _ input: [UInt8]) throws(FunctionError) -> [UInt8] {
        try output(function.name, input) { try library.whole(function, $0, $1, into: $2, length: $3) }
    }

    func update(_ function: DataFunction, _ piece: [UInt8]) throws(FunctionError) {
        try call(function.name + "Update", piece) { try library.update(function, $0, $1) }
    }

    func encryptUpdate(_ piece: [UInt8]) throws(FunctionError) -> [UInt8] {
        try output("C_EncryptUpdate", piece) { try library.transform(.encrypt, $0, $1, into: $2, length: $3) }
    }

    func digestKey(_ key: UInt64) throws(FunctionError) {
        try call("C_DigestKey") { try library.digestKey($0, UInt(key)) }
    }

    func final(_ function: DataFunction) throws(FunctionError) -> [UInt8] {
        try output(function.name + "Final", []) { try library.final(function, $0, into: $2, length: $3) }
    }

    func verify(_ input: [UInt8], signature: [UInt8]) throws(FunctionError) {
        try call("C_Verify", input) { session, input in
            try signature.withUnsafeBufferPointer { try library.verify(session, input, signature: $0) }
        }
    }

    func verifyFinal(signature: [UInt8]) throws(FunctionError) {
        try call("C_VerifyFinal", signature) { try library.verifyFinal($0, signature: $1) }
    }

    // MARK: Objects

    func deriveKey(from base: UInt64, _ data: [UInt8], _ template: [WireAttribute]) throws(FunctionError)
        -> UInt64
    {
        try object("C_DeriveKey", data) { session, data, result in
            // CK_KEY_DERIVATION_STRING_DATA.
            var parameter = [UInt(bitPattern: data.baseAddress), UInt(data.count)]
            try parameter.withUnsafeMutableBytes {
                var mechanism = Self.mechanism(CKM.AES_ECB_ENCRYPT_DATA, $0)
                try library.deriveKey(session, &mechanism, base: UInt(base), template, into: result)
            }
        }
    }

    func unwrapKey(_ wrapped: [UInt8], with key: UInt64, _ template: [WireAttribute]) throws(FunctionError)
        -> UInt64
    {
        var mechanism = Self.mechanism(CKM.AES_KEY_WRAP)
        return try object("C_UnwrapKey", wrapped) {
            try library.unwrapKey($0, &mechanism, unwrappingKey: UInt(key), $1, template, into: $2)
        }
    }

    func generateKey(_ template: [WireAttribute]) throws(FunctionError) -> UInt64 {
        var mechanism = Self.mechanism(CKM.AES_KEY_GEN)
        return try object("C_GenerateKey") { try library.generateKey($0, &mechanism, template, into: $2) }
    }

    func createObject(_ template: [WireAttribute]) throws(FunctionError) -> UInt64 {
        try object("C_CreateObject") { try library.createObject($0, template, into: $2) }
    }

    func copyObject(_ original: UInt64) throws(FunctionError) -> UInt64 {
        try object("C_CopyObject") { try library.copyObject($0, UInt(original), [], into: $2) }
    }

    func destroyObject(_ object: UInt64) throws(FunctionError) {
        try call("C_DestroyObject") { try library.destroyObject($0, UInt(object)) }
    }

    /// Returns 0 if no object matches.
    func findObject(_ template: [WireAttribute]) throws(FunctionError) -> UInt64 {
        try object("C_FindObjectsInit") { session, _, result in
            var count: CK_ULONG = 0
            try library.findObjectsInit(session, template: template)
            try library.findObjects(session, into: result, limit: 1, count: &count)
            try library.findObjectsFinal(session)
        }
    }

    // MARK: Calling conventions

    private typealias Input = UnsafeBufferPointer<UInt8>
    private typealias NumberPointer = UnsafeMutablePointer<CK_ULONG>

    private static func mechanism(_ type: UInt64, _ parameter: UnsafeMutableRawBufferPointer? = nil)
        -> CK_MECHANISM
    {
        CK_MECHANISM(
            mechanism: UInt(type), pParameter: parameter?.baseAddress,
            ulParameterLen: UInt(parameter?.count ?? 0))
    }

    private func call(_ name: String, _ body: (Session) throws -> Void) throws(FunctionError) {
        monitor.beginCall(name)
        do {
            try body(library.session(UInt(handle)))
        } catch {
            let code = UInt64((error as? Refusal)?.code ?? CKR_GENERAL_ERROR)
            monitor.note("\(name) returns \(returnValueName(code)): \(error)")
            throw FunctionError(code: code)
        }
    }

    private func call(_ name: String, _ input: [UInt8], _ body: (Session, Input) throws -> Void)
        throws(FunctionError)
    {
        try call(name) { session in try input.withUnsafeBufferPointer { try body(session, $0) } }
    }

    private func object(
        _ name: String, _ input: [UInt8] = [], _ body: (Session, Input, NumberPointer) throws -> Void
    )
        throws(FunctionError) -> UInt64
    {
        var result: CK_OBJECT_HANDLE = 0
        try call(name, input) { try body($0, $1, &result) }
        return UInt64(result)
    }

    private func output(
        _ name: String, _ input: [UInt8],
        _ body: (Session, Input, UnsafeMutablePointer<UInt8>, NumberPointer) throws -> Void
    ) throws(FunctionError) -> [UInt8] {
        var buffer = [UInt8](repeating: 0, count: 256)
        var length = CK_ULONG(buffer.count)
        try call(name, input) { try body($0, $1, &buffer, &length) }
        return Array(buffer.prefix(Int(length)))
    }
}

extension DataFunction {
    fileprivate var name: String {
        switch self {
        case .sign: "C_Sign"
        case .verify: "C_Verify"
        case .signRecover: "C_SignRecover"
        case .verifyRecover: "C_VerifyRecover"
        case .encrypt: "C_Encrypt"
        case .decrypt: "C_Decrypt"
        case .digest: "C_Digest"
        }
    }
}
