# Unit tests for rules.yml, with one sample per minute. Run them with `promtool test rules rules-test.yml`.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
- name: a healthy cluster
  interval: 1m
  input_series:
  - {series: 'up{job="patroni",instance="10.0.0.1:8008"}', values: 1x90}
  - {series: 'patroni_primary{scope="shop",name="pg1"}', values: 1x90}
  - {series: 'patroni_primary{scope="shop",name="pg2"}', values: 0x90}
  - {series: 'patroni_standby_leader{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_standby_leader{scope="shop",name="pg2"}', values: 0x90}
  - {series: 'patroni_replica{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_replica{scope="shop",name="pg2"}', values: 1x90}
  - {series: 'patroni_sync_standby{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_sync_standby{scope="shop",name="pg2"}', values: 0x90}
  - {series: 'patroni_quorum_standby{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_quorum_standby{scope="shop",name="pg2"}', values: 1x90}
  - {series: 'patroni_sealed_failover_possible{scope="shop",name="pg1"}', values: 1x90}
  - {series: 'patroni_postgres_streaming{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_postgres_streaming{scope="shop",name="pg2"}', values: 1x90}
  - {series: 'patroni_postgres_running{scope="shop",name="pg1"}', values: 1x90}
  - {series: 'patroni_postgres_running{scope="shop",name="pg2"}', values: 1x90}
  - {series: 'patroni_postgres_timeline{scope="shop",name="pg1"}', values: 7x90}
  - {series: 'patroni_xlog_location{scope="shop",name="pg1"}', values: 9000000000x90}
  - {series: 'patroni_xlog_location{scope="shop",name="pg2"}', values: 0x90}
  - {series: 'patroni_xlog_replayed_location{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_xlog_replayed_location{scope="shop",name="pg2"}', values: 8999000000x90}
  - {series: 'patroni_dcs_last_seen{scope="shop",name="pg1"}', values: 0+60x90}
  # Writes block for one minute, as when a standby reconnects.
  - {series: 'patroni_writes_blocked{scope="shop",name="pg1"}', values: 0x78 1 0x11}
  # An asynchronous cluster has no synchronous standby.
  - {series: 'patroni_sync_standby{scope="billing",name="r1"}', values: 0x90}
  - {series: 'patroni_quorum_standby{scope="billing",name="r1"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 80m, alertname: PatroniNoPrimary}
  - {eval_time: 80m, alertname: PatroniTwoPrimaries}
  - {eval_time: 80m, alertname: PatroniSilent}
  - {eval_time: 80m, alertname: PatroniNoSynchronousStandby}
  - {eval_time: 80m, alertname: PatroniWritesBlocked}
  - {eval_time: 80m, alertname: PatroniStopped}
  - {eval_time: 80m, alertname: PatroniMemberMissing}
  - {eval_time: 80m, alertname: PatroniReplicaNotStreaming}
  - {eval_time: 80m, alertname: PatroniReplicaBehind}
  - {eval_time: 80m, alertname: PatroniStoreSilent}
  - {eval_time: 80m, alertname: PatroniChangesPrimaryOften}
- name: one cluster has no primary, and all members of another are unreachable
  interval: 1m
  input_series:
  - {series: 'patroni_primary{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_standby_leader{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_postgres_running{scope="shop",name="pg1"}', values: 1x90}
  - {series: 'patroni_primary{scope="billing",name="r1"}', values: 1x60 _x30}
  - {series: 'patroni_standby_leader{scope="billing",name="r1"}', values: 0x60 _x30}
  - {series: 'patroni_primary{scope="crm",name="c1"}', values: 1x90}
  - {series: 'patroni_standby_leader{scope="crm",name="c1"}', values: 0x90}
  - {series: 'patroni_postgres_running{scope="crm",name="c1"}', values: 1x90}
  alert_rule_test:
  - eval_time: 80m
    alertname: PatroniNoPrimary
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'shop has no primary, or its primary is unreachable'}
    - exp_labels: {severity: critical, scope: billing}
      exp_annotations: {summary: 'billing has no primary, or its primary is unreachable'}
- name: all members are unreachable soon after monitoring began, and stay so for hours
  interval: 1m
  input_series:
  - {series: 'up{job="patroni",instance="10.0.0.1:8008"}', values: 1x10 0x200}
  - {series: 'patroni_primary{job="patroni",instance="10.0.0.1:8008",scope="shop"}', values: 1x10 stale}
  # This cluster is removed from the scrape configuration.
  - {series: 'patroni_primary{job="patroni",instance="10.0.1.1:8008",scope="crm"}', values: 1x30 stale}
  alert_rule_test:
  - eval_time: 13m
    alertname: PatroniNoPrimary
    exp_alerts: &no-primary
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'shop has no primary, or its primary is unreachable'}
  - {eval_time: 3h, alertname: PatroniNoPrimary, exp_alerts: *no-primary}
