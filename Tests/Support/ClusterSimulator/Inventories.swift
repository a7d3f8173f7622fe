import ClusterModel

// In some seeds, token hosts list their tokens by handle, as `TokenOperations.Inventory` does, and the HSMs are as
// awkward as PKCS#11 allows: a new object gets the lowest free handle, and a reconnect renumbers all objects. A token
// host then has stale entries until it reads them again, and it reads only a few objects in each scan.

/// How the HSMs of a run treat handles.
struct HandleBehavior {
    var dice: Dice
    /// False in runs whose token hosts predate `HSMRequest`, and list whole tokens.
    var isModelled: Bool
    /// Whether an object has the same handle in all token hosts.
    var isShared: Bool
    /// The most new objects that one scan reads while faults are injected.
    var pageSize: Int
    /// The share of scans that follow a reconnect which the module has hidden.
    var renumbering: Double

    init(seed: UInt64, isModelled: Bool) {
        dice = Dice(seed: seed)
        self.isModelled = isModelled
        isShared = dice.chance(0.5)
        pageSize = dice.pick([1, 3, 256])
        renumbering = dice.pick([0, 0.1])
    }
}

/// The handles of one token.
struct HandleTable {
    /// A CKA_ID, and the position among the objects that have it.
    struct Name: Hashable {
        var identity: [UInt8]
        var position: Int
    }

    /// Indexed by handle; nil for a free one.
    var names: [Name?] = []

    mutating func update(to present: [Name]) {
        let all = Set(present)
        names = names.map { $0.flatMap { all.contains($0) ? $0 : nil } }
        let numbered = Set(names.compactMap(\.self))
        for name in present where !numbered.contains(name) {
            if let free = names.firstIndex(of: nil) { names[free] = name } else { names.append(name) }
        }
    }
}

/// What one token host knows about its token. It is lost with the login.
struct SimulatedInventory {
    /// Unless they are shared.
    var handles = HandleTable()
    var entries: [Int: (object: KeyObject, sequence: Int)] = [:]
    var reads = 0
    var reported: [Int: KeyObject] = [:]
    var revision: UInt64?
}

extension Simulation {
    private static let routineReads = 3

    func perform(_ request: HSMRequest, on endpoint: Int, by number: Int) -> Answer {
        switch request {
        case .inventory(let query): return .success(.hsm(.inventory(inventory(query, endpoint, number))))
        case .qualify(let usesTokenObjects):
            var result = Qualification(
                profile: tokens[endpoint].profile ?? .full, usedTokenObjects: usesTokenObjects)
            result.hashes = [.sha1]
            return .success(.hsm(.qualified(result)))
        case .testVectors:
            return .success(
                .hsm(.wrongFunctions(miscalculates(endpoint, isWrapping: true) ? ["C_WrapKey"] : [])))
        case .repairReplica(let replica, let wrapped, let challenge, let proof):
            // Without a replacement, only an HSM that passes the known-answer test destroys anything.
            if wrapped == nil, miscalculates(endpoint, isWrapping: true) {
                return .success(.made(adopted: false))
            }
            return repair(replica, wrapped, endpoint, number) { Self.proof(of: $0, challenge) == proof }
        case .checkReplica(let expected, _):
            return performLoggedIn(
                .verify(expected.replica, challenge: expected.challenge), on: endpoint, by: number, false)
        case .alternativeProofs(let expected, let functions):
            let request = EndpointRequest.verify(expected.replica, challenge: expected.challenge)
            return performLoggedIn(request, on: endpoint, by: number, false).flatMap { reply in
                guard reply.keyProof?.matches(expected.proof) == true else {
                    return .failure(EndpointFailure(.keyMismatch, detail: "the replica fails its proof"))
                }
                var report = AlternativeProofReport()
                report.proofs = functions.map { AlternativeProof(function: $0, digest: expected.proof.probe) }
                report.isProved = true
                return .success(.hsm(.alternativeProofs(report)))
            }
        case .packageRandomKey, .listForeign, .describeForeign, .adoptObject, .sealing, .tryKey, .native:
            return .failure(EndpointFailure(.invalidRequest, detail: "simulated tokens do not do this"))
        }
    }

    /// The objects that a token host sees now, by handle.
    private func list(_ endpoint: Int, _ number: Int) -> [Int: KeyObject] {
        let token = tokens[endpoint]
        var table = handles.isShared ? token.handles : nodes[number].hosts[endpoint].inventory.handles
        table.update(
            to: token.identities.flatMap { identity in
                (token.objects[identity] ?? []).indices.map { .init(identity: identity, position: $0) }
            })
        if isFaulty, handles.dice.chance(handles.renumbering) {
            count("handles renumbered")
            handles.dice.permute(&table.names)
        }
        if handles.isShared {
            tokens[endpoint].handles = table
        } else {
            nodes[number].hosts[endpoint].inventory.handles = table
        }
        var objects: [Int: KeyObject] = [:]
        for case (let handle, let name?) in table.names.enumerated() {
            guard let object = token.objects[name.identity]?[name.position],
                object.hiddenUntil <= now || object.maker == number
            else { continue }
            objects[handle] = object.listed
        }
        return objects
    }

    private func inventory(_ query: InventoryQuery, _ endpoint: Int, _ number: Int) -> InventoryUpdate {
        let present = tokens[endpoint].isReplaced ? [:] : list(endpoint, number)
        var known = nodes[number].hosts[endpoint].inventory
        defer { nodes[number].hosts[endpoint].inventory = known }
        known.entries = known.entries.filter { present[$0.key] != nil }
        func read(_ handle: Int) {
            guard let object = present[handle] else { return }
            if known.entries[handle].map({ $0.object.identity != object.identity }) == true {
                count("stale handle read")
            }
            known.reads += 1
            known.entries[handle] = (object, known.reads)
        }
        func isWanted(_ object: KeyObject?) -> Bool {
            object.map { query.labels.contains($0.label) || query.identities.contains($0.identity) } == true
        }
        var order = present.keys.sorted()
        handles.dice.permute(&order)
        for handle in order where isWanted(present[handle]) || isWanted(known.entries[handle]?.object) {
            read(handle)
        }
        order.filter { known.entries[$0] == nil }.prefix(isFaulty ? handles.pageSize : .max).forEach(read)
        let oldest = known.entries.sorted { $0.value.sequence < $1.value.sequence }
        for (handle, _) in oldest.prefix(Self.routineReads) { read(handle) }

        let current = known.entries.mapValues(\.object)
        let base = query.revision != nil && query.revision == known.revision ? known.reported : nil
        let revision = handles.dice.next()
        (known.revision, known.reported) = (revision, current)
        return InventoryUpdate(
            revision: revision,
            removed: base?.sorted { $0.key < $1.key }.filter { current[$0.key] != $0.value }.map(\.value),
            added: order.compactMap { current[$0] == base?[$0] ? nil : current[$0] },
            unread: present.count - current.count)
    }
}

extension SimulatedToken.Object {
    var listed: KeyObject {
        KeyObject(
            label: specification.label, identity: specification.identity, algorithm: specification.algorithm,
            isSensitive: true, isExtractable: specification.isExtractable)
    }
}

extension Dice {
    mutating func permute<Element>(_ elements: inout [Element]) {
        for position in elements.indices { elements.swapAt(position, below(position + 1)) }
    }
}
