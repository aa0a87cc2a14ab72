# yaml-language-server: $schema=/usr/share/patroni-swift/patroni.schema.json
# /etc/patroni/restore.yml on the first member, to bootstrap a cluster from a backup. Remove the file afterwards.
# Keep `bootstrap` as the last section, because the restore procedure appends `bootstrap.dcs` to this file.
bootstrap:
  method: pgbackrest
  pgbackrest:
    # Recovers to the end of the archive. For point-in-time recovery, add these options, including the time zone.
    # Without --target-action, the cluster stays read-only at the target.
    #   --type=time --target="2026-12-17 03:14:00+00" --target-action=promote
    command: pgbackrest --stanza=main restore
    no_params: true
    # Keep the recovery target that pgBackRest has written.
    keep_existing_recovery_conf: true
