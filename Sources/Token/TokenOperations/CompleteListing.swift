// Lists every object of a token for a migration. A scan may miss an object until the next one, but here a missed object
// would be left behind without a word. The handles can change while the objects are read, which takes minutes on a
// large and distant token.

import ClusterModel
import PKCS11

/// The state of one listing, which takes several requests.
struct CompleteListing {
    var id: Identifier128
    /// The value of `Inventory.reads` when it began.
    var start: Int = 0
    /// Read first and last. If one of them has another name then, the module may have renumbered all objects.
    var samples: [(handle: ObjectHandle, name: ForeignObject?)] = []
    var attempts: Int = 0
    var abandonedAt: Duration?
    /// In how many successive requests a handle was listed and then invalid.
    var invalidReads: [ObjectHandle: Int] = [:]
}

extension TokenOperator {
    private static var keptListings: Int { 8 }
    /// The token host repeats a request that has failed, which must not begin the listing again.
    private static var pauseAfterAbandoning: Duration { .seconds(5) }
    private static var unstableHandles: EndpointFailure {
        EndpointFailure(
            .returnValue, returnValue: CKR.OBJECT_HANDLE_INVALID,
            detail: "scan: the objects' handles keep changing while the token is read")
    }

    /// Every token object as it has been since the listing was first requested. Applications that are connected
    /// directly can rename objects without the inventory noticing soon.
    func listAll(_ id: Identifier128) throws -> NativeListing {
        try cache.inventory.withLock { inventory in
            try list(&inventory)
            var listing: CompleteListing = inventory.listings.first { $0.id == id } ?? CompleteListing(id: id)
            if let time = listing.abandonedAt {
                guard Inventory.now - time >= Self.pauseAfterAbandoning else { throw Self.unstableHandles }
                listing = CompleteListing(id: id)
            }
            inventory.listings.removeAll { $0.id == id }
            // On a large and busy token, a listing has to outlast errors.
            defer { inventory.listings = inventory.listings.suffix(Self.keptListings - 1) + [listing] }
            return try advance(&listing, &inventory)
        }
    }

    private func advance(_ listing: inout CompleteListing, _ inventory: inout Inventory) throws
        -> NativeListing
    {
        var invalid: [ObjectHandle] = listing.attempts == 0 ? try begin(&listing, &inventory) : []
        let start: Int = listing.start
        func unread() -> [ObjectHandle] {
            Array(inventory.recent.union(inventory.backlog))
                + inventory.entries.filter { $0.value.sequence <= start }.keys
        }
        invalid += try read(unread(), &inventory, until: Inventory.now + Inventory.slice)
        // The next request lists the handles again, which shows whether these objects are really gone.
        listing.invalidReads = Dictionary(
            invalid.map { ($0, (listing.invalidReads[$0] ?? 0) + 1) }, uniquingKeysWith: max)
        var result: NativeListing = NativeListing()
        result.unread = unread().count + listing.invalidReads.values.count { $0 < ErrorEvidence.repetitions }
        guard result.unread == 0 else { return result }
        try read(listing.samples.map(\.handle), &inventory)
        guard listing.samples.allSatisfy({ inventory.entries[$0.handle]?.name == $0.name }) else {
            try begin(&listing, &inventory)
            result.unread = max(1, inventory.entries.count)
            return result
        }
        // A hand-over goes on using its listing while it destroys objects.
        listing.samples = []
        let names: [ForeignObject] = inventory.entries.values.compactMap(\.name)
        result.unnamed = inventory.entries.count - names.count + invalid.count
        result.objects = names.filter { !ObjectLimits.deviceClasses.contains($0.objectClass) }
        return result
    }

    /// Returns the samples whose handles are invalid.
    @discardableResult
    private func begin(_ listing: inout CompleteListing, _ inventory: inout Inventory) throws
        -> [ObjectHandle]
    {
        guard listing.attempts < ErrorEvidence.repetitions else {
            listing.abandonedAt = Inventory.now
            throw Self.unstableHandles
        }
        let start: Int = inventory.reads
        // The newest objects are the likeliest to be deleted meanwhile.
        let handles: [ObjectHandle] = inventory.recent.union(inventory.backlog).union(inventory.entries.keys)
            .sorted { $0.number < $1.number }
        let chosen: [ObjectHandle] =
            handles.isEmpty ? [] : Array(Set([handles[0], handles[handles.count / 2]]))
        let invalid: [ObjectHandle] = try read(chosen, &inventory)
        (listing.start, listing.attempts) = (start, listing.attempts + 1)
        listing.samples = chosen.filter { !invalid.contains($0) }.map { ($0, inventory.entries[$0]?.name) }
        return invalid
    }
}

extension ObjectLimits {
    /// CKO_HW_FEATURE, CKO_MECHANISM and CKO_PROFILE describe the HSM itself.
    fileprivate static let deviceClasses: Set<UInt64> = [5, 7, 9]
}
