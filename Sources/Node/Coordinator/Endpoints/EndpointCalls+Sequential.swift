import ClusterModel
import Failover
import OperationWire

// Some of the cluster's own calls may use any HSM that the node can reach, in service or not. The engine chooses the
// HSM, and the control plane the route to it.

extension EndpointCalls {
    /// Tries the HSMs in the given order, until one has a response that is accepted.
    /// - Parameter time: The most that `attempt` takes.
    func perform(
        onFirstOf hsms: [EndpointName], eachWithin time: Duration,
        accepts: @escaping (EndpointReply) -> Bool = { _ in true },
        _ attempt: @escaping @Sendable (EndpointName) async -> SocketTransport.Outcome
    ) async -> Outcome<EndpointReply> {
        // A directory without a topology has one route to each endpoint that has a socket.
        let directory: Directory = Directory(
            epoch: 0, clusterName: "", tokenLabel: "", tokenSerialNumber: "",
            endpoints: hsms.map {
                Directory.Endpoint(name: $0.rawValue, service: .inService, socketPath: $0.rawValue)
            },
            mechanisms: [], keys: [])
        let call: NodeCall = NodeCall(
            table: RouteTable(directory, localNode: nil, seed: 0, processors: 1, after: nil),
            timeLimit: time * (hsms.count + 1), retry: .oncePerRoute)
        return await perform(
            call,
            over: SocketTransport(accepts: accepts) { route, _ in await attempt(EndpointName(route.endpoint))
            })
    }
}
