# Alerts for Prometheus. The chart installs them with `metrics.prometheusRule.enabled`; elsewhere name this
# file in `rule_files`. Metrics of one cluster need a `job` or `namespace` of their own.
# docs/reference/metrics.md describes the metrics and how to change a threshold.
# The annotation `manual` is a page in the Strongroom repository. docs/reference/metrics.md says how to make it a link.
groups:
  - name: strongroom
    rules:
      # A cluster of which no node answers has no metrics. Its pods may be gone or have new addresses, so it is
      # known by the metrics that its job had in the last day.
      - alert: StrongroomNoLeader
        expr: |
          (
            max by (namespace, job) (strongroom_raft_leader)
            or 0 * max by (namespace, job) (max_over_time(strongroom_build_info[1d]))
          ) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node leads. Keys can neither be used nor changed.
          description: Start the nodes that are down. `strongroom status` shows which nodes answer.
          manual: docs/operating/troubleshooting.md#the-cluster-has-no-leader

      - alert: StrongroomNoUsableHsm
        expr: max by (namespace, job) (strongroom_caretaker) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No HSM slot works. Keys cannot be used.
          description: "`strongroom cluster status` shows the fault of each slot."
          manual: docs/operating/troubleshooting.md#a-failing-hsm-slot

      - alert: StrongroomRequestsFail
        expr: |
          sum by (namespace, job) (rate(strongroom_http_problems_total{code=~"internal|no_leader|hsm_unavailable|storage_full|audit_degraded|outcome_unknown"}[5m]))
          / sum by (namespace, job) (rate(strongroom_http_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all requests fail."
          description: The label `code` of strongroom_http_problems_total names the problem.
          manual: docs/reference/problems.md

      - alert: StrongroomSurvivesNoLoss
        expr: |
          max by (namespace, job) (strongroom_survives_nodes) == 0
          and max by (namespace, job) (strongroom_voters) > 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The cluster stops when it loses one more node.
          description: "`strongroom status` shows which nodes are down, behind, or without a working HSM slot."
          manual: docs/operating/operations.md#check-the-cluster

      - alert: StrongroomSettingBroken
        expr: strongroom_warnings == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "`{{ $labels.setting }}` does not work on {{ $labels.instance }}."
          description: "`strongroom status` shows the cause. The node serves without it."
          manual: docs/reference/configuration.md

      - alert: StrongroomSurvivesFewerLosses
        expr: |
          max by (namespace, job) (strongroom_survives_nodes) > 0
          and max by (namespace, job) (strongroom_survives_nodes)
            < floor((max by (namespace, job) (strongroom_voters) - 1) / 2)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The cluster survives the loss of {{ $value }} more nodes, which is fewer than it should.
          description: "`strongroom status` shows which nodes are down, behind, or without a working HSM slot."
          manual: docs/operating/operations.md#check-the-cluster

      - alert: StrongroomNodeDown
        expr: max by (namespace, job, node) (strongroom_member_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} does not answer the leader.
          description: Start it. If it does not come back, remove it with `strongroom cluster remove`.
          manual: docs/operating/troubleshooting.md#a-node-refuses-to-start

      - alert: StrongroomNodeBehind
        expr: max by (namespace, job, node) (strongroom_member_lag_entries) > 1024
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} lacks {{ $value }} log entries and does not catch up.
          description: Its disk is full or slow, or its network is.
          manual: docs/operating/troubleshooting.md#a-failing-disk

      - alert: StrongroomLeaderChanges
        expr: max by (namespace, job) (delta(strongroom_raft_term[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: The cluster held {{ $value | humanize }} elections in 15 minutes.
          description: Look for slow disks, a busy machine or a slow network. For distant nodes raise `raft.heartbeat` and the times of elections.
          manual: docs/reference/configuration.md

      - alert: StrongroomHsmUnhealthy
        expr: strongroom_hsm_healthy == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The HSM slot of {{ $labels.instance }} fails.
          description: "`strongroom cluster status` shows why."
          manual: docs/operating/troubleshooting.md#a-failing-hsm-slot

      - alert: StrongroomHsmSessionsRefused
        expr: increase(strongroom_hsm_sessions_refused_total[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The HSM of {{ $labels.instance }} refuses sessions.
          description: Lower `hsm.workers`, or end other programs that use the device.
          manual: docs/operating/hsm.md

      - alert: StrongroomDiskFull
        expr: max without (state) (strongroom_storage_state{state="ok"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full.
          description: Free space, or enlarge the disk of `data_dir`. If the disks of a majority are full, changes are refused.
          manual: docs/operating/troubleshooting.md#a-full-disk

      - alert: StrongroomDiskSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, le) (rate(strongroom_wal_sync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One in a hundred syncs on {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer.
          description: Every change waits for a sync. If this node leads, let another one lead with `strongroom cluster transfer-leader`.
          manual: docs/operating/troubleshooting.md#a-failing-disk

      - alert: StrongroomDamagedData
        expr: |
          increase(strongroom_snapshot_damaged_total[1d]) > 0
          or increase(strongroom_scrub_damage_total[1d]) > 0
          or increase(strongroom_fenced_members_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found damaged or lost data. Strongroom repairs it from other nodes."
          description: Check the disk, and the memory of the machine.
          manual: docs/operating/troubleshooting.md#damage-on-a-running-node

      - alert: StrongroomScrubOverdue
        expr: time() - strongroom_scrub_finished_timestamp_seconds > 2 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not checked all its data for {{ $value | humanizeDuration }}."
          description: The check should finish once in `storage.scrub_interval`, which is a day unless configured.
          manual: docs/operating/troubleshooting.md#damage-on-a-running-node

      - alert: StrongroomBackupOverdue
        expr: |
          time() - max by (namespace, job) (strongroom_backup_last_verified_timestamp_seconds)
          > 2 * max by (namespace, job) (strongroom_backup_interval_seconds)
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The last two scheduled backups are missing.
          description: The log of the nodes and `strongroom status` say why.
          manual: docs/operating/recovery.md#scheduled-backups

      # Issuers renew when half or a third of the lifetime is left.
      - alert: StrongroomCertificateExpires
        expr: |
          strongroom_certificate_expiry_timestamp_seconds - time() < 7 * 86400
          unless strongroom_certificate_expiry_timestamp_seconds - time() > strongroom_certificate_lifetime_seconds / 4
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          description: Replace the files of `[tls]`. Certificates of the cluster's own CA are renewed ten days before they expire; the log says why this failed.
          manual: docs/operating/operations.md#rotate-the-ca-of-the-nodes-certificates

      - alert: StrongroomExposedKeys
        expr: max by (namespace, job) (strongroom_exposed_versions) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A lost HSM can open {{ $value }} key versions.
          description: Rotate these keys and encrypt their data again.
          manual: docs/operating/operations.md#a-lost-or-stolen-hsm

      - alert: StrongroomExposedKeysUndecided
        expr: max by (namespace, job) (strongroom_exposed_keys) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A lost HSM exposes {{ $value }} keys that the cluster does not rotate.
          description: "`strongroom status` lists them. Run `strongroom key compromise` or `strongroom key accept-exposure` for each."
          manual: docs/operating/operations.md#a-lost-or-stolen-hsm

      - alert: StrongroomDamagedKeys
        expr: max by (namespace, job) (strongroom_kek_damaged_versions) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} key versions do not open."
          description: The log of the leader names them. Earlier epochs of the KEK stay until these versions are destroyed.
          manual: docs/operating/operations.md#rotate-the-kek

      - alert: StrongroomFileDescriptors
        expr: process_open_fds / process_max_fds > 0.8 and on (namespace, job, instance) strongroom_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          description: Raise the limit (`LimitNOFILE`, `ulimit -n`), or find callers that open too many connections.
          manual: docs/operating/deploy.md

      - alert: StrongroomAuditFailing
        expr: strongroom_audit_state == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The audit log cannot be written on {{ $labels.instance }}. Uses of keys are refused.
          description: Free space, or enlarge the disks. `strongroom audit status` shows the cause.
          manual: docs/operating/troubleshooting.md#the-audit-log-is-degraded-or-failing

      - alert: StrongroomAuditDegraded
        expr: strongroom_audit_state == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The audit log is degraded on {{ $labels.instance }}.
          description: It lacks room, a recent checkpoint or witnesses. `strongroom audit status` shows the cause.
          manual: docs/operating/troubleshooting.md#the-audit-log-is-degraded-or-failing

      - alert: StrongroomAuditLeavesMissing
        expr: strongroom_audit_missing_leaves > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} leaves of the audit log."
          description: It fetches them from other nodes. Start those that are down, and keep their data.
          manual: docs/operating/troubleshooting.md#the-audit-log-is-degraded-or-failing

      - alert: StrongroomAuditSinkFailing
        expr: max by (namespace, job) (strongroom_audit_sinks_failing) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Deliveries to {{ $value }} audit sinks fail.
          description: "`strongroom audit sinks list` shows which."
          manual: docs/operating/troubleshooting.md#an-audit-sink-or-witness-fails

      - alert: StrongroomAuditSinkBehind
        expr: max by (namespace, job, sink) (strongroom_audit_sink_lag_leaves) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The audit sink {{ $labels.sink }} is {{ $value | humanize }} leaves behind.
          description: Its receiver is down or too slow. See `strongroom audit sinks list`.
          manual: docs/operating/troubleshooting.md#an-audit-sink-or-witness-fails

      - alert: StrongroomAuditSinkMissedLeaves
        expr: sum by (namespace, job) (increase(strongroom_audit_sink_missed_leaves_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: An audit sink will never get some leaves.
          description: Its receiver has a gap. See `strongroom audit sinks list`, and keep the exports and backups of that time.
          manual: docs/operating/troubleshooting.md#an-audit-sink-or-witness-fails

      - alert: StrongroomAuditWitnessFailing
        expr: max by (namespace, job) (strongroom_audit_witnesses_failing) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} witnesses do not cosign the audit log."
          description: "`strongroom audit witnesses list` shows which."
          manual: docs/operating/troubleshooting.md#an-audit-sink-or-witness-fails

      # A failed fetch is repeated every minute.
      - alert: StrongroomIssuerFetchFailing
        expr: sum by (namespace, job) (increase(strongroom_issuer_fetch_failures_total[10m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The keys of an issuer cannot be fetched. After 24 hours its tokens are rejected.
          description: "`strongroom status` names the issuer, and `strongroom issuer show` the cause."
          manual: docs/using/access.md

      - alert: StrongroomTokenReviewFailing
        expr: sum by (namespace, job) (increase(strongroom_issuer_review_failures_total[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: A Kubernetes API server does not review tokens. Its pods cannot log in.
          description: The leader's log has the cause. Check the API server and the binding of `system:auth-delegator`.
          manual: docs/using/access.md
