// The settings for the local PostgreSQL server and for bootstrapping a cluster.

import PatroniSupport

extension Schema {
    static let postgresBinaryNames = [
        "pg_ctl", "initdb", "pg_controldata", "pg_basebackup", "postgres", "pg_isready", "pg_rewind",
    ]
    static let callbackNames = ["on_start", "on_stop", "on_restart", "on_reload", "on_role_change"]
    /// The event that triggers each callback, for the descriptions of the settings.
    private static let callbackTriggers = [
        "on_start": "PostgreSQL starts", "on_stop": "PostgreSQL stops", "on_restart": "PostgreSQL restarts",
        "on_reload": "PostgreSQL reloads its configuration", "on_role_change": "a promotion or demotion",
    ]
    static let authenticationSectionNames = ["superuser", "replication", "rewind"]
    /// The libpq options that a user's section accepts in addition to the username and password (CFG-028).
    package static let connectionOptions = [
        "sslmode", "sslcert", "sslkey", "sslpassword", "sslrootcert", "sslcrl", "sslcrldir", "gssencmode",
        "channel_binding", "sslnegotiation",
    ]
    /// The PostgreSQL settings that are not allowed in the dynamic configuration (CFG-017).
    static let localOnlyPostgresKeys: Set<String> = [
        "connect_address", "proxy_address", "listen", "config_dir", "data_dir", "pgpass", "authentication",
    ]

    static let postgresSettings: [Setting] =
        postgresAddressAndPathSettings + postgresAuthenticationSettings + postgresLocalOrDynamicSettings
        + postgresBinaryAndCallbackSettings + postgresRoleSettings

    private static let postgresRoleSettings: [Setting] = ServerRole.allCases.flatMap { role -> [Setting] in
        let member = role == .standbyLeader ? "standby leader" : role.rawValue
        let parameters = Setting(
            role.variant(of: "postgresql.parameters"), .mapping, in: .localOrDynamic,
            help: "Parameters that override postgresql.parameters on a \(member).")
        return [parameters]
            + RoleOverrides.fileKeys.map { key in
                Setting(
                    role.variant(of: "postgresql.\(key)"), .lines, in: .localOrDynamic,
                    help: "Replaces postgresql.\(key) on a \(member).")
            }
    }

    private static let postgresAddressAndPathSettings: [Setting] = [
        Setting(
            "postgresql.listen", .hostListWithPort(defaultPort: 5432), required: true, .postgresRestart,
            env: "POSTGRESQL_LISTEN",
            help: "Addresses and port on which PostgreSQL listens, as address[,address...]:port."),
        Setting(
            "postgresql.connect_address", .address(defaultPort: 5432), env: "POSTGRESQL_CONNECT_ADDRESS",
            help: """
                Address and port at which other members and clients reach PostgreSQL. Defaults to the first \
                address in postgresql.listen.
                """
        ),
        Setting(
            "postgresql.proxy_address", .address(defaultPort: 5432), env: "POSTGRESQL_PROXY_ADDRESS",
            help: "Address and port of this member's connection pooler, published in the DCS for service discovery."),
        Setting(
            "postgresql.data_dir", .text, required: true, .agentRestart, env: "POSTGRESQL_DATA_DIR",
            help: "Path of the PostgreSQL data directory."),
        Setting(
            "postgresql.config_dir", .text, .agentRestart, env: "POSTGRESQL_CONFIG_DIR",
            help: "Directory that contains the PostgreSQL configuration files. Defaults to the data directory."),
        Setting(
            "postgresql.config_base_name", .text, default: "postgresql", .agentRestart,
            help: "Name of the main PostgreSQL configuration file, without the suffix .conf."),
        Setting(
            "postgresql.bin_dir", .text, default: "", .agentRestart, env: "POSTGRESQL_BIN_DIR",
            help: "Directory that contains the PostgreSQL binaries. If empty, they are looked up in PATH."),
        Setting(
            "postgresql.match_data_version", .boolean, default: false, env: "POSTGRESQL_MATCH_DATA_VERSION",
            help: """
                Replace the version in bin_dir, as in /usr/lib/postgresql/17/bin, with that of the data directory, if \
                those binaries are installed. The container image sets this.
                """
        ),
        Setting(
            "postgresql.pgpass", .text, default: "~/pgpass", .agentRestart, env: "POSTGRESQL_PGPASS",
            help: "Path of the password file that the agent writes for connections to other members."),
        Setting(
            "postgresql.database", .text, default: "postgres", .agentRestart,
            help: "Database to which the agent connects."),
    ]

