// The DCS settings and the settings of the dynamic configuration.

import PatroniSupport

extension Schema {
    static let dcsSettings: [Setting] =
        [
            Setting(
                "embedded.path", .text, .agentRestart, env: "EMBEDDED_PATH",
                help: "The store's file, shared by the members on this machine."),
            Setting(
                "consul.host", .address(defaultPort: 8500), .agentRestart, env: "CONSUL_HOST", help: "Consul's agent."),
            Setting(
                "consul.port", .integer(1...65535), default: 8500, .agentRestart, env: "CONSUL_PORT", help: "Its port."),
            Setting("consul.url", .text, .agentRestart, env: "CONSUL_URL", help: "Consul's agent as a URL."),
            Setting(
                "consul.scheme", .choice(["http", "https"]), default: "http", .agentRestart, env: "CONSUL_SCHEME",
                help: "http or https."),
            Setting("consul.token", .text, env: "CONSUL_TOKEN", help: "What Consul's ACLs know us by."),
            Setting(
                "consul.verify", .boolean, default: true, env: "CONSUL_VERIFY",
                help: "Whether its certificate is verified; with cacert it always is."),
            Setting("consul.cacert", .text, env: "CONSUL_CACERT", help: "Who may sign its certificate (PEM)."),
            Setting("consul.cert", .text, env: "CONSUL_CERT", help: "Our certificate as a client (PEM)."),
            Setting("consul.key", .text, env: "CONSUL_KEY", help: "Its key (PEM)."),
            Setting("consul.dc", .text, env: "CONSUL_DC", help: "The data centre; none: the agent's."),
            Setting(
                "consul.consistency", .choice(["default", "consistent", "stale"]), default: "default",
                env: "CONSUL_CONSISTENCY",
                help: "How ordinary reads are answered; what decides the leadership is always read consistently."),
            Setting(
                "consul.checks", .list, .agentRestart, env: "CONSUL_CHECKS",
                help: "Consul's health checks that end a member's session, and a leader's lock with it."),
            Setting(
                "consul.register_service", .boolean, default: false, env: "CONSUL_REGISTER_SERVICE",
                help: "Whether members are services of Consul's, by the cluster's name."),
            Setting("consul.service_tags", .list, env: "CONSUL_SERVICE_TAGS", help: "Their tags, besides the role."),
            Setting(
                "consul.service_check_interval", .text, default: "5s", env: "CONSUL_SERVICE_CHECK_INTERVAL",
                help: "How often Consul asks the REST API."),
            Setting(
                "consul.service_check_tls_server_name", .text, env: "CONSUL_SERVICE_CHECK_TLS_SERVER_NAME",
                help: "The name in the REST API's certificate."),
        ] + etcdSettings(section: "etcd", variablePrefix: "ETCD")
        + etcdSettings(section: "etcd3", variablePrefix: "ETCD3") + [
            Setting(
                "zookeeper.hosts", .list, .agentRestart, env: "ZOOKEEPER_HOSTS",
                help: "ZooKeeper's servers; behind the last one the path below which everything is."),
            Setting("exhibitor.hosts", .list, .agentRestart, env: "EXHIBITOR_HOSTS", help: "Where Exhibitor runs."),
            Setting(
                "exhibitor.port", .integer(1...65535), .agentRestart, env: "EXHIBITOR_PORT",
                help: "The port of its REST API."),
            Setting(
                "exhibitor.poll_interval", .integer(1...Int64.max, unit: "s"), default: 300, .agentRestart,
                help: "How often it is asked for ZooKeeper's servers."),
        ] + zooKeeperSettings(section: "zookeeper", variablePrefix: "ZOOKEEPER")
        + zooKeeperSettings(section: "exhibitor", variablePrefix: "EXHIBITOR")

