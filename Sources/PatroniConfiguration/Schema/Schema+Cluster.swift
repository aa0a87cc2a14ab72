// The DCS settings and the settings of the dynamic configuration.

import PatroniClusterModel
import PatroniSupport

extension Schema {
    static let dcsSettings: [Setting] =
        [
            Setting(
                "embedded.path", .text, .agentRestart, env: "EMBEDDED_PATH",
                help: "Path of the embedded DCS file. All members must run on this host and use the same file."),
            Setting(
                "consul.host", .address(defaultPort: 8500), .agentRestart, env: "CONSUL_HOST",
                help: "Address of the Consul agent."),
            Setting(
                "consul.port", .integer(1...65535), default: 8500, .agentRestart, env: "CONSUL_PORT",
                help: "Port of the Consul agent. It overrides a port in consul.host."),
            Setting(
                "consul.url", .text, .agentRestart, env: "CONSUL_URL",
                help: "URL of the Consul agent, as an alternative to consul.host."),
            Setting(
                "consul.scheme", .choice(["http", "https"]), default: "http", .agentRestart, env: "CONSUL_SCHEME",
                help: "Protocol for connections to Consul."),
            Setting("consul.token", .text, env: "CONSUL_TOKEN", help: "Consul ACL token."),
            Setting(
                "consul.verify", .boolean, default: true, env: "CONSUL_VERIFY",
                help: """
                    Verifies the Consul server certificate. If consul.cacert is set, the certificate is always \
                    verified.
                    """
            ),
            Setting(
                "consul.cacert", .text, env: "CONSUL_CACERT",
                help: "CA certificate file (PEM) used to verify the Consul server certificate."),
            Setting("consul.cert", .text, env: "CONSUL_CERT", help: "Client certificate file (PEM) for Consul."),
            Setting("consul.key", .text, env: "CONSUL_KEY", help: "Private key file (PEM) for consul.cert."),
            Setting(
                "consul.dc", .text, env: "CONSUL_DC",
                help: "Consul datacenter. Defaults to the datacenter of the Consul agent."),
            Setting(
                "consul.consistency", .choice(["default", "consistent", "stale"]), default: "default",
                env: "CONSUL_CONSISTENCY",
                help: """
                    Consul consistency mode for ordinary reads. Reads that determine the leader always use \
                    consistent mode.
                    """
            ),
            Setting(
                "consul.checks", .list, .agentRestart, env: "CONSUL_CHECKS",
                help: """
                    Consul health checks for the member's session. If a check fails, Consul invalidates the session. \
                    On the leader, this releases the leader lock.
                    """
            ),
            Setting(
                "consul.register_service", .boolean, default: false, env: "CONSUL_REGISTER_SERVICE",
                help: "Registers the member as a Consul service that is named after the cluster."),
            Setting(
                "consul.service_tags", .list, env: "CONSUL_SERVICE_TAGS",
                help: "Tags of the Consul service, in addition to the member's role."),
            Setting(
                "consul.service_check_interval", .text, default: "5s", env: "CONSUL_SERVICE_CHECK_INTERVAL",
                help: "Interval between Consul's health checks of the REST API, with a unit, for example 5s."),
            Setting(
                "consul.service_check_tls_server_name", .text, env: "CONSUL_SERVICE_CHECK_TLS_SERVER_NAME",
                help: "TLS server name that Consul's health check expects in the REST API certificate."),
        ] + etcdSettings(section: "etcd", variablePrefix: "ETCD")
        + etcdSettings(section: "etcd3", variablePrefix: "ETCD3") + [
            Setting(
                "zookeeper.hosts", .list, .agentRestart, env: "ZOOKEEPER_HOSTS",
                help: "ZooKeeper servers, each as host:port. The last entry can end with a chroot path."),
            Setting("exhibitor.hosts", .list, .agentRestart, env: "EXHIBITOR_HOSTS", help: "Hosts that run Exhibitor."),
            Setting(
                "exhibitor.port", .integer(1...65535), .agentRestart, env: "EXHIBITOR_PORT",
                help: "Port of the Exhibitor REST API."),
            Setting(
                "exhibitor.poll_interval", .integer(1...Int64.max, unit: "s"), default: 300, .agentRestart,
                help: "Interval in seconds at which the list of ZooKeeper servers is fetched from Exhibitor."),
        ] + zooKeeperSettings(section: "zookeeper", variablePrefix: "ZOOKEEPER")
        + zooKeeperSettings(section: "exhibitor", variablePrefix: "EXHIBITOR")

