# For `promtool test rules`: when the alerts are given, a minute to a column.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
- name: a cluster in which nothing is wrong
  interval: 1m
  input_series:
  - {series: 'up{job="patroni",instance="10.0.0.1:8008"}', values: 1x90}
  - {series: 'patroni_primary{scope="batman",name="pg1"}', values: 1x90}
  - {series: 'patroni_primary{scope="batman",name="pg2"}', values: 0x90}
  - {series: 'patroni_standby_leader{scope="batman",name="pg1"}', values: 0x90}
  - {series: 'patroni_standby_leader{scope="batman",name="pg2"}', values: 0x90}
  - {series: 'patroni_replica{scope="batman",name="pg1"}', values: 0x90}
  - {series: 'patroni_replica{scope="batman",name="pg2"}', values: 1x90}
  - {series: 'patroni_sync_standby{scope="batman",name="pg1"}', values: 0x90}
  - {series: 'patroni_sync_standby{scope="batman",name="pg2"}', values: 0x90}
  - {series: 'patroni_quorum_standby{scope="batman",name="pg1"}', values: 0x90}
  - {series: 'patroni_quorum_standby{scope="batman",name="pg2"}', values: 1x90}
  - {series: 'patroni_sealed_failover_possible{scope="batman",name="pg1"}', values: 1x90}
  - {series: 'patroni_postgres_streaming{scope="batman",name="pg1"}', values: 0x90}
  - {series: 'patroni_postgres_streaming{scope="batman",name="pg2"}', values: 1x90}
  - {series: 'patroni_postgres_running{scope="batman",name="pg2"}', values: 1x90}
  - {series: 'patroni_postgres_timeline{scope="batman",name="pg1"}', values: 7x90}
  - {series: 'patroni_xlog_location{scope="batman",name="pg1"}', values: 9000000000x90}
  - {series: 'patroni_xlog_location{scope="batman",name="pg2"}', values: 0x90}
  - {series: 'patroni_xlog_replayed_location{scope="batman",name="pg1"}', values: 0x90}
  - {series: 'patroni_xlog_replayed_location{scope="batman",name="pg2"}', values: 8999000000x90}
  - {series: 'patroni_dcs_last_seen{scope="batman",name="pg1"}', values: 0+60x90}
  # For a minute, as when a standby comes back.
  - {series: 'patroni_writes_blocked{scope="batman",name="pg1"}', values: 0x78 1 0x11}
  # Asynchronous, with troubles of its own.
  - {series: 'patroni_sync_standby{scope="robin",name="r1"}', values: 0x90}
  - {series: 'patroni_quorum_standby{scope="robin",name="r1"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 80m, alertname: PatroniNoPrimary}
  - {eval_time: 80m, alertname: PatroniTwoPrimaries}
  - {eval_time: 80m, alertname: PatroniSilent}
  - {eval_time: 80m, alertname: PatroniNoSynchronousStandby}
  - {eval_time: 80m, alertname: PatroniWritesBlocked}
  - {eval_time: 80m, alertname: PatroniStopped}
  - {eval_time: 80m, alertname: PatroniReplicaNotStreaming}
  - {eval_time: 80m, alertname: PatroniReplicaBehind}
  - {eval_time: 80m, alertname: PatroniStoreSilent}
  - {eval_time: 80m, alertname: PatroniChangesPrimaryOften}
- name: one cluster has no primary, of the other nobody answers any more
  interval: 1m
  input_series:
  - {series: 'patroni_primary{scope="batman",name="pg1"}', values: 0x90}
  - {series: 'patroni_standby_leader{scope="batman",name="pg1"}', values: 0x90}
  - {series: 'patroni_primary{scope="robin",name="r1"}', values: 1x60 _x30}
  - {series: 'patroni_standby_leader{scope="robin",name="r1"}', values: 0x60 _x30}
  - {series: 'patroni_primary{scope="catwoman",name="c1"}', values: 1x90}
  - {series: 'patroni_standby_leader{scope="catwoman",name="c1"}', values: 0x90}
  alert_rule_test:
  - eval_time: 80m
    alertname: PatroniNoPrimary
    exp_alerts:
    - exp_labels: {severity: critical, scope: batman}
      exp_annotations: {summary: 'batman has no primary, or none that can be asked'}
    - exp_labels: {severity: critical, scope: robin}
      exp_annotations: {summary: 'robin has no primary, or none that can be asked'}
- name: two primaries, and a replica that has stopped
  interval: 1m
  input_series:
  - {series: 'patroni_primary{scope="batman",name="pg1"}', values: 1x30}
  - {series: 'patroni_primary{scope="batman",name="pg2"}', values: 1x30}
  - {series: 'patroni_replica{scope="batman",name="pg3"}', values: 1x30}
  - {series: 'patroni_sync_standby{scope="batman",name="pg3"}', values: 0x30}
  - {series: 'patroni_quorum_standby{scope="batman",name="pg3"}', values: 0x30}
  - {series: 'patroni_sealed_failover_possible{scope="batman",name="pg1"}', values: 0x30}
  - {series: 'patroni_postgres_streaming{scope="batman",name="pg3"}', values: 0x30}
  - {series: 'patroni_xlog_location{scope="batman",name="pg1"}', values: 9000000000x30}
  - {series: 'patroni_xlog_replayed_location{scope="batman",name="pg3"}', values: 5x30}
  - {series: 'patroni_writes_blocked{scope="batman",name="pg1"}', values: 1x30}
  alert_rule_test:
  - eval_time: 20m
    alertname: PatroniWritesBlocked
    exp_alerts:
    - exp_labels: {severity: critical, scope: batman, name: pg1}
      exp_annotations: {summary: 'Writes of new clients to batman do not get through'}
  - eval_time: 20m
    alertname: PatroniTwoPrimaries
    exp_alerts:
    - exp_labels: {severity: critical, scope: batman}
      exp_annotations: {summary: 'More than one member of batman says that it is the primary'}
  - eval_time: 20m
    alertname: PatroniNoSynchronousStandby
    exp_alerts:
    - exp_labels: {severity: critical, scope: batman}
      exp_annotations: {summary: 'No standby of batman confirms commits: losing the primary now loses data, or writes wait'}
  - eval_time: 20m
    alertname: PatroniReplicaNotStreaming
    exp_alerts:
    - exp_labels: {severity: warning, scope: batman, name: pg3}
      exp_annotations: {summary: 'pg3 of batman does not stream'}
  - eval_time: 20m
    alertname: PatroniReplicaBehind
    exp_alerts:
    - exp_labels: {severity: warning, scope: batman, name: pg3}
      exp_annotations: {summary: 'pg3 of batman is far behind its primary'}
- name: etcd loses a member and then quorum, while the stopped service on pg2 still reports a healthy cluster
  interval: 1m
  input_series:
  - {series: 'patroni_maintenance_last_run_timestamp_seconds{scope="shop",name="pg1"}', values: 0+60x60}
  - {series: 'patroni_etcd_voters{scope="shop",name="pg1"}', values: 3x60}
  - {series: 'patroni_etcd_healthy_voters{scope="shop",name="pg1"}', values: 3x9 2x19 0x30}
  - {series: 'patroni_etcd_has_quorum{scope="shop",name="pg1"}', values: 1x29 0x30}
  - {series: 'patroni_maintenance_last_run_timestamp_seconds{scope="shop",name="pg2"}', values: 0x60}
  - {series: 'patroni_etcd_voters{scope="shop",name="pg2"}', values: 3x60}
  - {series: 'patroni_etcd_healthy_voters{scope="shop",name="pg2"}', values: 3x60}
  - {series: 'patroni_etcd_has_quorum{scope="shop",name="pg2"}', values: 1x60}
  alert_rule_test:
  - {eval_time: 9m, alertname: PatroniEtcdMemberDown}
  - {eval_time: 20m, alertname: PatroniEtcdNoQuorum}
  - eval_time: 20m
    alertname: PatroniEtcdMemberDown
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop}
      exp_annotations: {summary: 'An etcd member of shop is unhealthy or unreachable'}
  - eval_time: 35m
    alertname: PatroniEtcdNoQuorum
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'The etcd cluster of shop has lost quorum, so no failover is possible'}
- name: certificates with 365, 100 and 10 days left
  interval: 1m
  input_series:
  - {series: 'patroni_certificate_expiry_timestamp_seconds{scope="shop",name="pg1",node="pg1"}', values: 31536000x20}
  - {series: 'patroni_certificate_expiry_timestamp_seconds{scope="shop",name="pg1",node="pg2"}', values: 8640000x20}
  - {series: 'patroni_certificate_expiry_timestamp_seconds{scope="shop",name="pg1",node="pg3"}', values: 864000x20}
  - {series: 'patroni_certificate_expiry_timestamp_seconds{scope="shop",name="pg2",node="pg3"}', values: 864000x20}
  alert_rule_test:
  - eval_time: 15m
    alertname: PatroniCertificateNotRenewed
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, node: pg2}
      exp_annotations: {summary: 'The certificate of pg2 in shop is overdue for renewal'}
    - exp_labels: {severity: warning, scope: shop, node: pg3}
      exp_annotations: {summary: 'The certificate of pg3 in shop is overdue for renewal'}
  - eval_time: 15m
    alertname: PatroniCertificateExpiring
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop, node: pg3}
      exp_annotations: {summary: 'The certificate of pg3 in shop expires within 14 days'}
