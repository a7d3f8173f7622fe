// What a node tells Prometheus: everything in its own view, so that a node without a leader still says so. The names
// follow Prometheus' conventions: base units, `_total` for counters.

import HTTPTypes
import Hummingbird
import ManagementModel

extension Routes {
    func metrics(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let (status, measures) = try await read(through: statusGate) {
            (await service.node.status(), await service.node.measures())
        }
        var text = MetricsText()
        Self.write(status, into: &text)
        text.writeConditions(of: status)
        if context.showsInventory { text.writeUsage(measures.usage) }
        Self.write(status, endpoints: measures, into: &text)
        Self.write(measures.audit, refusals.now, into: &text)
        text.write(
            "hsmcluster_certificate_expiry_timestamp_seconds", .gauge,
            "Expiry time of this node's certificate and its CA, in seconds since 1970.",
            measures.certificateEnds.sorted { $0.key < $1.key }.map {
                ([("certificate", $0.key)], Double($0.value))
            })
        var series: Set<[String]> = []
        text.write(
            "hsmcluster_credential_expiry_timestamp_seconds", .gauge,
            "Earliest expiry of each holder's certificates, tokens or passwords, in seconds since 1970.",
            measures.expiries.filter { series.insert([$0.kind.rawValue, $0.name]).inserted }.map {
                ([("kind", $0.kind.rawValue), ("name", $0.name)], Double($0.expiresAt))
            })
        if let machine = status.machine {
            let now = Int64(machine.clockMilliseconds / 1_000)
            text.write(
                "hsmcluster_backup_age_seconds", .gauge,
                "Age of the last complete backup that this node has recorded; +Inf if there is none.",
                machine.backupAt.map { Double(max(0, now - $0)) } ?? .infinity)
        }
        Self.write(requests.now, into: &text)
        text.write(
            "hsmcluster_event_streams", .gauge, "Open event streams.", Double(hubs.count))
        return Response(
            status: .ok, headers: [.contentType: "text/plain; version=0.0.4; charset=utf-8"],
            body: ResponseBody(byteBuffer: ByteBuffer(string: text.text)))
    }

    private static func write(_ status: ClusterStatus, into text: inout MetricsText) {
        func flag(_ value: Bool) -> Double { value ? 1 : 0 }
        let isLeader = status.leader == status.node
        text.write(
            "hsmcluster_info", .gauge, "Always 1; the labels identify the cluster, node and version.",
            [([("cluster", status.cluster), ("node", "\(status.node)"), ("version", status.version)], 1)])
        text.write(
            "hsmcluster_has_quorum", .gauge, "1 if the node has a leader or is the leader.",
            flag(status.quorum))
        text.write("hsmcluster_is_leader", .gauge, "1 if the node is the leader.", flag(isLeader))
        text.write("hsmcluster_term", .gauge, "The node's Raft term.", Double(status.term.rawValue))
        text.write(
            "hsmcluster_commit_index", .gauge, "The last log entry known to be committed.",
            Double(status.commitIndex.rawValue))
        text.write(
            "hsmcluster_applied_index", .gauge, "The last log entry applied to the catalog.",
            Double(status.appliedIndex.rawValue))
        if let age = status.ageMilliseconds {
            text.write(
                "hsmcluster_leader_contact_age_seconds", .gauge,
                "Time since the last contact with a leader that had a quorum.", Double(age) / 1_000)
        }
        text.write(
            "hsmcluster_member_up", .gauge, "1 for each member that this node considers alive.",
            status.nodes.map { ([("member", "\($0.id)")], flag($0.state == .alive)) })
        text.write(
            "hsmcluster_member_healthy", .gauge, "1 if the member reports no problem, 0 if it reports one.",
            status.nodes.compactMap { node in
                node.health.map { ([("member", "\(node.id)")], flag($0 == "healthy")) }
            })
        text.write(
            "hsmcluster_member_unconfirmed", .gauge,
            "1 if the member has not confirmed a withdrawal of access.",
            status.nodes.map { ([("member", "\($0.id)")], flag($0.unconfirmed == true)) })
        let last = status.nodes.compactMap(\.matchIndex).max() ?? status.commitIndex
        text.write(
            "hsmcluster_replication_lag_entries", .gauge,
            "Replication lag of a member in log entries; reported only by the leader.",
            isLeader
                ? status.nodes.compactMap { node in
                    node.matchIndex.map { ([("member", "\(node.id)")], Double(last.rawValue - $0.rawValue)) }
                } : [])
        let states = Dictionary(grouping: status.masterKeys, by: \.state.rawValue)
        text.write(
            "hsmcluster_master_keys", .gauge, "Master keys by state.",
            states.sorted { $0.key < $1.key }.map { ([("state", $0.key)], Double($0.value.count)) })
        let minimum = Dictionary(status.keyStores.map { ($0.name, $0.minimumReplicas) }) { first, _ in first }
        let lacking = status.masterKeys.count { key in
            key.state == .active && key.sealed != true
                && key.replicas.count { $0.verified } < key.minimumReplicas ?? minimum[key.keyStore] ?? 1
        }
        text.write(
            "hsmcluster_master_keys_lacking_replicas", .gauge,
            "Usable master keys with fewer verified replicas than their key store requires.", Double(lacking))
        (status.recovery ?? RecoverySummary()).write(into: &text)
        text.write(
            "hsmcluster_orphaned_objects", .gauge, "Orphaned objects on endpoints.",
            Double(status.orphans))
        text.write(
            "hsmcluster_state_free_bytes", .gauge,
            "Free space on the file system of the node's state directory.",
            (status.machine?.freeBytes).map { [([], Double($0))] } ?? [])
        text.write(
            "hsmcluster_warnings", .gauge, "Warnings that 'hsmcluster status' shows.",
            Double(status.warnings.count))
    }

