// What the nodes need to know about keys whose HSM makes no copy, so that the application's original is the replica.
// Each question about one key throws if the HSM gives no clear answer.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

extension ServicePart {
    /// Whether an HSM refuses a copy of a key under another name. The trial makes a session object, so an HSM without
    /// those is taken to copy.
    func refusesCopy(of object: ForeignObject, on name: EndpointName) async throws(ManagementError) -> Bool {
        guard await onLoop({ !$0.catalog.profile(of: name).has(.noSessionObjects) }) else { return false }
        let trial: HSMRequest = .describeForeign(
            object, challenge: Identifier128.fresh().challenge, chosenProof: nil, mayChooseProof: true,
            options: DescriptionOptions(triesCopy: true))
        let result = await callPatiently(name, .hsm(trial))
        guard case .failure(let refusal) = result else { return false }
        guard refusal.isPolicyRefusal else { throw failure(result, name) }
        // Any other refusal concerns the proof that follows the copy.
        return refusal.kind == .keyNotExtractable
    }

    /// Whether the original on which a replica depends has been renamed or replaced since the last scan.
    func hasLostOriginal(_ key: ManagedKey, on name: EndpointName) async throws(ManagementError) -> Bool {
        guard key.isUnexportable, key.replicas[name]?.isVerified == true, let generated = key.generated else {
            return false
        }
        let result = await callPatiently(name, key.checking(generated.identity))
        if case .failure(let refusal) = result {
            if refusal.kind == .keyNotFound { return true }
            // The comparison reports a key with which the HSM computes nothing.
            guard refusal.isPolicyRefusal else { throw failure(result, name) }
        } else if generated.proof.isReproduced(by: result) == false {
            throw ManagementError(
                .endpointFaulty,
                detail: "The replica of key \(key.number) on \(name) has failed its check.",
                whatToDo: "Run 'hsmcluster endpoints check \(name)', and repeat the command.")
        }
        return false
    }

    /// Has the token host check an original that it may still take for the replica, if the HSM has reused its handle.
    /// The next scan then reports the loss.
    func noticeReplacement(of key: ManagedKey, on name: EndpointName) async {
        _ = try? await hasLostOriginal(key, on: name)
    }

    func dropLostReplica(of key: ManagedKey, on name: EndpointName) async throws(ManagementError) {
        let loss: CatalogCommand = .dropReplica(
            key.operation, endpoint: name, problem: "its original is gone")
        _ = try await ask(.change(loss), requestID: nil)
    }

    /// Records the originals that the other HSMs have lost since their last scan, for the keys that `leaving` shares
    /// with them. It gives up after a few seconds, because a drain can be urgent.
    func noticeLostOriginals(besides leaving: EndpointName) async {
        let keys: [ManagedKey] = await onLoop { loop in
            loop.catalog.keyIndex.dependentOnOriginals.compactMap { loop.catalog.keys[$0] }
                .filter { $0.replicas[leaving]?.isVerified == true }
        }
        let end: ContinuousClock.Instant = .now + DiscoveryLimits.call
        for name in await callable(keys.flatMap(\.verifiedEndpoints)) where name != leaving && .now < end {
            let scan: EndpointRequest = .hsm(.inventory(InventoryQuery(revision: nil)))
            guard
                case .success(.hsm(.inventory(let update))) = await call(
                    name, scan, within: DiscoveryLimits.call)
            else { continue }
            let listed: Set<[UInt8]?> = Set(update.added.map(\.identity))
            for key in keys where !listed.contains(key.generated?.identity.bytes) && .now < end {
                if (try? await hasLostOriginal(key, on: name)) == true {
                    try? await dropLostReplica(of: key, on: name)
                }
            }
        }
    }

    /// Those of the available endpoints on which the key's replica is an original.
    func originalHolders(of key: ManagedKey, among names: [EndpointName]) async throws(ManagementError)
        -> [EndpointName]
    {
        guard key.adopted?.holders != nil, let identity = key.generated?.identity.bytes else { return [] }
        let replica: ForeignObject = key.foreignObject(
            named: ForeignKey(label: key.label, identity: identity))
        var holders: [EndpointName] = []
        for name in await callable(names).sorted() {
            let found: [NativeObject] = try await read(replica, on: name)
            if found.contains(where: { $0.attributes.value(CKA.ID)?.starts(with: identity) != true }) {
                holders.append(name)
            }
        }
        return holders
    }
}