    /// `zookeeper` and `exhibitor` share these settings: only the source of the servers' addresses differs.
    private static func zooKeeperSettings(section: String, variablePrefix variables: String) -> [Setting] {
        [
            Setting(
                "\(section).use_ssl", .boolean, default: false, .agentRestart, env: "\(variables)_USE_SSL",
                help: "Whether ZooKeeper is spoken to through TLS."),
            Setting(
                "\(section).verify", .boolean, default: true, .agentRestart, env: "\(variables)_VERIFY",
                help: "Whether it matters who signed the servers' certificates."),
            Setting(
                "\(section).cacert", .text, .agentRestart, env: "\(variables)_CACERT", help: "Who may sign them (PEM)."),
            Setting(
                "\(section).cert", .text, .agentRestart, env: "\(variables)_CERT",
                help: "Our certificate as a client (PEM)."),
            Setting("\(section).key", .text, .agentRestart, env: "\(variables)_KEY", help: "Its key (PEM)."),
            Setting(
                "\(section).key_password", .text, .agentRestart, env: "\(variables)_KEY_PASSWORD",
                help: "The password of that key."),
            Setting(
                "\(section).set_acls", .mapping, .agentRestart, env: "\(variables)_SET_ACLS",
                help: "Certificate's owner: list of CREATE, READ, WRITE, DELETE, ADMIN, ALL; none: everyone may do all."
            ),
            Setting(
                "\(section).auth_data", .mapping, .agentRestart, env: "\(variables)_AUTH_DATA",
                help: "How we log in: a scheme, and its secret (digest: user:password)."),
        ]
    }

    /// The sections for etcd's v2 and v3 APIs have the same settings.
    private static func etcdSettings(section: String, variablePrefix variables: String) -> [Setting] {
        [
            Setting(
                "\(section).host", .address(defaultPort: 2379), .agentRestart, env: "\(variables)_HOST",
                help: "One etcd server."),
            Setting(
                "\(section).port", .integer(1...65535), default: 2379, .agentRestart, env: "\(variables)_PORT",
                help: "Its port."),
            Setting("\(section).hosts", .list, .agentRestart, env: "\(variables)_HOSTS", help: "Several etcd servers."),
            Setting("\(section).url", .text, .agentRestart, env: "\(variables)_URL", help: "One etcd server as a URL."),
            Setting(
                "\(section).proxy", .text, .agentRestart, env: "\(variables)_PROXY",
                help: "A proxy before etcd, as a URL."),
            Setting(
                "\(section).use_proxies", .boolean, default: false, .agentRestart, env: "\(variables)_USE_PROXIES",
                help: "Keep to the servers given; don't ask etcd for its members."),
            Setting(
                "\(section).srv", .text, .agentRestart, env: "\(variables)_SRV",
                help: "Domain whose SRV records name the servers; they count before host, hosts and url."),
            Setting(
                "\(section).srv_suffix", .text, .agentRestart, env: "\(variables)_SRV_SUFFIX",
                help: "Tells clusters of one domain apart: the records are _etcd-client-SUFFIX._tcp."),
            Setting(
                "\(section).protocol", .choice(["http", "https"]), default: "http", .agentRestart,
                env: "\(variables)_PROTOCOL",
                help: "http or https."),
            Setting("\(section).username", .text, env: "\(variables)_USERNAME", help: "etcd's user."),
            Setting("\(section).password", .text, env: "\(variables)_PASSWORD", help: "That user's password."),
            Setting(
                "\(section).cacert", .text, env: "\(variables)_CACERT",
                help: "Who may sign the servers' certificates (PEM)."),
            Setting("\(section).cert", .text, env: "\(variables)_CERT", help: "Our certificate as a client (PEM)."),
            Setting("\(section).key", .text, env: "\(variables)_KEY", help: "Its key (PEM)."),
        ]
    }

    private static func dynamicSecondsSetting(
        _ path: String, _ range: ClosedRange<Int64>, _ fallback: Int64, _ help: String
    ) -> Setting {
        Setting(path, .integer(range, unit: "s"), default: .int(fallback), in: .dynamic, .nextCycle, help: help)
    }

    private static func dynamicSetting(
        _ path: String, _ kind: Setting.SettingValueType, _ fallback: JSON? = nil, _ help: String
    )
        -> Setting
    {
        Setting(path, kind, default: fallback, in: .dynamic, .nextCycle, help: help)
    }

    private static let nonNegativeSecondsRange = Int64(0)...Int64.max

