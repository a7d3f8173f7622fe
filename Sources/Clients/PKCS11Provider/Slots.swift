internal import CCryptoki
internal import ClusterModel
internal import OperationWire
internal import Synchronization

// Each slot has its own `Library`, with its own login, objects and connections, so token hosts see it as a separate
// client. The default slot's library exists from C_Initialize on; the others are created with their first session.

/// Connects to the cluster, given a directory to start with.
typealias NetworkFactory = @Sendable (Directory?) throws(Refusal) -> any HostNetwork

/// What the libraries of one process share. Handles are unique across slots.
final class SlotTable: Sendable {
    let nextSession = Atomic<UInt64>(1)
    let nextObject = Atomic<UInt64>(1)
    /// See ObjectHandles.swift.
    let narrowHandles = Mutex(NarrowHandles())
    /// The library of each session outside the default slot.
    let owners = HandleTable<Library>(limit: .max)
    /// The libraries of the other slots. C_Finalize removes them.
    let libraries = Mutex<[SlotNumber: Library]>([:])
    let makeNetwork: NetworkFactory

    init(makeNetwork: @escaping NetworkFactory) { self.makeNetwork = makeNetwork }
}

// These are called on the default slot's library.
extension Library {
    func library(ofSession handle: CK_SESSION_HANDLE) -> Library {
        slots.owners.count == 0 ? self : slots.owners[UInt64(handle)] ?? self
    }

    /// Nil if no session was ever opened in the slot.
    func existingLibrary(of id: CK_SLOT_ID) -> Library? {
        id == ProviderLimits.slot ? self : slots.libraries.withLock { $0[SlotNumber(clamping: id)] }
    }

    func library(ofSlot id: CK_SLOT_ID) throws(Refusal) -> Library {
        if let known = existingLibrary(of: id) { return known }
        let made = Library(
            network: try slots.makeNetwork(network.directory()), settings: settings,
            slot: SlotNumber(clamping: id), slots: slots)
        let library = slots.libraries.withLock { libraries in
            let first = libraries[made.slot] ?? made
            libraries[made.slot] = first
            return first
        }
        if library !== made { made.network.close() }
        return library
    }

    /// The directory that describes the slot's token. Nil if the token is absent, which includes that no node can say
    /// whether the partition exists: applications wait for an absent token, but give up on an invalid slot.
    @discardableResult func checkSlot(_ id: CK_SLOT_ID) throws(Refusal) -> DirectoryView? {
        guard id >= ProviderLimits.slot, id <= CK_SLOT_ID(PartitionLimits.lastSlot) else {
            throw Refusal(CKR_SLOT_ID_INVALID)
        }
        func hasSlot(_ view: DirectoryView) -> Bool {
            id == ProviderLimits.slot || view.directory.slot(SlotNumber(clamping: id)) != nil
        }
        guard let known = directories.view() else { return nil }
        if hasSlot(known) { return known }
        // The partition may be newer than this process's directory.
        let isCurrent = network.synchronize(
            until: network.now() + .milliseconds(Int64(known.directory.deadlineMilliseconds)))
        if let view = directories.view(), hasSlot(view) { return view }
        guard isCurrent else { return nil }
        throw Refusal(CKR_SLOT_ID_INVALID)
    }

    func tokenView(_ id: CK_SLOT_ID) throws(Refusal) -> DirectoryView {
        guard let view = try checkSlot(id) else { throw Refusal(CKR_TOKEN_NOT_PRESENT) }
        return view
    }

    func slotIDs(tokenPresent: Bool) -> [CK_SLOT_ID] {
        guard let view = directories.view() else { return tokenPresent ? [] : [ProviderLimits.slot] }
        return [ProviderLimits.slot]
            + view.directory.slots.map { CK_SLOT_ID($0.number) }.filter { $0 != ProviderLimits.slot }
    }
}