    /// `zookeeper` and `exhibitor` share these settings: only the source of the servers' addresses differs.
    private static func zooKeeperSettings(section: String, variablePrefix variables: String) -> [Setting] {
        [
            Setting(
                "\(section).use_ssl", .boolean, default: false, .agentRestart, env: "\(variables)_USE_SSL",
                help: "Enables TLS for connections to ZooKeeper."),
            Setting(
                "\(section).verify", .boolean, default: true, .agentRestart, env: "\(variables)_VERIFY",
                help: "Verifies the ZooKeeper server certificates and their host names."),
            Setting(
                "\(section).cacert", .text, .agentRestart, env: "\(variables)_CACERT",
                help: "CA certificate file (PEM) used to verify the ZooKeeper server certificates."),
            Setting(
                "\(section).cert", .text, .agentRestart, env: "\(variables)_CERT",
                help: "Client certificate file (PEM) for ZooKeeper."),
            Setting(
                "\(section).key", .text, .agentRestart, env: "\(variables)_KEY",
                help: "Private key file (PEM) for \(section).cert."),
            Setting(
                "\(section).key_password", .text, .agentRestart, env: "\(variables)_KEY_PASSWORD",
                help: "Password that decrypts \(section).key."),
            Setting(
                "\(section).set_acls", .mapping, .agentRestart, env: "\(variables)_SET_ACLS",
                help: """
                    ACLs for new znodes. Maps each certificate subject to a list of permissions: CREATE, READ, \
                    WRITE, DELETE, ADMIN or ALL. If not set, access is unrestricted.
                    """
            ),
            Setting(
                "\(section).auth_data", .mapping, .agentRestart, env: "\(variables)_AUTH_DATA",
                help: "ZooKeeper credentials by authentication scheme, for example `digest: user:password`."),
        ]
    }