- name: patroni-care is healthy on pg1, stopped on pg2, failing on pg3, not started on pg4, and not used by batman
  interval: 1m
  input_series:
  - {series: 'patroni_version{scope="shop",name="pg1"}', values: 40105x30}
  - {series: 'patroni_version{scope="shop",name="pg2"}', values: 40105x30}
  - {series: 'patroni_version{scope="shop",name="pg3"}', values: 40105x30}
  - {series: 'patroni_version{scope="shop",name="pg4"}', values: 40105x30}
  - {series: 'patroni_version{scope="batman",name="pg1"}', values: 40105x30}
  - {series: 'patroni_maintenance_last_run_timestamp_seconds{scope="shop",name="pg1"}', values: 0+60x30}
  - {series: 'patroni_maintenance_failing_jobs{scope="shop",name="pg1"}', values: 0x30}
  - {series: 'patroni_maintenance_last_run_timestamp_seconds{scope="shop",name="pg2"}', values: 0x30}
  - {series: 'patroni_maintenance_failing_jobs{scope="shop",name="pg2"}', values: 0x30}
  - {series: 'patroni_maintenance_last_run_timestamp_seconds{scope="shop",name="pg3"}', values: 0+60x30}
  - {series: 'patroni_maintenance_failing_jobs{scope="shop",name="pg3"}', values: 1x30}
  alert_rule_test:
  - eval_time: 20m
    alertname: PatroniMaintenanceFailing
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, name: pg2}
      exp_annotations: {summary: 'patroni-care on pg2 in shop is stopped or failing'}
    - exp_labels: {severity: warning, scope: shop, name: pg3}
      exp_annotations: {summary: 'patroni-care on pg3 in shop is stopped or failing'}
    - exp_labels: {severity: warning, scope: shop, name: pg4}
      exp_annotations: {summary: 'patroni-care on pg4 in shop is stopped or failing'}
