// Finds out what has changed since the last look, and writes it as events (HTML Living Standard §9.2.6).

import ClusterModel
import Foundation
import Hummingbird
import ManagementModel

/// Compares one look with the next.
struct EventObserver {
    let service: ClusterService
    private var status: ClusterStatus?
    private var operations: [ClusterModel.RequestID: OperationStatus] = [:]
    private let showsInventory: Bool

    init(service: ClusterService, showsInventory: Bool) {
        self.service = service
        self.showsInventory = showsInventory
    }

    /// What is new.
    /// - Parameter isFullSecond: Whether the load and a sign of life are due.
    mutating func look(isFullSecond: Bool) async -> EventNews {
        var news = EventNews()
        let now = await service.node.status(showsInventory: showsInventory)
        let isFirst = status == nil
        if now.settled != status?.settled { news.status = Self.event("status", now) }
        status = now
        var present: [ClusterModel.RequestID: OperationStatus] = [:]
        for operation in now.operations + (await service.node.knownCampaigns()).map(OperationStatus.init) {
            present[operation.id] = operation
            // What was over before anybody looked is no news.
            guard operation != operations[operation.id], !isFirst || operation.state == .running else {
                continue
            }
            news.operations[operation.id] = Self.event("operation", operation)
            if operation.state != .running { news.ended.insert(operation.id) }
        }
        operations = present
        guard isFullSecond else { return news }
        news.load = Self.event("load", await service.node.load())
        news.beat = ByteBuffer(string: ":\n\n")
        return news
    }

    private static func event(_ name: String, _ value: some Encodable) -> ByteBuffer? {
        // JSON has no line breaks but the last one.
        guard let json = try? JSONResponse.encode(value) else { return nil }
        var event = ByteBuffer()
        event.writeString("event: \(name)\ndata: ")
        event.writeBytes(json)
        event.writeString("\n")
        return event
    }
}

extension ClusterStatus {
    /// The status without what changes all the time by itself: ages and the times of single calls.
    var settled: ClusterStatus {
        var status = self
        status.ageMilliseconds = nil
        status.machine = nil
        for endpoint in status.endpoints.indices {
            for observation in (status.endpoints[endpoint].observedBy ?? []).indices {
                status.endpoints[endpoint].observedBy?[observation].latencyMicroseconds = nil
            }
        }
        return status
    }
}
