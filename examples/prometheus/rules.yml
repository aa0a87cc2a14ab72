# Alerts for all clusters that Prometheus reads, each named by its `scope`. What to do about them: docs/why.md
groups:
- name: patroni
  rules:
  - alert: PatroniNoPrimary
    # Who was there an hour ago and says nothing any more counts as well.
    expr: sum by (scope) (patroni_primary + patroni_standby_leader) == 0 or
      group by (scope) (patroni_primary offset 1h) unless group by (scope) (patroni_primary)
    for: 1m
    labels: {severity: critical}
    annotations: {summary: '{{ $labels.scope }} has no primary, or none that can be asked'}
  - alert: PatroniTwoPrimaries
    expr: sum by (scope) (patroni_primary) > 1
    for: 1m
    labels: {severity: critical}
    annotations: {summary: 'More than one member of {{ $labels.scope }} says that it is the primary'}
  - alert: PatroniFailsafe
    expr: max by (scope) (patroni_failsafe_mode_is_active) == 1
    for: 1m
    labels: {severity: critical}
    annotations: {summary: 'The store is away; {{ $labels.scope }} takes writes only as long as all its members answer'}
  - alert: PatroniSilent
    expr: up{job="patroni"} == 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: 'The agent at {{ $labels.instance }} does not answer'}
  - alert: PatroniStoreSilent
    expr: time() - patroni_dcs_last_seen > 60
    for: 1m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.name }} of {{ $labels.scope }} does not reach the store'}
  - alert: PatroniNoSynchronousStandby
    # Only synchronous clusters have this metric.
    expr: sum by (scope) (patroni_sync_standby + patroni_quorum_standby) == 0
      and on (scope) patroni_sealed_failover_possible
    for: 2m
    labels: {severity: critical}
    annotations: {summary: 'No standby of {{ $labels.scope }} confirms commits: losing the primary now loses data, or writes wait'}
  - alert: PatroniWritesBlocked
    # Only primaries have this metric.
    expr: patroni_writes_blocked == 1
    for: 2m
    labels: {severity: critical}
    annotations: {summary: 'Writes of new clients to {{ $labels.scope }} do not get through'}
  - alert: PatroniStopped
    expr: patroni_postgres_running == 0
    for: 10m
    labels: {severity: warning}
    annotations: {summary: 'PostgreSQL of {{ $labels.name }} in {{ $labels.scope }} does not run'}
  - alert: PatroniReplicaNotStreaming
    expr: patroni_postgres_streaming == 0 and patroni_replica == 1
    for: 10m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.name }} of {{ $labels.scope }} does not stream'}
  - alert: PatroniReplicaBehind
    expr: max by (scope) (patroni_xlog_location) - on (scope) group_right () patroni_xlog_replayed_location > 1e9
      and patroni_replica == 1
    for: 5m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.name }} of {{ $labels.scope }} is far behind its primary'}
  - alert: PatroniChangesPrimaryOften
    expr: max by (scope) (patroni_postgres_timeline) - max by (scope) (patroni_postgres_timeline offset 1h) > 2
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.scope }} has changed its primary more than twice in an hour'}
  - alert: PatroniPaused
    expr: max by (scope) (patroni_is_paused) == 1
    for: 1h
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.scope }} is in maintenance mode: nobody takes over when its primary fails'}
  - alert: PatroniPendingRestart
    expr: patroni_pending_restart == 1
    for: 1d
    labels: {severity: info}
    annotations: {summary: 'A setting of {{ $labels.name }} in {{ $labels.scope }} waits for a restart of PostgreSQL'}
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
