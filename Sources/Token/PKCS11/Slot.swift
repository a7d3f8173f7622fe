// A slot is where a token may be (PKCS#11 v2.40 §5.5). Slot numbers are the module's own and may change from one
// start to the next; a token is therefore found by what it says of itself, see `TokenSelector`.

internal import CP11Kit

/// A slot of a module. Cheap to copy; usable from any thread.
package struct Slot: Sendable {
    /// The module it belongs to.
    package let module: Module
    /// The module's number for it (CK_SLOT_ID).
    package let id: UInt

    /// The token in it, present or not.
    package var token: Token { Token(module: module, slotID: id) }

    /// What the module says of the slot (C_GetSlotInfo).
    package func info() throws(PKCS11Error) -> SlotInfo {
        SlotInfo(try rawInfo())
    }

    func rawInfo() throws(PKCS11Error) -> CK_SLOT_INFO {
        var info = CK_SLOT_INFO()
        try module.call(.getSlotInfo, module.functions.pointee.C_GetSlotInfo) { $0(id, &info) }
        return info
    }
}

/// What a module says of a slot (CK_SLOT_INFO).
package struct SlotInfo: Hashable, Sendable {
    package var slotDescription: String
    /// Who made the slot.
    package var manufacturer: String
    /// True when a token is there.
    package var isTokenPresent: Bool
    package var hardwareMajor: Int
    package var hardwareMinor: Int

    init(_ info: CK_SLOT_INFO) {
        slotDescription = paddedText(of: info.slotDescription)
        manufacturer = paddedText(of: info.manufacturerID)
        isTokenPresent = info.flags & CKF_TOKEN_PRESENT != 0
        (hardwareMajor, hardwareMinor) = (Int(info.hardwareVersion.major), Int(info.hardwareVersion.minor))
    }
}

extension Module {
    /// The slots, all of them or only those with a token, in the module's order (C_GetSlotList).
    package func slots(withToken: Bool) throws(PKCS11Error) -> [Slot] {
        let list = functions.pointee.C_GetSlotList
        let ids: [CK_SLOT_ID] = try numbers(.getSlotList, list, limit: Limits.slots) { entry, values, count in
            entry(withToken ? 1 : 0, values, count)
        }
        return ids.map { Slot(module: self, id: $0) }
    }
}