    private static let postgresAuthenticationSettings: [Setting] =
        [
            Setting(
                "postgresql.authentication", .mapping,
                help: "Credentials and connection options of the superuser, replication and rewind roles.")
        ]
        + authenticationSectionNames.flatMap { user in
            ["username", "password"].map { key in
                Setting(
                    "postgresql.authentication.\(user).\(key)", .text, env: "\(user)_\(key)".uppercased(),
                    help: "\(key == "username" ? "Name" : "Password") of the \(user) role.")
            }
                + connectionOptions.map { option in
                    Setting(
                        "postgresql.authentication.\(user).\(option)", .text, env: "\(user)_\(option)".uppercased(),
                        help: "Value of the libpq parameter \(option) for connections as the \(user) role.")
                }
        }

    private static let postgresBinaryAndCallbackSettings: [Setting] =
        postgresBinaryNames.map { program in
            Setting(
                "postgresql.bin_name.\(program)", .text, default: .string(program),
                env: "POSTGRESQL_BIN_\(program)".uppercased(), help: "File name of the \(program) binary.")
        }
        + callbackNames.map { event in
            Setting(
                "postgresql.callbacks.\(event)", .text, in: .localOrDynamic,
                help: "Command to run after \(callbackTriggers[event] ?? event).")
        }