    /// The sections for etcd's v2 and v3 APIs have the same settings.
    private static func etcdSettings(section: String, variablePrefix variables: String) -> [Setting] {
        [
            Setting(
                "\(section).host", .address(defaultPort: 2379), .agentRestart, env: "\(variables)_HOST",
                help: "Address of a single etcd server."),
            Setting(
                "\(section).port", .integer(1...65535), default: 2379, .agentRestart, env: "\(variables)_PORT",
                help: "Port for etcd addresses that do not specify one."),
            Setting(
                "\(section).hosts", .list, .agentRestart, env: "\(variables)_HOSTS",
                help: "Addresses of the etcd servers, each as host:port."),
            Setting(
                "\(section).url", .text, .agentRestart, env: "\(variables)_URL", help: "URL of a single etcd server."),
            Setting(
                "\(section).proxy", .text, .agentRestart, env: "\(variables)_PROXY",
                help: "URL of a proxy through which to connect to etcd."),
            Setting(
                "\(section).use_proxies", .boolean, default: false, .agentRestart, env: "\(variables)_USE_PROXIES",
                help: "Connects only to the configured addresses, and disables discovery of the other etcd members."),
            Setting(
                "\(section).srv", .text, .agentRestart, env: "\(variables)_SRV",
                help: """
                    Domain whose DNS SRV records list the etcd servers. The records take precedence over host, \
                    hosts and url.
                    """
            ),
            Setting(
                "\(section).srv_suffix", .text, .agentRestart, env: "\(variables)_SRV_SUFFIX",
                help: """
                    Suffix that distinguishes several etcd clusters in one domain. The SRV records are named \
                    `_etcd-client-SUFFIX._tcp`.
                    """
            ),
            Setting(
                "\(section).protocol", .choice(["http", "https"]), default: "http", .agentRestart,
                env: "\(variables)_PROTOCOL",
                help: "Protocol for connections to etcd."),
            Setting(
                "\(section).username", .text, env: "\(variables)_USERNAME", help: "Username for etcd authentication."),
            Setting(
                "\(section).password", .text, env: "\(variables)_PASSWORD", help: "Password for etcd authentication."),
            Setting(
                "\(section).verify", .boolean, default: true, env: "\(variables)_VERIFY",
                help: "Verifies the etcd server certificates and their host names."),
            Setting(
                "\(section).cacert", .text, env: "\(variables)_CACERT",
                help:
                    "CA certificate file (PEM) used to verify the etcd server certificates. Defaults to the system's CAs."
            ),
            Setting(
                "\(section).cert", .text, env: "\(variables)_CERT", help: "Client certificate file (PEM) for etcd."),
            Setting(
                "\(section).key", .text, env: "\(variables)_KEY", help: "Private key file (PEM) for \(section).cert."),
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
        dynamicSecondsSetting(
            "ttl", 20...Int64.max, 30, "Time in seconds after which the leader lock expires unless it is renewed."),
        dynamicSecondsSetting("loop_wait", 1...Int64.max, 10, "Maximum time in seconds between two HA loop cycles."),
        dynamicSecondsSetting(
            "retry_timeout", 3...Int64.max, 10,
            "Timeout in seconds for DCS and PostgreSQL operations, including retries."),
        dynamicSetting(
            "maximum_lag_on_failover", .integer(0...Int64.max, unit: "B"), 1_048_576,
            "Maximum replication lag in bytes at which a replica is eligible for automatic failover."),
        dynamicSetting(
            "maximum_lag_on_syncnode", .integer(-1...Int64.max, unit: "B"), -1,
            """
            Maximum replication lag of a synchronous standby, in bytes. 0 or -1 means no limit. The lag is measured \
            against the most advanced replica that can be a synchronous standby. If there is only one such replica, \
            the lag is measured against the primary.
            """
        ),
        dynamicSetting(
            "max_timelines_history", .integer(0...Int64.max), 0,
            "Maximum number of timeline history entries kept in the DCS. 0 keeps all entries."),
        dynamicSetting(
            "check_timeline", .boolean, false,
            """
            Excludes members on an older or unknown timeline from both failover and switchover. If the setting is \
            absent, automatic failover still never promotes a member on an older timeline, unless it provably has every \
            synchronous commit. If it is explicitly false, such a \
            member is promoted when no member on the current timeline can be, which can lose commits.
            """
        ),
        dynamicSecondsSetting(
            "primary_start_timeout", nonNegativeSecondsRange, 300,
            """
            Time in seconds that a primary is given to start or recover before a failover. If set to 0, a crash causes \
            an immediate failover, if one is possible.
            """
        ),
        dynamicSecondsSetting(
            "primary_stop_timeout", nonNegativeSecondsRange, 0,
            """
            Time in seconds that the primary is given to stop before it is killed. Applies only in synchronous \
            mode. 0 disables this timeout.
            """
        ),
        dynamicSetting(
            "synchronous_mode", .choice(["off", "on", "quorum", "false", "true", "no", "yes", "0", "1"]), false,
            "Synchronous replication mode: off, on, or quorum for quorum commit."),
        dynamicSetting(
            "synchronous_mode_strict", .boolean, false,
            """
            Blocks commits if no synchronous standby is available, instead of falling back to asynchronous \
            replication.
            """
        ),
        dynamicSetting(
            "synchronous_mode_strict_wildcard", .boolean, false,
            """
            In strict mode, lets any replication client, such as Barman, confirm commits while no member can. \
            Patroni 4.1 always does this.
            """),
        dynamicSetting(
            "synchronous_node_count", .integer(0...Int64.max), 1,
            "Number of synchronous standbys that must confirm each commit."),
        dynamicSetting(
            "synchronous_cross_site", .choice(CrossSiteMode.allCases.map(\.rawValue)), "any",
            "Sites from which the synchronous standbys are selected, relative to the primary's site."),
        dynamicSetting(
            "manage_synchronized_standby_slots", .boolean, false,
            """
            Sets synchronized_standby_slots to the slots of the synchronous standbys, so that logical failover slots \
            never get ahead of them. Requires PostgreSQL 17 or later.
            """),
        dynamicSetting(
            "sealed_failover", .choice(["off", "on", "always", "false", "true", "no", "yes", "0", "1"]), true,
            """
            Enables sealed failover (fast failover, which does not wait for the leader lock to expire). With `on`, \
            sealed failover is used only with synchronous replication. With `always`, it is also used with \
            asynchronous replication.
            """
        ),
        dynamicSetting(
            "sealed_failover_silence", .integer(2...Int64(Int32.max), unit: "s"), 5,
            "Time in seconds for which the primary must be unreachable before a sealed failover (fast failover) starts."
        ),
        dynamicSetting(
            "failsafe_mode", .boolean, false,
            "Keeps the primary running during a DCS outage, as long as the primary can reach all other members."),
        dynamicSecondsSetting(
            "primary_race_backoff", nonNegativeSecondsRange, 0,
            """
            Time in seconds for which a replica waits before it joins the leader election, if the replica is still \
            receiving WAL from the former primary. 0 disables the delay.
            """
        ),
        dynamicSetting("pause", .boolean, false, "Enables maintenance mode, which disables automatic failover."),
        dynamicSetting(
            "standby_cluster", .mapping, nil,
            "Makes this cluster a standby cluster, and specifies the source from which it replicates."),
        dynamicSetting(
            "standby_cluster.host", .text, nil, "Host of the remote primary, or a comma-separated list of hosts."),
        dynamicSetting(
            "standby_cluster.port", .anything, nil,
            "Port of the remote primary: either one port for all hosts, or one for each host."),
        dynamicSetting(
            "standby_cluster.primary_slot_name", .text, nil,
            "Replication slot to use on the remote primary. If not set, no slot is used."),
        dynamicSetting(
            "standby_cluster.create_replica_methods", .list, nil,
            "Methods for cloning the remote primary, tried in order. Defaults to basebackup."),
        dynamicSetting(
            "standby_cluster.restore_command", .text, nil,
            "Command that fetches WAL segments from the archive of the remote primary."),
        dynamicSetting(
            "standby_cluster.archive_cleanup_command", .text, nil,
            "Command that removes WAL segments from the archive when they are no longer needed."),
        dynamicSetting(
            "standby_cluster.recovery_min_apply_delay", .anything, nil,
            "Delay before the standby leader replays WAL, in milliseconds unless a unit is given."),
        dynamicSetting(
            "slots", .mapping, nil, "Permanent replication slots, which are preserved across failovers and switchovers."
        ),
        dynamicSetting(
            "ignore_slots", .anything, nil,
            "Replication slots that other programs manage. The agent does not drop them."),
        dynamicSecondsSetting(
            "member_slots_ttl", nonNegativeSecondsRange, 1800,
            "Time in seconds for which the replication slot of an absent member is kept."),
        dynamicSetting(
            "removed_members", .list, nil, "Members that will not return. They are not reported as missing."),
    ]

    static let dynamicPostgresSettings: [Setting] =
        [
            dynamicSetting(
                "postgresql.use_slots", .boolean, true,
                "Uses replication slots for streaming replication between members.")
        ]
        + postgresSettings.filter { $0.allowedIn == .localOrDynamic }

    /// The legacy names of dynamic settings (CFG-211, CFG-212). The current name takes precedence.
    static let legacyDynamicNames = [
        "primary_start_timeout": "master_start_timeout", "primary_stop_timeout": "master_stop_timeout",
    ]
}
