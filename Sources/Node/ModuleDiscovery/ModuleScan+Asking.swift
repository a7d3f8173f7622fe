import ManagementModel
import TokenHostLink

// A listing as the interfaces show it.

extension ModuleScan {
    /// Blocks until the module has been asked, at most `deadline`. What went wrong stands in `error`.
    ///
    /// - Parameters:
    ///   - executable: the program hsmtokend.
    ///   - environment: variables for the module.
    package mutating func ask(
        executable: String, environment: [String: String], deadline: Duration
    ) {
        do throws(ModuleProbeFailure) {
            let listing = try ModuleProbe.list(
                module, executable: executable, environment: environment, deadline: deadline)
            library = "\(listing.manufacturer) \(listing.library) \(listing.version)"
            slots = listing.slots.map { listed in
                var slot = Slot(id: listed.id, description: listed.slotDescription, error: listed.error)
                if let token = listed.token {
                    slot.hold(
                        label: token.label, serialNumber: token.serialNumber,
                        manufacturer: token.manufacturer, model: token.model, flags: token.flags,
                        mechanisms: token.mechanisms, profile: token.profile)
                }
                return slot
            }
            noteRedundancy()
        } catch {
            self.error = "\(error)"
        }
    }
}
