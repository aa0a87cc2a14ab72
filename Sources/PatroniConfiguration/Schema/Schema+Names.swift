// Valid names that are not settings of this program: old forms, and settings that only Patroni has.

import PatroniClusterModel

extension Schema {
    /// Settings that Patroni supports and this version does not yet, neither in the file nor in the store.
    static let notYet = ["postgresql.rewind"] + perRole

    private static let perRole = ["parameters", "pg_hba", "pg_ident"].flatMap { name in
        ["primary", "replica", "standby_leader"].map { "postgresql.\(name)_\($0)" }
    }

    /// Old names, which are read as the present ones (``LegacyForms``).
    static let oldForms = [
        "ctl.auth", "etcd.discovery_srv", "etcd.srv_domain", "etcd3.discovery_srv", "etcd3.srv_domain",
        "postgresql.name", "postgresql.pg_rewind", "postgresql.replication", "postgresql.superuser",
        "restapi.auth", "zookeeper.exhibitor",
    ]

    static let localNames = KnownNames(local.map(\.path) + notYet + oldForms + missingStores)
    /// The store may set most of a member's PostgreSQL settings, with few exceptions (CFG-017, CFG-232).
    static let dynamicNames = KnownNames(
        (dynamic + postgres.filter { !localOnlyPostgres.contains($0.keys[1]) }).map(\.path) + notYet
            + Array(renamedDynamic.values) + ["permanent_replication_slots", "permanent_slots", UnconfirmedChange.key])
}