- name: a former primary whose PostgreSQL is stopped is not counted
  interval: 1m
  input_series:
  - {series: 'patroni_primary{scope="shop",name="pg1"}', values: 1x30}
  - {series: 'patroni_standby_leader{scope="shop",name="pg1"}', values: 0x30}
  - {series: 'patroni_postgres_running{scope="shop",name="pg1"}', values: 0x30}
  - {series: 'patroni_primary{scope="shop",name="pg2"}', values: 1x10 stale}
  - {series: 'patroni_standby_leader{scope="shop",name="pg2"}', values: 0x10 stale}
  - {series: 'patroni_postgres_running{scope="shop",name="pg2"}', values: 1x10 stale}
  alert_rule_test:
  - {eval_time: 9m, alertname: PatroniTwoPrimaries}
  - {eval_time: 9m, alertname: PatroniNoPrimary}
  - {eval_time: 13m, alertname: PatroniNoPrimary, exp_alerts: *no-primary}
- name: two primaries, and a replica that has stopped
  interval: 1m
  input_series:
  - {series: 'patroni_primary{scope="shop",name="pg1"}', values: 1x30}
  - {series: 'patroni_primary{scope="shop",name="pg2"}', values: 1x30}
  # The agent of pg2 cannot query its server.
  - {series: 'patroni_postgres_running{scope="shop",name="pg2"}', values: 0x30}
  - {series: 'patroni_postgres_state{scope="shop",name="pg2"}', values: -1+0x30}
  - {series: 'patroni_replica{scope="shop",name="pg3"}', values: 1x30}
  - {series: 'patroni_sync_standby{scope="shop",name="pg3"}', values: 0x30}
  - {series: 'patroni_quorum_standby{scope="shop",name="pg3"}', values: 0x30}
  - {series: 'patroni_sealed_failover_possible{scope="shop",name="pg1"}', values: 0x30}
  - {series: 'patroni_postgres_streaming{scope="shop",name="pg3"}', values: 0x30}
  - {series: 'patroni_xlog_location{scope="shop",name="pg1"}', values: 9000000000x30}
  - {series: 'patroni_xlog_replayed_location{scope="shop",name="pg3"}', values: 5x30}
  - {series: 'patroni_writes_blocked{scope="shop",name="pg1"}', values: 1x30}
  alert_rule_test:
  - eval_time: 20m
    alertname: PatroniWritesBlocked
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop, name: pg1}
      exp_annotations: {summary: 'New clients cannot write to shop'}
  - eval_time: 20m
    alertname: PatroniTwoPrimaries
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'Split-brain: more than one member of shop reports that it is the primary'}
  - eval_time: 20m
    alertname: PatroniNoSynchronousStandby
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'shop has no synchronous standby: a failover can lose data, or commits block in strict mode'}
  - eval_time: 20m
    alertname: PatroniReplicaNotStreaming
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, name: pg3}
      exp_annotations: {summary: 'The replica pg3 in shop is not streaming'}
  - eval_time: 20m
    alertname: PatroniReplicaBehind
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, name: pg3}
      exp_annotations: {summary: 'The replica pg3 in shop has high replay lag'}
