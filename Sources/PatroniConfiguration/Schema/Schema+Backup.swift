// The backup settings. Secrets are local, and everything else is in the dynamic configuration.

import PatroniSupport

extension Schema {
    static let localBackupSettings: [Setting] = [
        Setting("backup.s3_key", .text, env: "BACKUP_S3_KEY", help: "Access key ID for an S3 backup repository."),
        Setting("backup.s3_secret", .text, env: "BACKUP_S3_SECRET", help: "Secret access key for backup.s3_key."),
        Setting(
            "backup.s3_cacert", .text, env: "BACKUP_S3_CACERT",
            help: "CA certificate file (PEM) used to verify the S3 endpoint, if the system does not trust its CA."),
        Setting(
            "backup.passphrase", .text, env: "BACKUP_PASSPHRASE",
            help: "Encrypts the backup repository. It must be the same on all members, and cannot be changed later."),
        Setting(
            "backup.manage_stanza", .boolean, default: false, env: "BACKUP_MANAGE_STANZA",
            help: """
                With your own pgBackRest configuration, let the leader create a missing stanza, connect with the \
                agent's credentials, and apply backup.keep_days to the first repository. The Helm chart sets this.
                """
        ),
        Setting(
            "backup.work_dir", .text, env: "BACKUP_WORK_DIR",
            help: """
                Directory for pgBackRest's configuration and lock files. Defaults to the path of the data directory \
                with the suffix .pgbackrest.
                """
        ),
    ]

    static let dynamicBackupSettings: [Setting] = [
        backupSetting(
            "repository", .text, nil,
            "Shared directory or S3 URL of the pgBackRest repository. Set it with \"patronictl backup setup\"."),
        backupSetting(
            "stanza", .text, nil,
            """
            Name of the pgBackRest stanza. Defaults to the cluster name. If backup.repository is not set, the stanza \
            is read from your own pgBackRest configuration.
            """
        ),
        backupSetting(
            "interval_hours", .integer(0...8760), 24, "Hours between scheduled backups. 0 disables the schedule."),
        backupSetting("hour", .integer(0...23), 1, "Hour of the day (UTC) at which a scheduled backup starts."),
        backupSetting(
            "full_every_days", .integer(1...3650), 7,
            "Days between full backups. The other scheduled backups are differential."),
        backupSetting(
            "keep_days", .integer(1...36500), 14,
            "Recovery window in days. Backups and WAL expire when no recovery within the window needs them."),
        backupSetting(
            "verify_every_days", .integer(0...3650), 0, "Days between scheduled restore tests. 0 disables them."),
        backupSetting(
            "max_age_hours", .integer(1...87600), nil,
            """
            Age in hours at which the latest backup is reported as overdue. Defaults to backup.interval_hours plus 6, \
            or to 30 if the schedule is disabled.
            """
        ),
    ]

    private static func backupSetting(
        _ name: String, _ type: Setting.SettingValueType, _ fallback: JSON?, _ help: String
    ) -> Setting {
        Setting("backup.\(name)", type, default: fallback, in: .dynamic, .nextCycle, help: help)
    }
}
