public import CCryptoki
internal import ClusterModel
internal import OperationWire
internal import Synchronization

// How a client of PKCS#11 3.x finds the functions (v3.0 §5.4), and what that version adds to them. Functions for
// messages say that they aren't there.

/// Lists that are written once and live as long as the library is loaded.
// Sendable: nobody writes to the memory after `init`, which runs once before the first use.
private struct Interfaces: @unchecked Sendable {
    let all: UnsafeMutableBufferPointer<HSMCluster_Interface>

    init() {
        let list = UnsafeMutablePointer<HSMCluster_FunctionList3>.allocate(capacity: 1)
        list.initialize(to: HSMCluster_FunctionList3())
        list.pointee.common = functionList.pointer.pointee
        list.pointee.common.version = CK_VERSION(major: 3, minor: 0)
        list.pointee.common.C_GetInfo = cGetInfo3
        list.pointee.getInterfaceList = Self.erased(cGetInterfaceList as GetList)
        list.pointee.getInterface = Self.erased(cGetInterface as Get)
        list.pointee.loginUser = Self.erased(cLoginUser as LoginUser)
        list.pointee.sessionCancel = Self.erased(cSessionCancel as SessionCancel)
        withUnsafeMutableBytes(of: &list.pointee.messages) { raw in
            raw.bindMemory(to: HSMCluster_Function?.self).update(repeating: { CKR_FUNCTION_NOT_SUPPORTED })
        }
        // A name for good, as the lists.
        let name = UnsafeMutablePointer<CChar>.allocate(capacity: interfaceName.utf8.count + 1)
        for (index, byte) in interfaceName.utf8CString.enumerated() { name[index] = byte }
        all = .allocate(capacity: 2)
        _ = all.initialize(fromContentsOf: [
            HSMCluster_Interface(name: name, functionList: list, flags: 0),
            HSMCluster_Interface(name: name, functionList: functionList.pointer, flags: 0),
        ])
    }

    typealias GetList = @convention(c) (UnsafeMutablePointer<HSMCluster_Interface>?, LengthPointer) -> CK_RV
    typealias Get =
        @convention(c) (
            UnsafePointer<CChar>?, UnsafePointer<CK_VERSION>?,
            UnsafeMutablePointer<UnsafeMutablePointer<HSMCluster_Interface>?>?, CK_FLAGS
        ) -> CK_RV
    typealias LoginUser =
        @convention(c) (CK_SESSION_HANDLE, CK_USER_TYPE, BytePointer, CK_ULONG, BytePointer, CK_ULONG) ->
        CK_RV
    typealias SessionCancel = @convention(c) (CK_SESSION_HANDLE, CK_FLAGS) -> CK_RV

    /// The same function; whoever calls it does so by its own type.
    private static func erased<Function>(_ function: Function) -> HSMCluster_Function {
        unsafeBitCast(function, to: HSMCluster_Function.self)
    }
}

private let interfaceName = "PKCS 11"
private let interfaces = Interfaces()

/// C_GetInterfaceList.
@c(C_GetInterfaceList)
public func cGetInterfaceList(
    _ list: UnsafeMutablePointer<HSMCluster_Interface>?, _ count: LengthPointer
) -> CK_RV {
    guard let count else { return CKR_ARGUMENTS_BAD }
    let room = count.pointee
    count.pointee = CK_ULONG(interfaces.all.count)
    guard let list else { return CKR_OK }
    guard room >= count.pointee else { return CKR_BUFFER_TOO_SMALL }
    for (index, interface) in interfaces.all.enumerated() { list[index] = interface }
    return CKR_OK
}

/// C_GetInterface. Where nothing is asked for, the newest one.
@c(C_GetInterface)
public func cGetInterface(
    _ name: UnsafePointer<CChar>?, _ version: UnsafePointer<CK_VERSION>?,
    _ interface: UnsafeMutablePointer<UnsafeMutablePointer<HSMCluster_Interface>?>?, _ flags: CK_FLAGS
) -> CK_RV {
    guard let interface else { return CKR_ARGUMENTS_BAD }
    let found = interfaces.all.indices.first { index in
        // Every list begins with its version.
        let own = interfaces.all[index].functionList.load(as: CK_VERSION.self)
        return version.map { $0.pointee.major == own.major && $0.pointee.minor == own.minor } ?? true
    }
    // None of them goes on in a forked process, which is what a flag could ask for.
    guard let found, flags == 0, name.map({ String(cString: $0) == interfaceName }) ?? true else {
        return CKR_FUNCTION_FAILED
    }
    interface.pointee = interfaces.all.baseAddress?.advanced(by: found)
    return CKR_OK
}

/// C_GetInfo of version 3.0.
private func cGetInfo3(_ info: UnsafeMutablePointer<CK_INFO>?) -> CK_RV {
    let value = cGetInfo(info)
    if value == CKR_OK { info?.pointee.cryptokiVersion = CK_VERSION(major: 3, minor: 0) }
    return value
}

/// C_LoginUser: the user's name beside the PIN, instead of before it.
@c(C_LoginUser)
public func cLoginUser(
    _ session: CK_SESSION_HANDLE, _ userType: CK_USER_TYPE, _ pin: BytePointer, _ pinLen: CK_ULONG,
    _ name: BytePointer, _ nameLen: CK_ULONG
) -> CK_RV {
    call(session) { library, session throws(Refusal) in
        let (name, pin) = (try input(name, nameLen), try input(pin, pinLen))
        guard !name.isEmpty else { return try library.logIn(session, user: userType, pin: pin) }
        guard name.count <= OperationLimits.userNameBytes, pin.count <= OperationLimits.passwordBytes else {
            throw Refusal(CKR_PIN_INCORRECT)
        }
        var both = Array(name) + [UInt8(ascii: ":")] + Array(pin)
        defer { both.wipe() }
        let outcome: Result<Void, Refusal> = both.withUnsafeBufferPointer { both in
            do throws(Refusal) {
                return .success(try library.logIn(session, user: userType, pin: both))
            } catch { return .failure(error) }
        }
        try outcome.get()
    }
}

/// C_SessionCancel: gives up what the flags name, where it is under way.
@c(C_SessionCancel)
public func cSessionCancel(_ session: CK_SESSION_HANDLE, _ flags: CK_FLAGS) -> CK_RV {
    call(session) { library, session throws(Refusal) in
        let functions: [(Int, DataFunction)] = [
            (Int(CKF_ENCRYPT), .encrypt), (Int(CKF_DECRYPT), .decrypt), (Int(CKF_DIGEST), .digest),
            (Int(CKF_SIGN), .sign), (Int(CKF_SIGN_RECOVER), .signRecover), (Int(CKF_VERIFY), .verify),
            (Int(CKF_VERIFY_RECOVER), .verifyRecover),
        ]
        for (flag, function) in functions where flags & CK_FLAGS(flag) != 0 {
            try library.cancel(function, session)
        }
        if flags & CK_FLAGS(CKF.FIND_OBJECTS) != 0 { session.state.withLock { $0.search = nil } }
    }
}
