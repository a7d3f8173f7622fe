// The metrics of disaster recovery and the key lifecycle.

import ManagementModel

extension RecoverySummary {
    func write(into text: inout MetricsText) {
        let gauges = [
            ("hsmcluster_recovery_keys", "Enrolled recovery keys.", recoveryKeys),
            (
                "hsmcluster_keys_not_in_backups",
                "Exportable keys that are not wrapped for any recovery key.",
                keysNotInBackups
            ),
            (
                "hsmcluster_keys_at_risk", "Keys that one more HSM failure would leave without a source.",
                keysAtRisk
            ),
            ("hsmcluster_keys_stranded", "Keys that lack a replica and have no source.", keysStranded),
            (
                "hsmcluster_label_conflicts", "Master key labels under which an HSM holds a second key.",
                labelConflicts ?? 0
            ),
            ("hsmcluster_keys_deleted", "Destroyed keys that can still be undeleted.", deletedKeys),
            (
                "hsmcluster_endpoints_read_only", "HSMs that are zeroized or managed by another cluster.",
                readOnlyEndpoints
            ),
        ]
        for (name, help, value) in gauges { text.write(name, .gauge, help, Double(value)) }
        text.write(
            "hsmcluster_master_key_rotation_due_timestamp_seconds", .gauge,
            "When the current master key is due for rotation.", rotationDueAt.map { [([], Double($0))] } ?? []
        )
    }
}
