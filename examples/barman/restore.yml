# yaml-language-server: $schema=/usr/share/patroni-swift/patroni.schema.json
# /etc/patroni/restore.yml on the first member, to bootstrap a cluster from a backup. Remove the file afterwards.
# Keep `bootstrap` as the last section, because the restore procedure appends `bootstrap.dcs` to this file.
bootstrap:
  method: barman
  barman:
    # The Barman host (10.0.0.9) copies the latest backup to this node (10.0.0.1).
    # For point-in-time recovery, add these options after `recover`, including the time zone:
    #   --target-time '2026-12-17 03:14:00+00:00' --target-action promote
    command: ssh barman@10.0.0.9 "barman recover --target-tli latest --remote-ssh-command 'ssh postgres@10.0.0.1' main latest /var/lib/postgresql/shop"
    no_params: true
    # Keep the recovery target that Barman has written.
    keep_existing_recovery_conf: true
