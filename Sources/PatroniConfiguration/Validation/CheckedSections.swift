// The settings that `patroni --validate-config` checks or requires, as in Patroni 4.1.5 (CFG-298). The check for a
// value follows from its kind in the schema, except for those in `ValueChecksByPath`.

/// The validation rules for one section of the configuration file. Keys that the rules do not list are not checked
/// (CFG-299).
struct SectionValidationRules: Sendable {
    var path: String
    var isRequired = false
    var requiredKeys: [String] = []
    /// Keys of which at least one is required.
    var atLeastOneOfKeys: [String] = []
    var optionalKeys: [String] = []
    /// Pairs of keys that must not both be present.
    var mutuallyExclusive: [[String]] = []

    static let all: [SectionValidationRules] = agentSections + dcsSections + bootstrapSections + postgresSections

    private static let agentSections: [SectionValidationRules] = [
        .init(
            path: "", requiredKeys: ["name", "scope"], atLeastOneOfKeys: Schema.patroniDCSTypes,
            optionalKeys: ["site", "thread_pool_size", "thread_stack_size"]),
        .init(
            path: "log",
            optionalKeys: [
                "type", "level", "traceback_level", "format", "dateformat", "static_fields", "max_queue_size", "dir",
                "file_num", "file_size", "mode", "loggers", "deduplicate_heartbeat_logs",
            ]),
        .init(path: "ctl", optionalKeys: ["insecure", "cacert", "certfile", "keyfile", "keyfile_password"]),
        .init(
            path: "restapi", isRequired: true, requiredKeys: ["listen", "connect_address"],
            optionalKeys: [
                "thread_pool_size", "certfile", "keyfile", "keyfile_password", "cafile", "ciphers", "verify_client",
                "allowlist", "allowlist_include_members", "http_extra_headers", "https_extra_headers",
                "request_queue_size", "server_tokens",
            ]),
        .init(path: "restapi.authentication", requiredKeys: ["username", "password"]),
        .init(path: "watchdog", optionalKeys: ["mode", "device", "safety_margin"]),
        .init(
            path: "tags",
            optionalKeys: [
                "nofailover", "failover_priority", "clonefrom", "noloadbalance", "replicatefrom", "nosync",
                "sync_priority", "nostream",
            ], mutuallyExclusive: [["nofailover", "failover_priority"], ["nosync", "sync_priority"]]),
        .init(path: "citus", requiredKeys: ["database", "group"]),
    ]

    private static let dcsSections: [SectionValidationRules] =
        [
            .init(
                path: "consul", atLeastOneOfKeys: ["host", "url"],
                optionalKeys: [
                    "port", "scheme", "token", "verify", "cacert", "cert", "key", "dc", "checks", "register_service",
                    "service_tags", "service_check_interval", "service_check_tls_server_name", "consistency",
                ]),
            .init(path: "exhibitor", requiredKeys: ["hosts", "port"], optionalKeys: ["poll_interval"]),
            .init(
                path: "zookeeper", requiredKeys: ["hosts"],
                optionalKeys: ["use_ssl", "cacert", "cert", "key", "key_password", "verify", "set_acls", "auth_data"]),
            .init(
                path: "kubernetes", requiredKeys: ["labels"],
                optionalKeys: [
                    "bypass_api_service", "namespace", "scope_label", "role_label", "leader_label_value",
                    "follower_label_value", "standby_leader_label_value", "tmp_role_label", "use_endpoints", "pod_ip",
                    "ports", "cacert", "retriable_http_codes", "bootstrap_labels",
                ]),
        ]
        + ["etcd", "etcd3"].map { dcs in
            .init(
                path: dcs, atLeastOneOfKeys: ["host", "hosts", "srv", "srv_suffix", "url", "proxy"],
                optionalKeys: ["protocol", "username", "password", "cacert", "cert", "key"])
        }

    private static let bootstrapSections: [SectionValidationRules] = [
        .init(path: "bootstrap", optionalKeys: ["initdb", "method"]),
        .init(
            path: "bootstrap.dcs", isRequired: true,
            optionalKeys: [
                "ttl", "loop_wait", "retry_timeout", "maximum_lag_on_failover", "maximum_lag_on_syncnode",
                "member_slots_ttl", "primary_start_timeout", "primary_stop_timeout", "synchronous_mode",
                "synchronous_mode_strict", "synchronous_node_count", "synchronous_cross_site",
                "manage_synchronized_standby_slots", "synchronous_mode_strict_wildcard",
            ]),
        .init(
            path: "bootstrap.dcs.postgresql",
            optionalKeys: ["use_pg_rewind", "pg_hba", "pg_ident", "pg_ctl_timeout", "use_slots"]),
        .init(path: "bootstrap.dcs.postgresql.parameters", optionalKeys: Schema.bootstrapParameterRanges.map(\.name)),
        .init(
            path: "bootstrap.dcs.standby_cluster", atLeastOneOfKeys: ["host", "port", "restore_command"],
            optionalKeys: [
                "primary_slot_name", "create_replica_methods", "archive_cleanup_command", "recovery_min_apply_delay",
            ]),
    ]

    private static let postgresSections: [SectionValidationRules] = [
        .init(
            path: "postgresql", isRequired: true, requiredKeys: ["listen", "connect_address", "data_dir"],
            optionalKeys: ["proxy_address", "pg_hba", "pg_ident", "pg_ctl_timeout", "use_pg_rewind"]),
        .init(path: "postgresql.authentication", isRequired: true),
        .init(
            path: "postgresql.authentication.replication", isRequired: true, requiredKeys: ["username"],
            optionalKeys: ["password"]),
        .init(
            path: "postgresql.authentication.superuser", isRequired: true, requiredKeys: ["username"],
            optionalKeys: ["password"]),
        .init(path: "postgresql.authentication.rewind", requiredKeys: ["username"], optionalKeys: ["password"]),
        .init(path: "postgresql.bin_name", optionalKeys: Schema.postgresBinaryNames),
        .init(path: "postgresql.parameters", optionalKeys: ["unix_socket_directories"]),
    ]
}

extension Schema {
    /// The DCS sections that Patroni supports.
    static let patroniDCSTypes = (supportedDCSTypes + unsupportedDCSTypes).filter { $0 != "embedded" }.sorted()

    /// The PostgreSQL parameters that are checked for a new cluster (CFG-303).
    static let bootstrapParameterRanges: [(name: String, range: ClosedRange<Int64>)] =
        [("max_connections", 1...262_143), ("max_locks_per_transaction", 10...2_147_483_647)]
        + [
            "max_prepared_transactions", "max_replication_slots", "max_wal_senders", "max_worker_processes",
        ].map { ($0, 0...262_143) }
}
