import ClusterModel
import Foundation
import Glibc
import TransportSecurity

// The cost of one TLS round trip on this machine, with nothing behind it.

enum TLSEcho {
    static func perSecond(in cluster: BenchCluster, seconds: Double) throws -> Double {
        let access = cluster.access(startingAt: 1)
        let context = try TLSContext(
            identity: TransportIdentity(
                certificateChainPath: cluster.directory + "/node-1/node.pem",
                privateKeyPath: cluster.directory + "/node-1/node.key", authorityPath: access.authority),
            expected: CertificateName(clusterName: "local", node: NodeID(rawValue: 1)))
        let address = SystemCalls.numericAddresses(host: "127.0.0.1", port: 0)[0]
        let listener = try SystemCalls.listen(on: address, backlog: 1).get()
        defer { close(listener) }
        _ = fcntl(listener, F_SETFL, 0)
        Thread.detachNewThread {
            try? serve(ControlConnection(accepted: accept(listener, nil, nil), context))
        }
        let client = try ControlConnection(
            to: "https://127.0.0.1:\(SystemCalls.localPort(of: listener))", access)
        let message = [UInt8](repeating: 0, count: 128)
        let end = ThreadLoad.now() + Int64(seconds * 1e9)
        var count = 0.0
        while ThreadLoad.now() < end {
            try client.send(message)
            while client.input.count < message.count { try client.receive() }
            client.consume(message.count)
            count += 1
        }
        return count / seconds
    }

    /// Throws when the client disconnects.
    private static func serve(_ connection: ControlConnection) throws {
        while true {
            try connection.receive()
            try connection.send(connection.input)
            connection.consume(connection.input.count)
        }
    }
}
