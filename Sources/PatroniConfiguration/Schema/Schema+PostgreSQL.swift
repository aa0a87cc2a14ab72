// The settings for the local PostgreSQL server and for bootstrapping a cluster.

import PatroniSupport

extension Schema {
    static let postgresBinaryNames = [
        "pg_ctl", "initdb", "pg_controldata", "pg_basebackup", "postgres", "pg_isready", "pg_rewind",
    ]
    static let callbackNames = ["on_start", "on_stop", "on_restart", "on_reload", "on_role_change"]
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
        + postgresBinaryAndCallbackSettings

    private static let postgresAddressAndPathSettings: [Setting] = [
        Setting(
            "postgresql.listen", .hostListWithPort(defaultPort: 5432), required: true, .postgresRestart,
            env: "POSTGRESQL_LISTEN", help: "Where PostgreSQL listens: address[,address…]:port."),
        Setting(
            "postgresql.connect_address", .address(defaultPort: 5432), env: "POSTGRESQL_CONNECT_ADDRESS",
            help: "Where others reach PostgreSQL; default: the first address of listen."),
        Setting(
            "postgresql.proxy_address", .address(defaultPort: 5432), env: "POSTGRESQL_PROXY_ADDRESS",
            help: "Where clients reach this member's connection pooler."),
        Setting(
            "postgresql.data_dir", .text, required: true, .agentRestart, env: "POSTGRESQL_DATA_DIR",
            help: "The data directory."),
        Setting(
            "postgresql.config_dir", .text, .agentRestart, env: "POSTGRESQL_CONFIG_DIR",
            help: "Where PostgreSQL's configuration files are; default: the data directory."),
        Setting(
            "postgresql.config_base_name", .text, default: "postgresql", .agentRestart,
            help: "Name of the configuration file without .conf."),
        Setting(
            "postgresql.bin_dir", .text, default: "", .agentRestart, env: "POSTGRESQL_BIN_DIR",
            help: "Where PostgreSQL's programs are; default: in PATH."),
        Setting(
            "postgresql.pgpass", .text, default: "~/pgpass", .agentRestart, env: "POSTGRESQL_PGPASS",
            help: "The password file we write."),
        Setting("postgresql.database", .text, default: "postgres", .agentRestart, help: "The database we connect to."),
    ]

    private static let postgresAuthenticationSettings: [Setting] =
        [Setting("postgresql.authentication", .mapping, help: "How we log in to PostgreSQL.")]
        + authenticationSectionNames.flatMap { user in
            ["username", "password"].map { key in
                Setting(
                    "postgresql.authentication.\(user).\(key)", .text, env: "\(user)_\(key)".uppercased(),
                    help: "The \(user) user's \(key == "username" ? "name" : "password").")
            }
                + connectionOptions.map { option in
                    Setting(
                        "postgresql.authentication.\(user).\(option)", .text, env: "\(user)_\(option)".uppercased(),
                        help: "libpq's \(option) for the \(user) user.")
                }
        }

    private static let postgresBinaryAndCallbackSettings: [Setting] =
        postgresBinaryNames.map { program in
            Setting(
                "postgresql.bin_name.\(program)", .text, default: .string(program),
                env: "POSTGRESQL_BIN_\(program)".uppercased(), help: "Another name for \(program).")
        }
        + callbackNames.map { event in
            Setting("postgresql.callbacks.\(event)", .text, in: .localOrDynamic, help: "Command for \(event).")
        }

    private static let postgresLocalOrDynamicSettings: [Setting] = [
        Setting("postgresql.parameters", .mapping, in: .localOrDynamic, help: "PostgreSQL's parameters."),
        Setting("postgresql.pg_hba", .lines, in: .localOrDynamic, help: "Lines of pg_hba.conf."),
        Setting("postgresql.pg_ident", .lines, in: .localOrDynamic, help: "Lines of pg_ident.conf."),
        Setting(
            "postgresql.custom_conf", .text, in: .localOrDynamic,
            help: "A file included in place of postgresql.base.conf."),
        Setting("postgresql.recovery_conf", .mapping, in: .localOrDynamic, help: "More recovery settings."),
        Setting(
            "postgresql.use_unix_socket", .boolean, default: false, in: .localOrDynamic,
            help: "Connect through the Unix socket."),
        Setting(
            "postgresql.use_unix_socket_repl", .boolean, default: false, in: .localOrDynamic,
            help: "Connect through the Unix socket as the replication user too."),
        Setting(
            "postgresql.pg_ctl_timeout", .integer(0...Int64.max, unit: "s"), default: 60, in: .localOrDynamic,
            help: "How long a start is waited for, in seconds."),
        Setting(
            "postgresql.use_pg_rewind", .boolean, default: false, in: .localOrDynamic,
            help: "Repair a former primary with pg_rewind."),
        Setting(
            "postgresql.remove_data_directory_on_rewind_failure", .boolean, default: false, in: .localOrDynamic,
            help: "Make a new copy when pg_rewind failed."),
        Setting(
            "postgresql.remove_data_directory_on_diverged_timelines", .boolean, default: false, in: .localOrDynamic,
            help: "Make a new copy when the member's history went its own way."),
        Setting(
            "postgresql.create_replica_methods", .list, default: ["basebackup"], in: .localOrDynamic,
            help: "Ways to make a replica, tried in order."),
        Setting(
            "postgresql.create_replica_method", .list, in: .localOrDynamic, help: "Old name of create_replica_methods."),
        Setting("postgresql.basebackup", .commandLineOptions, in: .localOrDynamic, help: "Options of pg_basebackup."),
        Setting(
            "postgresql.pre_promote", .text, in: .localOrDynamic, help: "Command run before a promotion; it may refuse."
        ),
        Setting(
            "postgresql.before_stop", .text, in: .localOrDynamic, help: "Command run before PostgreSQL is stopped."),
        Setting("postgresql.krbsrvname", .text, in: .localOrDynamic, help: "Kerberos service name of PostgreSQL."),
        Setting(
            "postgresql.lost_wal.size", .integer(0...Int64.max, unit: "B"), default: 1_073_741_824, in: .localOrDynamic,
            help: "How much WAL with lost transactions is kept for patronictl lost; 0: none."),
        Setting(
            "postgresql.lost_wal.days", .integer(1...36500), default: 30, in: .localOrDynamic,
            help: "For how many days it is kept."),
        Setting(
            "postgresql.lost_wal.directory", .text, in: .localOrDynamic,
            help: "Where it is kept; default: data_dir with .lost behind it."),
    ]

    static let bootstrapSettings: [Setting] = [
        Setting("bootstrap.dcs", .mapping, .bootstrap, help: "The first dynamic configuration of a new cluster."),
        Setting(
            "bootstrap.method", .text, default: "initdb", .bootstrap,
            help: "initdb, or the name of a section beside it that has a command."),
        Setting("bootstrap.initdb", .commandLineOptions, .bootstrap, help: "Options of initdb."),
        Setting("bootstrap.pg_hba", .lines, .bootstrap, help: "Lines added to pg_hba.conf of a new cluster."),
        Setting("bootstrap.post_bootstrap", .text, .bootstrap, help: "Command run when the new cluster is up."),
        Setting("bootstrap.post_init", .text, .bootstrap, help: "Old name of post_bootstrap."),
    ]
}
