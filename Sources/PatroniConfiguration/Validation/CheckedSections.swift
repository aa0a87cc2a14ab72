// The settings that `patroni --validate-config` checks or requires, as in Patroni 4.1.6 (CFG-298). The check for a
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
                "dateformat", "deduplicate_heartbeat_logs", "dir", "file_num", "file_size", "format", "level",
                "loggers", "max_queue_size", "mode", "static_fields", "traceback_level", "type",
            ]),
        .init(path: "ctl", optionalKeys: ["cacert", "certfile", "insecure", "keyfile", "keyfile_password"]),
        .init(
            path: "restapi", isRequired: true, requiredKeys: ["listen", "connect_address"],
            optionalKeys: [
                "allowlist", "allowlist_include_members", "cafile", "certfile", "ciphers", "handshake_timeout",
                "http_extra_headers", "https_extra_headers", "keyfile", "keyfile_password", "request_queue_size",
                "request_timeout", "server_tokens", "thread_pool_size", "verify_client",
            ]),
        .init(path: "restapi.authentication", requiredKeys: ["username", "password"]),
        .init(path: "watchdog", optionalKeys: ["device", "mode", "safety_margin"]),
        .init(
            path: "tags",
            optionalKeys: [
                "clonefrom", "failover_priority", "nofailover", "noloadbalance", "nostream", "nosync", "replicatefrom",
                "sync_priority",
            ], mutuallyExclusive: [["nofailover", "failover_priority"], ["nosync", "sync_priority"]]),
        .init(path: "citus", requiredKeys: ["database", "group"]),
    ]

    private static let dcsSections: [SectionValidationRules] =
        [
            .init(
                path: "consul", atLeastOneOfKeys: ["host", "url"],
                optionalKeys: [
                    "cacert", "cert", "checks", "consistency", "dc", "key", "port", "register_service", "scheme",
                    "service_check_interval", "service_check_tls_server_name", "service_tags", "token", "verify",
                ]),
            .init(path: "exhibitor", requiredKeys: ["hosts", "port"], optionalKeys: ["poll_interval"]),
            .init(
                path: "zookeeper", requiredKeys: ["hosts"],
                optionalKeys: ["auth_data", "cacert", "cert", "key", "key_password", "set_acls", "use_ssl", "verify"]),
            .init(
                path: "kubernetes", requiredKeys: ["labels"],
                optionalKeys: [
                    "bootstrap_labels", "bypass_api_service", "cacert", "follower_label_value", "leader_label_value",
                    "namespace", "pod_ip", "ports", "retriable_http_codes", "role_label", "scope_label",
                    "standby_leader_label_value", "tmp_role_label", "use_endpoints",
                ]),
        ]
        + ["etcd", "etcd3"].map { dcs in
            .init(
                path: dcs, atLeastOneOfKeys: ["host", "hosts", "srv", "srv_suffix", "url", "proxy"],
                optionalKeys: ["cacert", "cert", "key", "password", "protocol", "username", "verify"])
        }

    private static let bootstrapSections: [SectionValidationRules] = [
        .init(path: "bootstrap", optionalKeys: ["initdb", "method"]),
        .init(
            path: "bootstrap.dcs", isRequired: true,
            optionalKeys: [
                "loop_wait", "manage_synchronized_standby_slots", "maximum_lag_on_failover", "maximum_lag_on_syncnode",
                "member_slots_ttl", "primary_start_timeout", "primary_stop_timeout", "retry_timeout",
                "synchronous_cross_site", "synchronous_mode", "synchronous_mode_strict",
                "synchronous_mode_strict_wildcard", "synchronous_node_count", "ttl",
            ]),
        .init(
            path: "bootstrap.dcs.postgresql",
            optionalKeys: ["pg_ctl_timeout", "pg_hba", "pg_hosts", "pg_ident", "use_pg_rewind", "use_slots"]),
        .init(path: "bootstrap.dcs.postgresql.parameters", optionalKeys: Schema.bootstrapParameterRanges.map(\.name)),
        .init(
            path: "bootstrap.dcs.standby_cluster", atLeastOneOfKeys: ["host", "port", "restore_command"],
            optionalKeys: [
                "archive_cleanup_command", "create_replica_methods", "primary_slot_name", "recovery_min_apply_delay",
            ]),
    ]

    private static let postgresSections: [SectionValidationRules] = [
        .init(
            path: "postgresql", isRequired: true, requiredKeys: ["listen", "connect_address", "data_dir"],
            optionalKeys: ["pg_ctl_timeout", "pg_hba", "pg_hosts", "pg_ident", "proxy_address", "use_pg_rewind"]),
        .init(path: "postgresql.authentication", isRequired: true),
        .init(
            path: "postgresql.authentication.replication", isRequired: true, requiredKeys: ["username"],
            optionalKeys: ["password"]),
        .init(
            path: "postgresql.authentication.superuser", isRequired: true, requiredKeys: ["username"],
            optionalKeys: ["password"]),
        .init(path: "postgresql.authentication.rewind", requiredKeys: ["username"], optionalKeys: ["password"]),
        .init(path: "postgresql.bin_name", optionalKeys: Schema.postgresBinaryNames.sorted()),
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
