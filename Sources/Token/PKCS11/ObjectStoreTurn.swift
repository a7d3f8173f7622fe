// SoftHSM up to 2.6.1 keeps its objects in files, and C_FindObjectsInit reads their folder anew without a lock around
// its own lists (SoftHSMv2 issues 573 and 688). A search in one thread while another makes a token object takes the
// half-made file for an object of some other process; the call that makes it then fails with CKR_GENERAL_ERROR and
// leaves an object without label and CKA_ID behind, or the process crashes. opencryptoki 3.8 crashes if one thread
// searches while another destroys an object. In NSS, two threads that write to the database can deadlock. So the calls
// that touch the lists take turns, for these three only: with a network HSM, a call that hangs would block all others.

internal import CP11Kit
import Synchronization

/// Lets the calls that read or change a module's list of objects take turns, where the module needs that.
struct ObjectStoreTurn: Sendable {
    // For the whole process: one library may be loaded as several `Module`s, and keeps one list.
    private static let turn = Mutex(())

    private let isNeeded: Bool
    /// C_CloseSession takes its turn too, because it destroys the session's objects.
    let includesClosing: Bool
    /// C_SetAttributeValue takes its turn too, because it writes to the database.
    let includesChanges: Bool

    /// Asks the module who made it.
    init(_ functions: UnsafeMutablePointer<CK_FUNCTION_LIST>) {
        var info = CK_INFO()
        let isKnown = functions.pointee.C_GetInfo?(&info) == CK_RV(CKR_OK)
        let module = ModuleInfo(info)
        let isOpencryptoki =
            module.manufacturer == "IBM" && module.libraryDescription == "Meta PKCS11 LIBRARY"
        let isNSS: Bool = module.manufacturer == "Mozilla Foundation"
        isNeeded = isKnown && (module.manufacturer == "SoftHSM" || isOpencryptoki || isNSS)
        includesClosing = isKnown && isOpencryptoki
        includesChanges = isKnown && isNSS
    }

    /// Makes a call, alone where needed.
    func take(_ call: () -> CK_RV) -> CK_RV {
        guard isNeeded else { return call() }
        return Self.turn.withLock { _ in call() }
    }
}
