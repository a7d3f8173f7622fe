import ClusterModel
import RingLink
import Synchronization

// This node's own connections to its token hosts, beside the sockets of their supervisors: over them it reads what a
// host says of itself without asking. They are made and made anew in passing, so nobody waits for a host that hangs.

/// Connections to the token hosts of a node's endpoints. Safe to use from any thread.
final class OwnRings: Sendable {
    private let stateDirectory: String
    let node: NodeID
    private let origin: String
    private let rings = Mutex<[EndpointName: StandingRing]>([:])

    init(stateDirectory: String, node: NodeID) {
        self.stateDirectory = stateDirectory
        self.node = node
        origin = "node \(node)"
    }

    /// The connection to an endpoint's token host; nil while there is none.
    func client(_ name: EndpointName) -> RingClient? {
        let client = rings.withLock { rings in
            rings[name, default: StandingRing(path: StateDirectory.dataSocket(name, in: stateDirectory))]
                .step()
        }
        if let client, client.isUnnoted {
            client.noteOwnWork()
            client.note(origin: origin)
        }
        return client
    }

    /// Has connections to exactly these endpoints. Never waits; called with every tick of the node, so that whoever
    /// needs a connection finds it.
    func keep(_ names: [EndpointName]) {
        rings.withLock { rings in
            if rings.keys.contains(where: { !names.contains($0) }) {
                rings = rings.filter { names.contains($0.key) }
            }
        }
        for name in names { _ = client(name) }
    }
}
