# Alerts for every cluster that Prometheus scrapes. The label `scope` is the cluster's name. Runbook: docs/troubleshooting.md#alerts
# The Helm chart's rules are generated from this file by `make charts`.
groups:
- name: patroni
  rules:
  - alert: PatroniNoPrimary
    # The second term matches a cluster whose members have all become unreachable: for a day, or for an hour if its targets are removed.
    expr: sum by (scope) ((patroni_primary + patroni_standby_leader) * patroni_postgres_running) == 0 or
      group by (scope) (last_over_time(patroni_primary[1h]) or last_over_time(patroni_primary[1d]) and on (job, instance) up == 0)
      unless group by (scope) (patroni_primary)
    for: 1m
    labels: {severity: critical}
    annotations: {summary: '{{ $labels.scope }} has no primary, or its primary is unreachable'}
  - alert: PatroniTwoPrimaries
    # A former primary keeps its role while it is stopped. A server in an unknown state might be running.
    expr: sum by (scope) (patroni_primary unless (patroni_postgres_running == 0 unless patroni_postgres_state == -1)) > 1
    for: 1m
    labels: {severity: critical}
    annotations: {summary: 'Split-brain: more than one member of {{ $labels.scope }} reports that it is the primary'}
  - alert: PatroniFailsafe
    expr: max by (scope) (patroni_failsafe_mode_is_active) == 1
    for: 1m
    labels: {severity: critical}
    annotations: {summary: '{{ $labels.scope }} is in failsafe mode: the DCS is unreachable, and writes stop if any member becomes unreachable'}
  - alert: PatroniSilent
    expr: up{job="patroni"} == 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: 'The agent at {{ $labels.instance }} is unreachable'}
  - alert: PatroniStoreSilent
    expr: time() - patroni_dcs_last_seen > 60
    for: 1m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.name }} in {{ $labels.scope }} cannot reach the DCS'}
  - alert: PatroniNoSynchronousStandby
    # Only synchronous clusters have this metric.
    expr: sum by (scope) (patroni_sync_standby + patroni_quorum_standby) == 0
      and on (scope) patroni_sealed_failover_possible
    for: 2m
    labels: {severity: critical}
    annotations: {summary: '{{ $labels.scope }} has no synchronous standby: a failover can lose data, or commits block in strict mode'}
  - alert: PatroniWritesBlocked
    # Only primaries have this metric.
    expr: patroni_writes_blocked == 1
    for: 2m
    labels: {severity: critical}
    annotations: {summary: 'New clients cannot write to {{ $labels.scope }}'}
  - alert: PatroniStopped
    expr: patroni_postgres_running == 0
    for: 10m
    labels: {severity: warning}
    annotations: {summary: 'PostgreSQL is not running on {{ $labels.name }} in {{ $labels.scope }}'}
  - alert: PatroniMemberMissing
    expr: max by (scope, member) (patroni_problem and on (code) label_replace(vector(1), "code", "member-missing", "", ""))
    for: 10m
    labels: {severity: warning}
    annotations: {summary: 'The member {{ $labels.member }} is missing from {{ $labels.scope }}'}
  - alert: PatroniReplicaNotStreaming
    expr: patroni_postgres_streaming == 0 and patroni_replica == 1
    for: 10m
    labels: {severity: warning}
    annotations: {summary: 'The replica {{ $labels.name }} in {{ $labels.scope }} is not streaming'}
  - alert: PatroniReplicaBehind
    expr: max by (scope) (patroni_xlog_location) - on (scope) group_right () patroni_xlog_replayed_location > 1e9
      and patroni_replica == 1
    for: 5m
    labels: {severity: warning}
    annotations: {summary: 'The replica {{ $labels.name }} in {{ $labels.scope }} has high replay lag'}
  - alert: PatroniChangesPrimaryOften
    # A promotion can skip timeline IDs, so this counts the changes of the leader's ID instead of subtracting IDs.
    expr: changes(max by (scope) (patroni_postgres_timeline > 0
      and patroni_primary + patroni_standby_leader > 0)[1h:15s]) > 2
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.scope }} has had more than two failovers or switchovers in an hour'}
  - alert: PatroniArchivingFails
    # The first metric comes from postgres_exporter. PostgreSQL retries a failed archive command every minute.
    expr: increase(pg_stat_archiver_failed_count{scope!=""}[5m]) > 0 or max by (scope) (patroni_archive_failing) == 1
    for: 10m
    labels: {severity: critical}
    annotations: {summary: 'WAL archiving is failing in {{ $labels.scope }}, so WAL is filling the disk'}
  - alert: PatroniBackupOverdue
    expr: max by (scope) (patroni_backup_overdue) == 1
    for: 1h
    labels: {severity: critical}
    annotations: {summary: '{{ $labels.scope }} has no recent usable backup'}
  - alert: PatroniRestoreTestOverdue
    expr: max by (scope) (patroni_restore_test_overdue) == 1
    for: 1h
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.scope }} has no recent successful restore test'}
  - alert: PatroniBackupProblem
    expr: max by (scope, name) (patroni_backup_problems) > 0
    for: 30m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.name }} in {{ $labels.scope }} reports a problem with backups or WAL archiving'}
  - alert: PatroniVirtualIPUnavailable
    expr: max by (scope) (patroni_virtual_ip_serving) == 0
    for: 1m
    labels: {severity: critical}
    annotations: {summary: 'No member of {{ $labels.scope }} serves its virtual IP'}
  - alert: PatroniVirtualIPNotReady
    expr: max by (scope, name) (patroni_virtual_ip_ready) == 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.name }} in {{ $labels.scope }} cannot serve the virtual IP'}
  - alert: PatroniPoolerUnavailable
    # Only members that monitor a PgBouncer have this metric.
    expr: max by (scope) (patroni_pooler_up) == 0
    for: 1m
    labels: {severity: critical}
    annotations: {summary: 'No PgBouncer of {{ $labels.scope }} serves clients'}
  - alert: PatroniPoolerDown
    expr: max by (scope, name) (patroni_pooler_up) == 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.name }} in {{ $labels.scope }} reports that PgBouncer is down'}
  - alert: PatroniProblem
    # This covers the codes in docs/problems.md, including those of later releases.
    expr: max by (scope, code, level, member) (patroni_problem unless on (level) label_replace(vector(1), "level", "info", "", "")
      unless on (code) label_replace(vector(1), "code", "member-missing", "", ""))
    for: 10m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.scope }} has the problem {{ $labels.code }}: run "patronictl why"'}
  - alert: PatroniDiskFilling
    expr: min by (scope, name, path) (patroni_volume_seconds_until_full) < 4 * 3600
      and min by (scope, name, path) (patroni_volume_available_bytes / patroni_volume_size_bytes) <= 0.25
    for: 10m
    labels: {severity: critical}
    annotations: {summary: 'The volume of {{ $labels.path }} on {{ $labels.name }} in {{ $labels.scope }} will be full within four hours'}
  - alert: PatroniPaused
    expr: max by (scope) (patroni_is_paused) == 1
    for: 1h
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.scope }} is in maintenance mode, so automatic failover is disabled'}
  - alert: PatroniPendingRestart
    expr: patroni_pending_restart == 1
    for: 1d
    labels: {severity: info}
    annotations: {summary: 'A parameter change on {{ $labels.name }} in {{ $labels.scope }} requires a PostgreSQL restart'}