- name: one failover skips ten timeline IDs
  interval: 1m
  input_series:
  - {series: 'patroni_postgres_timeline{scope="shop",name="pg1"}', values: 2x69 0x20}
  - {series: 'patroni_primary{scope="shop",name="pg1"}', values: 1x69 0x20}
  - {series: 'patroni_standby_leader{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_postgres_timeline{scope="shop",name="pg2"}', values: 2x69 13x20}
  - {series: 'patroni_primary{scope="shop",name="pg2"}', values: 0x69 1x20}
  - {series: 'patroni_standby_leader{scope="shop",name="pg2"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 80m, alertname: PatroniChangesPrimaryOften}
- name: the primary restarts three times while a replica is on an older timeline
  interval: 1m
  input_series:
  - {series: 'patroni_postgres_timeline{scope="shop",name="pg1"}', values: 7x64 0 7x4 0 7x4 0 7x12}
  - {series: 'patroni_primary{scope="shop",name="pg1"}', values: 1x64 0 1x4 0 1x4 0 1x12}
  - {series: 'patroni_standby_leader{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_postgres_timeline{scope="shop",name="pg2"}', values: 3x90}
  - {series: 'patroni_primary{scope="shop",name="pg2"}', values: 0x90}
  - {series: 'patroni_standby_leader{scope="shop",name="pg2"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 70m, alertname: PatroniChangesPrimaryOften}
  - {eval_time: 85m, alertname: PatroniChangesPrimaryOften}
- name: three failovers in ten minutes
  interval: 1m
  input_series:
  - {series: 'patroni_postgres_timeline{scope="shop",name="pg1"}', values: 2x9 3x4 4x4 5x70}
  - {series: 'patroni_primary{scope="shop",name="pg1"}', values: 1x9 0x4 1x4 0x70}
  - {series: 'patroni_standby_leader{scope="shop",name="pg1"}', values: 0x90}
  - {series: 'patroni_postgres_timeline{scope="shop",name="pg2"}', values: 2x9 3x4 4x4 5x70}
  - {series: 'patroni_primary{scope="shop",name="pg2"}', values: 0x9 1x4 0x4 1x70}
  - {series: 'patroni_standby_leader{scope="shop",name="pg2"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 19m, alertname: PatroniChangesPrimaryOften}
  - eval_time: 21m
    alertname: PatroniChangesPrimaryOften
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop}
      exp_annotations: {summary: 'shop has had more than two failovers or switchovers in an hour'}
  - {eval_time: 75m, alertname: PatroniChangesPrimaryOften}
- name: a member becomes unreachable, and archiving fails
  interval: 1m
  input_series:
  - {series: 'patroni_postgres_running{scope="shop",name="pg1"}', values: 1x30}
  - {series: 'patroni_postgres_running{scope="shop",name="pg2"}', values: 1x5}
  # pg3 has left the cluster.
  - {series: 'patroni_postgres_running{scope="shop",name="pg3"}', values: 1x5}
  - {series: 'patroni_problem{scope="shop",name="pg1",code="member-missing",level="warning",member="pg2"}', values: _x6 1x200}
  - {series: 'pg_stat_archiver_failed_count{scope="shop",instance="10.0.0.1:9187"}', values: 0+3x30}
  - {series: 'pg_stat_archiver_failed_count{instance="unrelated:9187"}', values: 0+3x30}
  alert_rule_test:
  - {eval_time: 15m, alertname: PatroniMemberMissing}
  - eval_time: 25m
    alertname: PatroniMemberMissing
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, member: pg2}
      exp_annotations: {summary: 'The member pg2 is missing from shop'}
  - eval_time: 3h
    alertname: PatroniMemberMissing
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, member: pg2}
      exp_annotations: {summary: 'The member pg2 is missing from shop'}
  - {eval_time: 25m, alertname: PatroniProblem}
  - eval_time: 25m
    alertname: PatroniArchivingFails
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop, instance: '10.0.0.1:9187'}
      exp_annotations: {summary: 'WAL archiving is failing in shop, so WAL is filling the disk'}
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
- name: patroni-care is healthy on pg1, stopped on pg2, failing on pg3, not started on pg4, and not used by billing
  interval: 1m
  input_series:
  - {series: 'patroni_version{scope="shop",name="pg1"}', values: 40105x30}
  - {series: 'patroni_version{scope="shop",name="pg2"}', values: 40105x30}
  - {series: 'patroni_version{scope="shop",name="pg3"}', values: 40105x30}
  - {series: 'patroni_version{scope="shop",name="pg4"}', values: 40105x30}
  - {series: 'patroni_version{scope="billing",name="pg1"}', values: 40105x30}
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
- name: backups fail in shop and work in billing
  interval: 1m
  input_series:
  - {series: 'patroni_archive_failing{scope="shop",name="pg1"}', values: 1x70}
  - {series: 'patroni_backup_overdue{scope="shop",name="pg1"}', values: 1x70}
  - {series: 'patroni_backup_problems{scope="shop",name="pg1"}', values: 2x70}
  - {series: 'patroni_backup_problems{scope="shop",name="pg2"}', values: 0x70}
  - {series: 'patroni_archive_failing{scope="billing",name="pg1"}', values: 0x70}
  - {series: 'patroni_backup_overdue{scope="billing",name="pg1"}', values: 0x70}
  - {series: 'patroni_restore_test_overdue{scope="shop",name="pg1"}', values: 1x70}
  - {series: 'patroni_restore_test_overdue{scope="billing",name="pg1"}', values: 0x70}
  alert_rule_test:
  - eval_time: 15m
    alertname: PatroniArchivingFails
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'WAL archiving is failing in shop, so WAL is filling the disk'}
  - eval_time: 35m
    alertname: PatroniBackupProblem
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, name: pg1}
      exp_annotations: {summary: 'pg1 in shop reports a problem with backups or WAL archiving'}
  - eval_time: 65m
    alertname: PatroniBackupOverdue
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'shop has no recent usable backup'}
  - eval_time: 65m
    alertname: PatroniRestoreTestOverdue
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop}
      exp_annotations: {summary: 'shop has no recent successful restore test'}
