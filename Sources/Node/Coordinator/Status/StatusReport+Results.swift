import ClusterModel
import KeyCatalog
import ManagementModel

// What the status says about the correctness of HSMs' results.

extension EndpointStatus {
    mutating func describeResults(of record: EndpointRecord) {
        func time(_ seconds: Int64?) -> String? { seconds.map { Timestamp.text(secondsSince1970: $0) } }
        fault = record.fault.map {
            EndpointFaultStatus(
                reason: $0.reason, suspectSince: time($0.suspectSince),
                detectedAt: Timestamp.text(secondsSince1970: $0.detectedAt), keys: $0.keys, cards: $0.cards)
        }
        knownAnswerTestPassedAt = time(record.resultChecks?.testPassedAt)
        uncheckedResults = record.resultChecks?.uncheckedResults ?? 0
        lastUncheckedAt = time(record.resultChecks?.lastUncheckedAt)
    }
}