# Only clusters that `patroni init` has set up have these metrics: docs/etcd.md
- name: patroni-maintenance
  rules:
  - alert: PatroniEtcdNoQuorum
    # The last values of a stopped patroni-care are ignored.
    expr: max by (scope) (patroni_etcd_has_quorum
      and time() - patroni_maintenance_last_run_timestamp_seconds < 300) == 0
    for: 1m
    labels: {severity: critical}
    annotations: {summary: 'The etcd cluster of {{ $labels.scope }} has lost quorum, so no failover is possible'}
  - alert: PatroniEtcdMemberDown
    expr: max by (scope) (patroni_etcd_voters - patroni_etcd_healthy_voters
      and time() - patroni_maintenance_last_run_timestamp_seconds < 300) > 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: 'An etcd member of {{ $labels.scope }} is unhealthy or unreachable'}
  - alert: PatroniCertificateNotRenewed
    # Certificates are renewed 120 days before they expire.
    expr: max by (scope, node) (patroni_certificate_expiry_timestamp_seconds) - time() < 110 * 86400
    for: 10m
    labels: {severity: warning}
    annotations: {summary: 'The certificate of {{ $labels.node }} in {{ $labels.scope }} is overdue for renewal'}
  - alert: PatroniCertificateExpiring
    expr: max by (scope, node) (patroni_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
    for: 10m
    labels: {severity: critical}
    annotations: {summary: 'The certificate of {{ $labels.node }} in {{ $labels.scope }} expires within 14 days'}
  - alert: PatroniMaintenanceFailing
    # The last term is a member whose service has not run since boot, in a cluster where others have the service.
    expr: max by (scope, name) (time() - patroni_maintenance_last_run_timestamp_seconds > 300
      or patroni_maintenance_failing_jobs > 0
      or (patroni_version unless patroni_maintenance_failing_jobs) and on (scope) patroni_maintenance_failing_jobs)
    for: 10m
    labels: {severity: warning}
    annotations: {summary: 'patroni-care on {{ $labels.name }} in {{ $labels.scope }} is stopped or failing'}
