# Unit tests for the rules that cases/quorum.yaml renders, with one sample per minute. scripts/test-monitoring runs them.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
- name: a healthy cluster
  interval: 1m
  input_series:
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-0"}', values: 1x90}
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-1"}', values: 0x90}
  - {series: 'patroni_standby_leader{namespace="databases",scope="demo",name="demo-0"}', values: 0x90}
  - {series: 'patroni_postgres_running{namespace="databases",scope="demo",name="demo-0"}', values: 1x90}
  - {series: 'patroni_replica{namespace="databases",scope="demo",name="demo-0"}', values: 0x90}
  - {series: 'patroni_replica{namespace="databases",scope="demo",name="demo-1"}', values: 1x90}
  - {series: 'patroni_sync_standby{namespace="databases",scope="demo",name="demo-1"}', values: 0x90}
  - {series: 'patroni_quorum_standby{namespace="databases",scope="demo",name="demo-1"}', values: 1x90}
  - {series: 'patroni_postgres_streaming{namespace="databases",scope="demo",name="demo-0"}', values: 0x90}
  - {series: 'patroni_postgres_streaming{namespace="databases",scope="demo",name="demo-1"}', values: 1x90}
  - {series: 'patroni_postgres_timeline{namespace="databases",scope="demo",name="demo-0"}', values: 7x90}
  - {series: 'patroni_xlog_location{namespace="databases",scope="demo",name="demo-0"}', values: 900000000x90}
  - {series: 'patroni_xlog_location{namespace="databases",scope="demo",name="demo-1"}', values: 0x90}
  - {series: 'patroni_xlog_replayed_location{namespace="databases",scope="demo",name="demo-0"}', values: 0x90}
  - {series: 'patroni_xlog_replayed_location{namespace="databases",scope="demo",name="demo-1"}', values: 899000000x90}
  - {series: 'patroni_dcs_last_seen{namespace="databases",scope="demo",name="demo-0"}', values: 0+60x90}
  - {series: 'patroni_writes_blocked{namespace="databases",scope="demo",name="demo-0"}', values: 0x90}
  # One attempt has failed once.
  - {series: 'pg_stat_archiver_failed_count{namespace="databases",pod="demo-0"}', values: 0x70 1x20}
  # Another cluster must not trigger this release's alerts.
  - {series: 'patroni_primary{namespace="databases",scope="other",name="other-0"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 80m, alertname: PatroniNoPrimary}
  - {eval_time: 80m, alertname: PatroniTwoPrimaries}
  - {eval_time: 80m, alertname: PatroniNoSynchronousStandby}
  - {eval_time: 80m, alertname: PatroniWritesBlocked}
  - {eval_time: 80m, alertname: PatroniReplicaNotStreaming}
  - {eval_time: 80m, alertname: PatroniReplicaBehind}
  - {eval_time: 80m, alertname: PatroniStoreSilent}
  - {eval_time: 80m, alertname: PatroniChangesPrimaryOften}
  - {eval_time: 74m, alertname: PatroniArchivingFails}
  - {eval_time: 80m, alertname: PatroniArchivingFails}
- name: all members are unreachable
  interval: 1m
  input_series:
  - {series: 'patroni_primary{namespace="databases",scope="other",name="other-0"}', values: 1x30}
  alert_rule_test:
  - eval_time: 20m
    alertname: PatroniNoPrimary
    exp_alerts:
    - exp_labels: {severity: critical, scope: demo, namespace: databases}
      exp_annotations: {summary: 'demo has no primary, or its primary is unreachable'}
  - eval_time: 20m
    alertname: PatroniMemberMissing
    exp_alerts:
    - exp_labels: {severity: warning, scope: demo}
      exp_annotations: {summary: 'PostgreSQL is not running on all members of demo'}
- name: two primaries, and a replica that has stopped
  interval: 1m
  input_series:
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-0"}', values: 1x30}
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-1"}', values: 1x30}
  - {series: 'patroni_replica{namespace="databases",scope="demo",name="demo-2"}', values: 1x30}
  - {series: 'patroni_postgres_streaming{namespace="databases",scope="demo",name="demo-2"}', values: 0x30}
  - {series: 'patroni_xlog_location{namespace="databases",scope="demo",name="demo-0"}', values: 900000000x30}
  - {series: 'patroni_xlog_replayed_location{namespace="databases",scope="demo",name="demo-2"}', values: 5x30}
  - {series: 'patroni_writes_blocked{namespace="databases",scope="demo",name="demo-0"}', values: 1x30}
  alert_rule_test:
  - eval_time: 20m
    alertname: PatroniWritesBlocked
    exp_alerts:
    - exp_labels: {severity: critical, namespace: databases, scope: demo, name: demo-0}
      exp_annotations: {summary: 'New clients cannot write to demo'}
  - eval_time: 20m
    alertname: PatroniTwoPrimaries
    exp_alerts:
    - exp_labels: {severity: critical, scope: demo}
      exp_annotations: {summary: 'Split-brain: more than one member of demo reports that it is the primary'}
  - eval_time: 20m
    alertname: PatroniReplicaNotStreaming
    exp_alerts:
    - exp_labels: {severity: warning, scope: demo, namespace: databases, name: demo-2}
      exp_annotations: {summary: 'The replica demo-2 in demo is not streaming'}
  - eval_time: 20m
    alertname: PatroniReplicaBehind
    exp_alerts:
    - exp_labels: {severity: warning, scope: demo, namespace: databases, name: demo-2}
      exp_annotations: {summary: 'The replica demo-2 in demo has high replay lag'}
- name: the archive is unreachable
  interval: 1m
  input_series:
  - {series: 'pg_stat_archiver_failed_count{namespace="databases",pod="demo-0"}', values: 0+3x30}
  - {series: 'pg_stat_archiver_failed_count{namespace="databases",pod="demo-1"}', values: 7x30}
  - {series: 'pg_stat_archiver_failed_count{namespace="databases",pod="demo-more-0"}', values: 0+3x30}
  alert_rule_test:
  - {eval_time: 5m, alertname: PatroniArchivingFails}
  - eval_time: 20m
    alertname: PatroniArchivingFails
    exp_alerts:
    - exp_labels: {severity: critical, scope: demo, namespace: databases, pod: demo-0}
      exp_annotations: {summary: 'WAL archiving is failing in demo, so WAL is filling the disk'}
- name: one failover skips ten timeline IDs
  interval: 1m
  input_series:
  - {series: 'patroni_postgres_timeline{namespace="databases",scope="demo",name="demo-0"}', values: 2x69 0x20}
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-0"}', values: 1x69 0x20}
  - {series: 'patroni_standby_leader{namespace="databases",scope="demo",name="demo-0"}', values: 0x90}
  - {series: 'patroni_postgres_timeline{namespace="databases",scope="demo",name="demo-1"}', values: 2x69 13x20}
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-1"}', values: 0x69 1x20}
  - {series: 'patroni_standby_leader{namespace="databases",scope="demo",name="demo-1"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 80m, alertname: PatroniChangesPrimaryOften}
- name: the primary restarts three times while a replica is on an older timeline
  interval: 1m
  input_series:
  - {series: 'patroni_postgres_timeline{namespace="databases",scope="demo",name="demo-0"}', values: 7x64 0 7x4 0 7x4 0 7x12}
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-0"}', values: 1x64 0 1x4 0 1x4 0 1x12}
  - {series: 'patroni_standby_leader{namespace="databases",scope="demo",name="demo-0"}', values: 0x90}
  - {series: 'patroni_postgres_timeline{namespace="databases",scope="demo",name="demo-1"}', values: 3x90}
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-1"}', values: 0x90}
  - {series: 'patroni_standby_leader{namespace="databases",scope="demo",name="demo-1"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 70m, alertname: PatroniChangesPrimaryOften}
  - {eval_time: 85m, alertname: PatroniChangesPrimaryOften}
- name: three failovers in ten minutes
  interval: 1m
  input_series:
  - {series: 'patroni_postgres_timeline{namespace="databases",scope="demo",name="demo-0"}', values: 2x9 3x4 4x4 5x70}
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-0"}', values: 1x9 0x4 1x4 0x70}
  - {series: 'patroni_standby_leader{namespace="databases",scope="demo",name="demo-0"}', values: 0x90}
  - {series: 'patroni_postgres_timeline{namespace="databases",scope="demo",name="demo-1"}', values: 2x9 3x4 4x4 5x70}
  - {series: 'patroni_primary{namespace="databases",scope="demo",name="demo-1"}', values: 0x9 1x4 0x4 1x70}
  - {series: 'patroni_standby_leader{namespace="databases",scope="demo",name="demo-1"}', values: 0x90}
  alert_rule_test:
  - {eval_time: 19m, alertname: PatroniChangesPrimaryOften}
  - eval_time: 21m
    alertname: PatroniChangesPrimaryOften
    exp_alerts:
    - exp_labels: {severity: warning, scope: demo}
      exp_annotations: {summary: 'demo has had more than two failovers or switchovers in an hour'}
  - {eval_time: 75m, alertname: PatroniChangesPrimaryOften}
- name: an agent is unreachable, and there is no synchronous standby
  interval: 1m
  input_series:
  - {series: 'up{namespace="databases",pod="demo-1",container="patroni",instance="10.1.0.2:8008"}', values: 0x30}
  - {series: 'up{namespace="databases",pod="demo-1",container="exporter"}', values: 0x30}
  - {series: 'up{namespace="databases",pod="demo-more-0",container="patroni"}', values: 0x30}
  - {series: 'patroni_sync_standby{namespace="databases",scope="demo",name="demo-0"}', values: 0x30}
  - {series: 'patroni_quorum_standby{namespace="databases",scope="demo",name="demo-0"}', values: 0x30}
  - {series: 'patroni_sealed_failover_possible{namespace="databases",scope="demo",name="demo-0"}', values: 0x30}
  alert_rule_test:
  - eval_time: 20m
    alertname: PatroniSilent
    exp_alerts:
    - exp_labels: {severity: warning, scope: demo, namespace: databases, pod: demo-1, container: patroni, instance: '10.1.0.2:8008'}
      exp_annotations: {summary: 'The agent at 10.1.0.2:8008 is unreachable'}
  - eval_time: 20m
    alertname: PatroniNoSynchronousStandby
    exp_alerts:
    - exp_labels: {severity: critical, scope: demo}
      exp_annotations: {summary: 'demo has no synchronous standby: a failover can lose data, or commits block in strict mode'}
