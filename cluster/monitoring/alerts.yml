# Alerts for an HSM cluster. `severity: page` is for what stops work or soon will, `ticket` for what has time until tomorrow.
groups:
  - name: hsmcluster
    rules:
      - alert: HSMClusterNodeDown
        expr: up{job="hsmcluster"} == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Node {{ $labels.instance }} does not answer"
          description: "The others go on while they are a majority. See its journal and 'hsmcluster nodes list'."
      - alert: HSMClusterNoLeader
        expr: sum(hsmcluster_is_leader) == 0 or absent(hsmcluster_is_leader)
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No node leads"
          description: "Signing and deriving go on; keys cannot be made and cards not be registered. A majority of the nodes has to run and reach one another."
      - alert: HSMClusterLeaderUnstable
        expr: max(increase(hsmcluster_leader_changes_total[15m])) > 5
        labels: { severity: ticket }
        annotations:
          summary: "The leader changes often"
          description: "Look for a slow disk, a busy machine or a bad link between the nodes."
      - alert: HSMClusterEndpointOut
        expr: |
          min by (endpoint) (hsmcluster_endpoint_in_service) == 0
            unless max by (endpoint) (hsmcluster_endpoint_withdrawn) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Endpoint {{ $labels.endpoint }} is out of service"
          description: "'hsmcluster endpoints check {{ $labels.endpoint }}' says why."
      - alert: HSMClusterOneEndpointLeft
        expr: sum(max by (endpoint) (hsmcluster_endpoint_in_service)) <= 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "At most one endpoint is left in service"
          description: "The next failure stops signing and deriving."
      - alert: HSMClusterKeysLackReplicas
        expr: max(hsmcluster_master_keys_lacking_replicas) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} master keys have too few verified replicas"
          description: "'hsmcluster masterkey list' shows them; they are copied as soon as enough endpoints are in service."
      - alert: HSMClusterMemberBehind
        expr: hsmcluster_replication_lag_entries > 1000
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "Member {{ $labels.member }} lacks {{ $value }} log entries"
          description: "It is down, cut off, or its disk is slow."
      - alert: HSMClusterCallsFail
        expr: |
          sum by (endpoint) (rate(hsmcluster_endpoint_call_failures_total[5m]))
            > 0.05 * sum by (endpoint) (rate(hsmcluster_endpoint_call_duration_seconds_count[5m]))
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "More than one in twenty calls to {{ $labels.endpoint }} fails"
          description: "'hsmcluster sessions' on the node shows the last error, 'hsmcluster failures explain' what it means."
      - alert: HSMClusterCallsSlow
        expr: |
          histogram_quantile(0.99, sum by (endpoint, le)
            (rate(hsmcluster_endpoint_call_duration_seconds_bucket{operation=~"sign|derive"}[5m]))) > 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Signing or deriving at {{ $labels.endpoint }} takes longer than a second"
          description: "The HSM has too much to do, or the way to it is slow."
      - alert: HSMClusterRequestsFail
        expr: |
          sum by (instance) (rate(hsmcluster_http_requests_total{code=~"5..",route!~"/healthz/.*"}[5m]))
            > 0.02 * sum by (instance) (rate(hsmcluster_http_requests_total{route!~"/healthz/.*"}[5m]))
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Node {{ $labels.instance }} fails more than two in a hundred requests"
          description: "Its journal names them."
      - alert: HSMClusterCertificateExpires
        expr: min by (instance, certificate) (hsmcluster_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "After that no node and no client connects to it any more. Renewed files are taken up without a restart: docs/operate/certificates.md."
      - alert: HSMClusterDiskFillsUp
        expr: hsmcluster_state_free_bytes < 1073741824
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Node {{ $labels.instance }} has less than 1 GiB free for its state"
          description: "A node with a full disk hands leadership over and refuses writes; a majority of them stops the cluster."
      - alert: HSMClusterAuditUnsigned
        expr: time() - max(hsmcluster_audit_oldest_unsigned_timestamp_seconds) > 1800
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The audit has not been signed for half an hour"
          description: "Records since then could be changed by whoever can write into all nodes' databases. The leader's journal says why no endpoint signs."
      - alert: HSMClusterAuditUnexported
        expr: max(hsmcluster_audit_unexported_records) >= 40000
        labels: { severity: ticket }
        annotations:
          summary: "Audit records will soon be dropped without an export"
          description: "The cluster keeps 50,000 records. Run 'hsmcluster audit export --to FILE', and schedule it more often."
      - alert: HSMClusterManyRefused
        expr: sum by (instance) (increase(hsmcluster_refused_attempts_total[10m])) > 100
        labels: { severity: ticket }
        annotations:
          summary: "Node {{ $labels.instance }} has refused {{ $value | humanize }} requests in ten minutes"
          description: "Somebody guesses tokens, or a client has a wrong or ended one. 'hsmcluster audit list' says what was asked for, and by whom."
