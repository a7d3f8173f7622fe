import ClusterModel
import Glibc
import PKCS11
import TokenHostLink
import TokenOperations
import WireFormat

// The child that lists the slots of a module: it loads the module, asks what can be asked without a login, writes the
// answer and is gone. Whatever the module prints goes elsewhere.

/// Lists the slots of one module on standard output.
package enum SlotLister {
    /// Loads `module`, writes one CBOR item and returns an exit status. Call it once, and end the process after it with
    /// _exit: the module may have left threads behind.
    package static func run(_ module: String, isBrief: Bool) -> Int32 {
        let output = dup(STDOUT_FILENO)
        guard output >= 0, dup2(STDERR_FILENO, STDOUT_FILENO) >= 0 else { return 1 }
        guard let bytes = try? CBOREncoder.encode(answer(module, isBrief: isBrief)) else { return 1 }
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { write(output, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return 1 }
            rest = rest.dropFirst(count)
        }
        return 0
    }

    private static func answer(_ path: String, isBrief: Bool) -> ModuleProbeAnswer {
        if let objection = ModuleFile.objection(to: path) { return .failure(objection) }
        let module: Module
        do {
            module = try Module(path: path)
        } catch {
            return .failure("\(error)")
        }
        do {
            let info = try module.info()
            let slots = try module.slots(withToken: false).prefix(ModuleProbe.slots)
            return .listing(
                ModuleListing(
                    library: info.libraryDescription, manufacturer: info.manufacturer,
                    version: info.libraryVersion, slots: slots.map { describe($0, isBrief: isBrief) }))
        } catch {
            return .failure("the module loads, but does not list its slots: \(error)")
        }
    }

    private static func describe(_ slot: Slot, isBrief: Bool) -> SlotListing {
        var listing = SlotListing(id: UInt64(slot.id), slotDescription: "")
        do {
            let info = try slot.info()
            listing.slotDescription = info.slotDescription
            guard info.isTokenPresent else { return listing }
            let token = try slot.token.info()
            let mechanisms = isBrief ? [] : (try? slot.token.mechanisms()) ?? []
            listing.token = TokenListing(
                label: token.label, serialNumber: token.serialNumber, manufacturer: token.manufacturer,
                model: token.model, flags: words(token.flags),
                mechanisms: mechanisms.map { UInt64($0.rawValue) }.sorted(),
                profile: EndpointProfile(listed: slot.token.describe(mechanisms)))
        } catch {
            listing.error = "\(error)"
        }
        return listing
    }

    private static func words(_ flags: TokenFlags) -> [String] {
        let names: [(TokenFlags, String)] = [
            (.isInitialized, "initialized"), (.requiresLogin, "login required"),
            (.isUserPINInitialized, "user PIN set"), (.hasRandomGenerator, "random numbers"),
            (.isWriteProtected, "write protected"),
            (.hasProtectedAuthenticationPath, "PIN entered on the device"),
            (.isUserPINCountLow, "a wrong PIN was entered"), (.isUserPINFinalTry, "last PIN try"),
            (.isUserPINLocked, "user PIN locked"), (.isUserPINToBeChanged, "user PIN to be changed"),
        ]
        return names.filter { flags.contains($0.0) }.map(\.1)
    }
}