- name: the virtual IP is lost in shop and served in billing
  interval: 1m
  input_series:
  - {series: 'patroni_virtual_ip_serving{scope="shop",name="pg1"}', values: 0x10}
  - {series: 'patroni_virtual_ip_ready{scope="shop",name="pg1"}', values: 0x10}
  - {series: 'patroni_virtual_ip_serving{scope="billing",name="pg1"}', values: 1x10}
  - {series: 'patroni_virtual_ip_serving{scope="billing",name="pg2"}', values: 0x10}
  - {series: 'patroni_virtual_ip_ready{scope="billing",name="pg2"}', values: 1x10}
  alert_rule_test:
  - eval_time: 2m
    alertname: PatroniVirtualIPUnavailable
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'No member of shop serves its virtual IP'}
  - eval_time: 6m
    alertname: PatroniVirtualIPNotReady
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, name: pg1}
      exp_annotations: {summary: 'pg1 in shop cannot serve the virtual IP'}
- name: every PgBouncer is down in shop, one is down in billing, and one restarts in crm
  interval: 1m
  input_series:
  - {series: 'patroni_pooler_up{scope="shop",name="pg1"}', values: 0x10}
  # This member becomes unreachable while its PgBouncer is running.
  - {series: 'patroni_pooler_up{scope="shop",name="pg2"}', values: 1 stale}
  - {series: 'patroni_pooler_up{scope="billing",name="pg1"}', values: 1x10}
  - {series: 'patroni_pooler_up{scope="billing",name="pg2"}', values: 0x10}
  - {series: 'patroni_pooler_up{scope="crm",name="pg1"}', values: 1 1 0 1x7}
  # This cluster has no PgBouncer.
  - {series: 'patroni_primary{scope="wiki",name="pg1"}', values: 1x10}
  alert_rule_test:
  - {eval_time: 1m, alertname: PatroniPoolerUnavailable}
  - eval_time: 2m
    alertname: PatroniPoolerUnavailable
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop}
      exp_annotations: {summary: 'No PgBouncer of shop serves clients'}
  - {eval_time: 4m, alertname: PatroniPoolerDown}
  - eval_time: 6m
    alertname: PatroniPoolerDown
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, name: pg1}
      exp_annotations: {summary: 'pg1 in shop reports that PgBouncer is down'}
    - exp_labels: {severity: warning, scope: billing, name: pg2}
      exp_annotations: {summary: 'pg2 in billing reports that PgBouncer is down'}
- name: problems from the catalogue, and a volume that fills up
  interval: 1m
  input_series:
  - {series: 'patroni_problem{scope="shop",name="pg1",code="disk-filling",level="warning",member="pg2"}', values: 1x30}
  - {series: 'patroni_problem{scope="shop",name="pg1",code="pending-restart",level="info"}', values: 1x30}
  - {series: 'patroni_volume_seconds_until_full{scope="shop",name="pg2",path="/data"}', values: 9000x30}
  - {series: 'patroni_volume_seconds_until_full{scope="shop",name="pg1",path="/data"}', values: 90000x30}
  # A bulk load on pg3 is fast, but its volume is only 31 % full.
  - {series: 'patroni_volume_seconds_until_full{scope="shop",name="pg3",path="/data"}', values: 900x30}
  - {series: 'patroni_volume_size_bytes{scope="shop",name="pg1",path="/data"}', values: 100x30}
  - {series: 'patroni_volume_available_bytes{scope="shop",name="pg1",path="/data"}', values: 20x30}
  - {series: 'patroni_volume_size_bytes{scope="shop",name="pg2",path="/data"}', values: 100x30}
  - {series: 'patroni_volume_available_bytes{scope="shop",name="pg2",path="/data"}', values: 20x30}
  - {series: 'patroni_volume_size_bytes{scope="shop",name="pg3",path="/data"}', values: 100x30}
  - {series: 'patroni_volume_available_bytes{scope="shop",name="pg3",path="/data"}', values: 69x30}
  alert_rule_test:
  - eval_time: 20m
    alertname: PatroniProblem
    exp_alerts:
    - exp_labels: {severity: warning, scope: shop, code: disk-filling, level: warning, member: pg2}
      exp_annotations: {summary: 'shop has the problem disk-filling: run "patronictl why"'}
  - eval_time: 20m
    alertname: PatroniDiskFilling
    exp_alerts:
    - exp_labels: {severity: critical, scope: shop, name: pg2, path: /data}
      exp_annotations: {summary: 'The volume of /data on pg2 in shop will be full within four hours'}
