internal import CCryptoki
internal import ClusterModel
internal import OperationWire
internal import Synchronization

// Each slot has its own `Library`, with its own login, objects and connections, so token hosts see it as a separate
// client. C_Initialize creates the root library, which describes the slots. The first slot that is opened takes over
// its connections, so that an application in one partition needs no more of them than one in slot 1. If that is slot 1,
// the root library also serves it; every other library is created with its first session.

/// Connects to the cluster, given a directory to start with.
typealias EnvironmentFactory = @Sendable (Directory?) throws(Refusal) -> Environment

/// What the libraries of one process share. Handles are unique across slots.
final class SlotTable: Sendable {
    let nextSession = Atomic<UInt64>(1)
    let nextObject = Atomic<UInt64>(1)
    /// See ObjectHandles.swift.
    let narrowHandles = Mutex(NarrowHandles())
    /// The library of each session that is not the root library's.
    let owners = HandleTable<Library>(limit: .max)
    /// The slot that has the root library's connections; 0 until one is opened.
    let firstSlot = Atomic<SlotNumber>(0)
    /// All libraries but the root. C_Finalize removes them.
    let libraries = Mutex<[SlotNumber: Library]>([:])
    let makeEnvironment: EnvironmentFactory

    init(makeEnvironment: @escaping EnvironmentFactory) { self.makeEnvironment = makeEnvironment }
}

// These are called on the root library.
extension Library {
    func library(ofSession handle: CK_SESSION_HANDLE) -> Library {
        slots.owners.count == 0 ? self : slots.owners[UInt64(handle)] ?? self
    }

    /// Nil if no session was ever opened in the slot.
    func existingLibrary(of id: CK_SLOT_ID) -> Library? {
        if id == ProviderLimits.slot, slots.firstSlot.load(ordering: .acquiring) == slot { return self }
        return slots.libraries.withLock { $0[SlotNumber(clamping: id)] }
    }

    func library(ofSlot id: CK_SLOT_ID) throws(Refusal) -> Library {
        let number = SlotNumber(clamping: id)
        let claim = slots.firstSlot.compareExchange(
            expected: 0, desired: number, ordering: .acquiringAndReleasing)
        if let known = existingLibrary(of: id) { return known }
        let isFirst = claim.exchanged || claim.original == number
        let made = Library(
            environment: isFirst ? environment : try slots.makeEnvironment(directorySource.directory()),
            settings: settings,
            slot: number, slots: slots)
        let library = slots.libraries.withLock { libraries in
            let first = libraries[number] ?? made
            libraries[number] = first
            return first
        }
        if library !== made, !isFirst { made.transport.close() }
        return library
    }

    /// Slot 1 is valid without waiting for a directory.
    func checkSlot(_ id: CK_SLOT_ID) throws(Refusal) {
        if id != ProviderLimits.slot { _ = try view(ofSlot: id) }
    }

    /// The directory that describes the slot's token. Nil if the token is absent, which includes that no node can say
    /// whether the partition exists: applications wait for an absent token, but give up on an invalid slot.
    func view(ofSlot id: CK_SLOT_ID) throws(Refusal) -> DirectoryView? {
        guard id >= ProviderLimits.slot, id <= CK_SLOT_ID(PartitionLimits.lastSlot) else {
            throw Refusal(CKR_SLOT_ID_INVALID)
        }
        func hasSlot(_ view: DirectoryView) -> Bool {
            id == ProviderLimits.slot || view.directory.slot(SlotNumber(clamping: id)) != nil
        }
        guard let known = directories.view() else { return nil }
        if hasSlot(known) { return known }
        // The partition may be newer than this process's directory.
        let isCurrent = directorySource.synchronize(
            until: clock.now() + .milliseconds(Int64(known.directory.deadlineMilliseconds)))
        if let view = directories.view(), hasSlot(view) { return view }
        guard isCurrent else { return nil }
        throw Refusal(CKR_SLOT_ID_INVALID)
    }

    func tokenView(_ id: CK_SLOT_ID) throws(Refusal) -> DirectoryView {
        guard let view = try view(ofSlot: id) else { throw Refusal(CKR_TOKEN_NOT_PRESENT) }
        return view
    }

    func slotIDs(tokenPresent: Bool) -> [CK_SLOT_ID] {
        guard let view = directories.view() else { return tokenPresent ? [] : [ProviderLimits.slot] }
        return [ProviderLimits.slot]
            + view.directory.slots.map { CK_SLOT_ID($0.number) }.filter { $0 != ProviderLimits.slot }
    }
}
