import AsyncHTTPClient
import EtcdLog
import Foundation
import NIOCore
import Synchronization

// Reads the response to a watch request: one JSON object per line, for as long as the connection lasts.

final class EtcdWatch: HTTPClientResponseDelegate, Sendable {
    private let json: GatewayJSON
    private let deliver: @Sendable (EtcdResult.Response) -> Void
    private let line = Mutex(Data())

    init(json: GatewayJSON, deliver: @escaping @Sendable (EtcdResult.Response) -> Void) {
        self.json = json
        self.deliver = deliver
    }

    func didReceiveBodyPart(task: HTTPClient.Task<Void>, _ buffer: ByteBuffer) -> EventLoopFuture<Void> {
        task.eventLoop.makeCompletedFuture {
            try line.withLock { line in
                var rest = buffer.readableBytesView
                while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
                    line.append(contentsOf: rest[..<end])
                    try take(line)
                    line = Data()
                    rest = rest[(end + 1)...]
                }
                line.append(contentsOf: rest)
                guard line.count <= EtcdConnection.largestResponse else { throw Self.ended }
            }
        }
    }

    func didFinishRequest(task: HTTPClient.Task<Void>) {}

    static let ended = EtcdFailure("the watch ended", isTransient: true)

    private func take(_ line: Data) throws {
        let result = try JSONDecoder().decode(GatewayJSON.Streamed<GatewayJSON.Watch>.self, from: line).result
        // etcd cancels a watch whose revision has been compacted.
        guard result.canceled != true else { throw Self.ended }
        guard let events = result.events else { return }
        deliver(
            .changes(
                events.map { (json.name($0.kv), $0.type == "DELETE" ? nil : [UInt8]($0.kv.value ?? Data())) })
        )
    }
}
