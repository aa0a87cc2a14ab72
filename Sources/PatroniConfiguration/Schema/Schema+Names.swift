// Valid names that are not declared as settings, such as legacy forms.

import PatroniClusterModel

extension Schema {
    /// Legacy names, which ``LegacyConfigurationSyntax`` converts to the current ones.
    static let legacyPaths = [
        "ctl.auth", "etcd.discovery_srv", "etcd.srv_domain", "etcd3.discovery_srv", "etcd3.srv_domain",
        "postgresql.name", "postgresql.pg_rewind", "postgresql.replication", "postgresql.superuser",
        "restapi.auth", "zookeeper.exhibitor",
    ]

    static let localNames = KnownSettingNames(
        localSettings.map(\.path) + legacyPaths + unsupportedDCSTypes)
    /// The valid names in the dynamic configuration. They include all `postgresql` settings except the few that are
    /// local only (CFG-017, CFG-232).
    static let dynamicNames = KnownSettingNames(
        (dynamicSettings + postgresSettings.filter { !localOnlyPostgresKeys.contains($0.pathComponents[1]) }).map(
            \.path)
            + Array(legacyDynamicNames.values) + [
                "permanent_replication_slots", "permanent_slots",
            ] + DynamicSettings.recordKeys)
}
