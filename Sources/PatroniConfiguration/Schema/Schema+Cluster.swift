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
                "consul.verify", .flag, default: true, env: "CONSUL_VERIFY",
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
                "consul.register_service", .flag, default: false, env: "CONSUL_REGISTER_SERVICE",
                help: "Whether members are services of Consul's, by the cluster's name."),
            Setting("consul.service_tags", .list, env: "CONSUL_SERVICE_TAGS", help: "Their tags, besides the role."),
            Setting(
                "consul.service_check_interval", .text, default: "5s", env: "CONSUL_SERVICE_CHECK_INTERVAL",
                help: "How often Consul asks the REST API."),
            Setting(
                "consul.service_check_tls_server_name", .text, env: "CONSUL_SERVICE_CHECK_TLS_SERVER_NAME",
                help: "The name in the REST API's certificate."),
        ] + etcd("etcd", "ETCD") + etcd("etcd3", "ETCD3") + [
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
        ] + zookeeper("zookeeper", "ZOOKEEPER") + zookeeper("exhibitor", "EXHIBITOR")

    /// `zookeeper` and `exhibitor` share these settings: only the source of the servers' addresses differs.
    private static func zookeeper(_ section: String, _ variables: String) -> [Setting] {
        [
            Setting(
                "\(section).use_ssl", .flag, default: false, .agentRestart, env: "\(variables)_USE_SSL",
                help: "Whether ZooKeeper is spoken to through TLS."),
            Setting(
                "\(section).verify", .flag, default: true, .agentRestart, env: "\(variables)_VERIFY",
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
                "\(section).set_acls", .table, .agentRestart, env: "\(variables)_SET_ACLS",
                help: "Certificate's owner: list of CREATE, READ, WRITE, DELETE, ADMIN, ALL; none: everyone may do all."
            ),
            Setting(
                "\(section).auth_data", .table, .agentRestart, env: "\(variables)_AUTH_DATA",
                help: "How we log in: a scheme, and its secret (digest: user:password)."),
        ]
    }

    /// The sections for etcd's v2 and v3 APIs have the same settings.
    private static func etcd(_ section: String, _ variables: String) -> [Setting] {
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
                "\(section).use_proxies", .flag, default: false, .agentRestart, env: "\(variables)_USE_PROXIES",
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

    private static func seconds(
        _ path: String, _ range: ClosedRange<Int64>, _ fallback: Int64, _ help: String
    ) -> Setting {
        Setting(path, .integer(range, unit: "s"), default: .int(fallback), in: .dynamic, .nextCycle, help: help)
    }

    private static func dynamic(_ path: String, _ kind: Setting.Kind, _ fallback: JSON? = nil, _ help: String)
        -> Setting
    {
        Setting(path, kind, default: fallback, in: .dynamic, .nextCycle, help: help)
    }

    private static let anySeconds = Int64(0)...Int64.max

    static let cluster: [Setting] = [
        seconds("ttl", 20...Int64.max, 30, "How long the leader key lives without renewal."),
        seconds("loop_wait", 1...Int64.max, 10, "The longest pause between two turns."),
        seconds("retry_timeout", 3...Int64.max, 10, "How long the store or PostgreSQL may take to answer."),
        dynamic(
            "maximum_lag_on_failover", .integer(0...Int64.max, unit: "B"), 1_048_576,
            "A member further behind does not take over, in bytes."),
        dynamic(
            "maximum_lag_on_syncnode", .integer(-1...Int64.max, unit: "B"), -1,
            "A standby further behind is not synchronous."),
        dynamic("max_timelines_history", .integer(0...Int64.max), 0, "Rows of history kept; 0: all."),
        dynamic(
            "check_timeline", .flag, false,
            "A member on an older or unknown timeline is no candidate for a switchover either; on its own one on an older timeline never takes over."
        ),
        seconds("primary_start_timeout", anySeconds, 300, "How long a primary may take to start."),
        seconds("primary_stop_timeout", anySeconds, 0, "How long a stop may take in synchronous mode."),
        dynamic(
            "synchronous_mode", .choice(["off", "on", "quorum", "false", "true", "no", "yes", "0", "1"]), false,
            "Whether commits wait for standbys: off, on or quorum."),
        dynamic("synchronous_mode_strict", .flag, false, "Commits wait even when no standby is there."),
        dynamic("synchronous_node_count", .integer(0...Int64.max), 1, "How many standbys a commit waits for."),
        dynamic(
            "sealed_failover", .choice(["off", "on", "always", "false", "true", "no", "yes", "0", "1"]), true,
            "Standbys take over from a silent primary within seconds, whatever the ttl is. on: where commits wait for them; always: also where they don't."
        ),
        dynamic(
            "sealed_failover_silence", .integer(2...Int64(Int32.max), unit: "s"), nil,
            "How long the primary has to be silent for that; default: 2 where commits wait for standbys, 5 where they don't."
        ),
        dynamic("failsafe_mode", .flag, false, "The primary stays when the store is gone but all members agree."),
        seconds(
            "primary_race_backoff", anySeconds, 0,
            "How long a standby that still receives WAL waits before it races for the leader key."),
        dynamic("pause", .flag, false, "Maintenance mode."),
        dynamic("standby_cluster", .table, nil, "Where a standby cluster replicates from."),
        dynamic("standby_cluster.host", .text, nil, "The remote primary, or several hosts with commas between them."),
        dynamic("standby_cluster.port", .anything, nil, "Its port; as many as hosts, or one for all."),
        dynamic("standby_cluster.primary_slot_name", .text, nil, "The slot on the remote primary; none: no slot."),
        dynamic("standby_cluster.create_replica_methods", .list, nil, "How members are filled; default: basebackup."),
        dynamic("standby_cluster.restore_command", .text, nil, "Fetches segments of the remote's archive."),
        dynamic("standby_cluster.archive_cleanup_command", .text, nil, "Tidies up what was fetched."),
        dynamic(
            "standby_cluster.recovery_min_apply_delay", .anything, nil,
            "How long the standby leader waits before it replays."),
        dynamic("slots", .table, nil, "Permanent replication slots."),
        dynamic("ignore_slots", .anything, nil, "Slots that are left alone."),
        seconds("member_slots_ttl", anySeconds, 1800, "How long slots of absent members are kept."),
    ]

    static let dynamicPostgres: [Setting] =
        [dynamic("postgresql.use_slots", .flag, true, "Members stream through replication slots.")]
        + postgres.filter { $0.location == .both }

    /// The legacy names of dynamic settings (CFG-211, CFG-212). The current name takes precedence.
    static let legacyDynamicNames = [
        "primary_start_timeout": "master_start_timeout", "primary_stop_timeout": "master_stop_timeout",
    ]
}