    private static func write(
        _ status: ClusterStatus, endpoints measures: NodeMeasures, into text: inout MetricsText
    ) {
        text.write(
            "hsmcluster_elections_total", .counter, "Elections started by this node.",
            Double(measures.elections))
        text.write(
            "hsmcluster_leader_changes_total", .counter, "Leader changes seen by this node.",
            Double(measures.leaderChanges))
        text.write(
            "hsmcluster_endpoint_in_service", .gauge,
            "1 if the endpoint is in service and a reachable node can use it.",
            status.endpoints.map { ([("endpoint", $0.name.rawValue)], $0.state == .inService ? 1 : 0) })
        text.write(
            "hsmcluster_endpoint_withdrawn", .gauge,
            "1 for an endpoint that an operator has drained or removed.",
            status.endpoints.map {
                ([("endpoint", $0.name.rawValue)], [.drained, .removed].contains($0.state) ? 1 : 0)
            })
        text.write(
            "hsmcluster_endpoint_faulty", .gauge,
            "1 for an endpoint that is out of service for wrong results.",
            status.endpoints.map { ([("endpoint", $0.name.rawValue)], $0.fault == nil ? 0 : 1) })
        text.write(
            "hsmcluster_unchecked_results_total", .counter,
            "Master key results of the endpoint that no second HSM has confirmed, in the whole cluster.",
            status.endpoints.map { ([("endpoint", $0.name.rawValue)], Double($0.uncheckedResults ?? 0)) })
        text.write(
            "hsmcluster_endpoint_missing_keys", .gauge,
            "Usable master keys without a verified replica on the endpoint.",
            status.endpoints.map { ([("endpoint", $0.name.rawValue)], Double($0.missingKeys ?? 0)) })
        func each(_ value: (EndpointMeasures) -> Double) -> [(MetricsText.Labels, Double)] {
            measures.endpoints.map { ([("endpoint", $0.name.rawValue)], value($0)) }
        }
        text.write(
            "hsmcluster_endpoint_serving", .gauge,
            "1 if this node's token host for the endpoint accepts calls.",
            each { $0.isServing ? 1 : 0 })
        text.write(
            "hsmcluster_endpoint_outstanding_calls", .gauge, "Calls in progress in the token host.",
            each { Double($0.outstanding) })
        text.write(
            "hsmcluster_endpoint_failovers_total", .counter,
            "Ejections of the endpoint by callers on this machine.",
            each { Double($0.failovers) })
        let calls = measures.endpoints.flatMap { endpoint in
            endpoint.calls.sorted { $0.key < $1.key }.filter { $0.value.count > 0 }.map { call in
                (
                    labels: [("endpoint", endpoint.name.rawValue), ("operation", call.key)]
                        as MetricsText.Labels,
                    histogram: call.value
                )
            }
        }
        text.write(
            "hsmcluster_endpoint_call_duration_seconds",
            "Duration of HSM calls from all callers, measured in the token host.",
            calls.map { ($0.labels, $0.histogram) })
        text.write(
            "hsmcluster_endpoint_call_failures_total", .counter, "Failed HSM calls.",
            calls.map { ($0.labels, Double($0.histogram.failures)) })
    }

    private static func write(
        _ audit: AuditMeasures, _ refusals: [String: UInt64], into text: inout MetricsText
    ) {
        text.write(
            "hsmcluster_audit_records_total", .counter, "Records written to the audit log.",
            Double(audit.records))
        text.write(
            "hsmcluster_audit_unexported_records", .gauge,
            "Retained audit records that no export has confirmed.", Double(audit.unexported))
        text.write(
            "hsmcluster_audit_last_signature_timestamp_seconds", .gauge,
            "Time of the last audit log signature, in seconds since 1970.",
            audit.signedAt.map { [([], Double($0))] } ?? [])
        text.write(
            "hsmcluster_audit_oldest_unsigned_timestamp_seconds", .gauge,
            "Time of the oldest unsigned audit record, in seconds since 1970.",
            audit.unsignedSince.map { [([], Double($0))] } ?? [])
        text.write(
            "hsmcluster_refused_attempts_total", .counter,
            "Requests rejected by this node's access control.",
            refusals.sorted { $0.key < $1.key }.map { ([("reason", $0.key)], Double($0.value)) })
    }

    private static func write(_ numbers: RequestCount.Numbers, into text: inout MetricsText) {
        let requests = numbers.requests.sorted {
            ($0.key.route, $0.key.method, $0.key.status) < ($1.key.route, $1.key.method, $1.key.status)
        }
        text.write(
            "hsmcluster_http_requests_total", .counter, "Completed requests.",
            requests.map { kind, count in
                ([("route", kind.route), ("method", kind.method), ("code", "\(kind.status)")], Double(count))
            })
        text.write(
            "hsmcluster_http_request_duration_seconds", "Time from a request to the start of its response.",
            numbers.durations.sorted { $0.key < $1.key }.map { ([("route", $0.key)], $0.value) })
        text.write(
            "hsmcluster_http_requests_in_progress", .gauge, "Requests in progress.",
            Double(numbers.underWay))
    }
}
