import ClusterModel
import Foundation
import Glibc
import TransportSecurity

// The cost of one TLS round trip on this machine, with nothing behind it.

enum TLSEcho {
    static func measure(in cluster: BenchCluster, seconds: Double) throws -> LatencyRecord {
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
        let time = MachineTime()
        var count = 0.0
        while ThreadLoad.now() < end {
            try client.send(message)
            while client.input.count < message.count { try client.receive() }
            client.consume(message.count)
            count += 1
        }
        var record = LatencyRecord()
        record.perSecond = count / seconds
        record.busyProcessors = MachineTime().busyProcessors(since: time)
        return record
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
