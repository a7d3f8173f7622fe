// The metrics of conditions, availability and usage.

import ManagementModel

extension MetricsText {
    mutating func writeConditions(of status: ClusterStatus) {
        let counts = Dictionary(
            (status.conditions ?? []).map { ([$0.code, $0.severity.rawValue], 1.0) }, uniquingKeysWith: +)
        write(
            "hsmcluster_conditions", .gauge, "The conditions in the status, without their consequences.",
            counts.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map {
                ([("code", $0.key[0]), ("severity", $0.key[1])], $0.value)
            })
        guard let availability = status.availability else { return }
        write(
            "hsmcluster_availability", .gauge,
            "Always 1; the labels give this node's answer to each question.",
            [
                ("use_keys", availability.useKeys), ("create_keys", availability.createKeys),
                ("next_failure", availability.nextFailure),
            ]
            .map { ([("question", $0.0), ("answer", $0.1.state)], 1) })
    }

    mutating func writeUsage(_ usage: [UsageSeries.Dimension: [String: LatencyHistogram]]) {
        func durations(by dimension: UsageSeries.Dimension) -> [(Labels, LatencyHistogram)] {
            (usage[dimension] ?? [:]).sorted { $0.key < $1.key }.map {
                ([(dimension.rawValue, $0.key)], $0.value)
            }
        }
        func errors(by dimension: UsageSeries.Dimension) -> [(Labels, Double)] {
            durations(by: dimension).map { ($0, Double($1.failures)) }
        }
        write(
            "hsmcluster_partition_call_duration_seconds",
            "Duration of HSM calls in this node's token hosts, by partition.", durations(by: .partition))
        write(
            "hsmcluster_partition_errors_total", .counter, "Failed and rejected calls, by partition.",
            errors(by: .partition))
        write(
            "hsmcluster_application_call_duration_seconds",
            "Duration of HSM calls in this node's token hosts, by application.", durations(by: .application))
        write(
            "hsmcluster_application_errors_total", .counter, "Failed and rejected calls, by application.",
            errors(by: .application))
    }
}