    private static let postgresLocalOrDynamicSettings: [Setting] = [
        Setting(
            "postgresql.parameters", .mapping, in: .localOrDynamic,
            help: "PostgreSQL parameters that the agent writes to postgresql.conf."),
        Setting(
            "postgresql.pg_hba", .lines, in: .localOrDynamic,
            help: "Lines that the agent writes to pg_hba.conf, replacing its contents."),
        Setting(
            "postgresql.pg_hba_admits_members", .boolean, default: false, in: .localOrDynamic,
            help: """
                Adds rules to pg_hba that admit the agent's roles with their passwords, from this node and from the IP \
                addresses of the other members.
                """),
        Setting(
            "postgresql.pg_ident", .lines, in: .localOrDynamic,
            help: "Lines that the agent writes to pg_ident.conf, replacing its contents."),
        Setting(
            "postgresql.pg_hosts", .lines, in: .localOrDynamic,
            help: "Lines that the agent writes to pg_hosts.conf on PostgreSQL 19 and later, replacing its contents."),
        Setting(
            "postgresql.custom_conf", .text, in: .localOrDynamic,
            help: "Configuration file that postgresql.conf includes instead of postgresql.base.conf."),
        Setting(
            "postgresql.recovery_conf", .mapping, in: .localOrDynamic,
            help: "Additional recovery parameters for replicas, such as restore_command."),
        Setting(
            "postgresql.use_unix_socket", .boolean, default: false, in: .localOrDynamic,
            help: "Makes the agent connect to the local PostgreSQL server through a Unix socket."),
        Setting(
            "postgresql.use_unix_socket_repl", .boolean, default: false, in: .localOrDynamic,
            help: "Makes the agent use a Unix socket for replication connections to the local PostgreSQL server."),
        Setting(
            "postgresql.pg_ctl_timeout", .integer(0...Int64.max, unit: "s"), default: 60, in: .localOrDynamic,
            help: "Time in seconds to wait for PostgreSQL to start."),
        Setting(
            "postgresql.prewarm_timeout", .integer(0...300, unit: "s"), default: 0, in: .localOrDynamic,
            help: """
                Maximum time in seconds for loading the primary's cached blocks on the candidate before a switchover. \
                Requires the extension pg_prewarm. If set to 0, no blocks are loaded.
                """),
        Setting(
            "postgresql.wal_reserve_size", .integer(0...1 << 40, unit: "B"), default: 0, in: .localOrDynamic,
            help: """
                Space that the agent reserves on the WAL volume, so that PostgreSQL can be started after the volume has \
                filled up. If set to 0, no space is reserved.
                """),
        Setting(
            "postgresql.max_slot_wal_keep_percent", .integer(0...100), default: 0, in: .localOrDynamic,
            help: """
                Sets max_slot_wal_keep_size to this share of the WAL volume's current size, unless you set that \
                parameter. If set to 0, the agent sets no limit.
                """),
        Setting(
            "postgresql.pooler_config", .text,
            help: """
                The pooler.ini of the PgBouncer that the agent pauses before a stop, and monitors. Defaults to \
                /etc/pooler.ini if that file names this member.
                """),
        Setting(
            "postgresql.use_pg_rewind", .boolean, default: false, in: .localOrDynamic,
            help: "Runs pg_rewind on a member whose timeline has diverged, such as a former primary."),
        Setting(
            "postgresql.remove_data_directory_on_rewind_failure", .boolean, default: false, in: .localOrDynamic,
            help: "Deletes the data directory and reinitializes the member if pg_rewind fails."),
        Setting(
            "postgresql.remove_data_directory_on_diverged_timelines", .boolean, default: false, in: .localOrDynamic,
            help: """
                Deletes the data directory and reinitializes the member if its timeline has diverged and pg_rewind \
                cannot be used.
                """
        ),
        Setting(
            "postgresql.create_replica_methods", .list, default: ["basebackup"], in: .localOrDynamic,
            help: "Methods for creating a replica, tried in order."),
        Setting(
            "postgresql.create_replica_method", .list, in: .localOrDynamic,
            help: "Legacy name of postgresql.create_replica_methods."),
        Setting(
            "postgresql.basebackup", .commandLineOptions, in: .localOrDynamic,
            help: "Command-line options for pg_basebackup."),
        Setting(
            "postgresql.rewind", .commandLineOptions, in: .localOrDynamic,
            help: """
                Additional options for pg_rewind, without the leading hyphens, such as [debug, progress]. Options \
                that the agent controls, such as source-server and dry-run, are ignored.
                """),
        Setting(
            "postgresql.pre_promote", .text, in: .localOrDynamic,
            help: "Command to run before a promotion. A nonzero exit status cancels the promotion."
        ),
        Setting(
            "postgresql.before_stop", .text, in: .localOrDynamic,
            help: "Command to run before PostgreSQL is stopped, except in an immediate shutdown."),
        Setting(
            "postgresql.krbsrvname", .text, in: .localOrDynamic,
            help: "Kerberos service name for GSSAPI connections to PostgreSQL."),
        Setting(
            "postgresql.lost_wal.size", .integer(0...Int64.max, unit: "B"), default: 1_073_741_824, in: .localOrDynamic,
            help: """
                Maximum disk space in bytes for saving diverged WAL. Diverged WAL contains the transactions that were \
                lost in a failover (see "patronictl lost"). If set to 0, diverged WAL is not saved.
                """),
        Setting(
            "postgresql.lost_wal.days", .integer(1...36500), default: 30, in: .localOrDynamic,
            help: "Number of days for which diverged WAL (the transactions lost in a failover) is kept."),
        Setting(
            "postgresql.lost_wal.directory", .text, in: .localOrDynamic,
            help: """
                Directory in which diverged WAL (the transactions lost in a failover) is saved. Defaults to the path \
                of the data directory with the suffix .lost.
                """
        ),
    ]

    static let bootstrapSettings: [Setting] = [
        Setting(
            "bootstrap.dcs", .mapping, .bootstrap,
            help: "Initial dynamic configuration of a new cluster. It is ignored once the cluster exists."),
        Setting(
            "bootstrap.method", .text, default: "initdb", .bootstrap,
            help: """
                Method for creating a new cluster: initdb, or the name of a section under bootstrap that specifies \
                a command.
                """
        ),
        Setting("bootstrap.initdb", .commandLineOptions, .bootstrap, help: "Command-line options for initdb."),
        Setting(
            "bootstrap.pg_hba", .lines, .bootstrap,
            help: "Lines that are added to pg_hba.conf when a new cluster is created."),
        Setting(
            "bootstrap.post_bootstrap", .text, .bootstrap, help: "Command to run once after a new cluster is created."),
        Setting("bootstrap.post_init", .text, .bootstrap, help: "Legacy name of bootstrap.post_bootstrap."),
    ]
}