    static let dynamicClusterSettings: [Setting] = [
        dynamicSecondsSetting("ttl", 20...Int64.max, 30, "How long the leader key lives without renewal."),
        dynamicSecondsSetting("loop_wait", 1...Int64.max, 10, "The longest pause between two turns."),
        dynamicSecondsSetting(
            "retry_timeout", 3...Int64.max, 10, "How long the store or PostgreSQL may take to answer."),
        dynamicSetting(
            "maximum_lag_on_failover", .integer(0...Int64.max, unit: "B"), 1_048_576,
            "A member further behind does not take over, in bytes."),
        dynamicSetting(
            "maximum_lag_on_syncnode", .integer(-1...Int64.max, unit: "B"), -1,
            "A standby further behind is not synchronous."),
        dynamicSetting("max_timelines_history", .integer(0...Int64.max), 0, "Rows of history kept; 0: all."),
        dynamicSetting(
            "check_timeline", .boolean, false,
            "A member on an older or unknown timeline is no candidate for a switchover either; on its own one on an older timeline never takes over."
        ),
        dynamicSecondsSetting(
            "primary_start_timeout", nonNegativeSecondsRange, 300, "How long a primary may take to start."),
        dynamicSecondsSetting(
            "primary_stop_timeout", nonNegativeSecondsRange, 0, "How long a stop may take in synchronous mode."),
        dynamicSetting(
            "synchronous_mode", .choice(["off", "on", "quorum", "false", "true", "no", "yes", "0", "1"]), false,
            "Whether commits wait for standbys: off, on or quorum."),
        dynamicSetting("synchronous_mode_strict", .boolean, false, "Commits wait even when no standby is there."),
        dynamicSetting("synchronous_node_count", .integer(0...Int64.max), 1, "How many standbys a commit waits for."),
        dynamicSetting(
            "sealed_failover", .choice(["off", "on", "always", "false", "true", "no", "yes", "0", "1"]), true,
            "Standbys take over from a silent primary within seconds, whatever the ttl is. on: where commits wait for them; always: also where they don't."
        ),
        dynamicSetting(
            "sealed_failover_silence", .integer(2...Int64(Int32.max), unit: "s"), nil,
            "How long the primary has to be silent for that; default: 2 where commits wait for standbys, 5 where they don't."
        ),
        dynamicSetting(
            "failsafe_mode", .boolean, false, "The primary stays when the store is gone but all members agree."),
        dynamicSecondsSetting(
            "primary_race_backoff", nonNegativeSecondsRange, 0,
            "How long a standby that still receives WAL waits before it races for the leader key."),
        dynamicSetting("pause", .boolean, false, "Maintenance mode."),
        dynamicSetting("standby_cluster", .mapping, nil, "Where a standby cluster replicates from."),
        dynamicSetting(
            "standby_cluster.host", .text, nil, "The remote primary, or several hosts with commas between them."),
        dynamicSetting("standby_cluster.port", .anything, nil, "Its port; as many as hosts, or one for all."),
        dynamicSetting(
            "standby_cluster.primary_slot_name", .text, nil, "The slot on the remote primary; none: no slot."),
        dynamicSetting(
            "standby_cluster.create_replica_methods", .list, nil, "How members are filled; default: basebackup."),
        dynamicSetting("standby_cluster.restore_command", .text, nil, "Fetches segments of the remote's archive."),
        dynamicSetting("standby_cluster.archive_cleanup_command", .text, nil, "Tidies up what was fetched."),
        dynamicSetting(
            "standby_cluster.recovery_min_apply_delay", .anything, nil,
            "How long the standby leader waits before it replays."),
        dynamicSetting("slots", .mapping, nil, "Permanent replication slots."),
        dynamicSetting("ignore_slots", .anything, nil, "Slots that are left alone."),
        dynamicSecondsSetting(
            "member_slots_ttl", nonNegativeSecondsRange, 1800, "How long slots of absent members are kept."),
    ]

    static let dynamicPostgresSettings: [Setting] =
        [dynamicSetting("postgresql.use_slots", .boolean, true, "Members stream through replication slots.")]
        + postgresSettings.filter { $0.allowedIn == .localOrDynamic }

    /// The legacy names of dynamic settings (CFG-211, CFG-212). The current name takes precedence.
    static let legacyDynamicNames = [
        "primary_start_timeout": "master_start_timeout", "primary_stop_timeout": "master_stop_timeout",
    ]
}
