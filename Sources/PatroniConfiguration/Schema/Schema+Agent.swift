// The agent's own settings: identity, logging, REST API and patronictl.

import PatroniSupport

extension Schema {
    static let logLevels = ["DEBUG", "INFO", "WARN", "WARNING", "ERROR", "FATAL", "CRITICAL"]

    static let agentSettings: [Setting] = [
        Setting("scope", .text, required: true, .agentRestart, env: "SCOPE", help: "The cluster's name."),
        Setting(
            "name", .text, required: true, .agentRestart, env: "NAME",
            help: "This member's name, unique in the cluster."),
        Setting(
            "namespace", .text, default: "service", .agentRestart, env: "NAMESPACE",
            help: "The first part of the path in the store."),
        Setting(
            "thread_pool_size", .anything, .agentRestart, env: "THREAD_POOL_SIZE",
            help: "Accepted for compatibility: there is no such pool here."),
        Setting(
            "thread_stack_size", .anything, .agentRestart, env: "THREAD_STACK_SIZE",
            help: "Accepted for compatibility: there is no such pool here."),
        Setting(
            "citus.group", .integer(0...Int64(Int32.max)), .agentRestart, env: "CITUS_GROUP",
            help: "Which part of a Citus cluster this member belongs to: 0 is the coordinator, all others are workers."),
        Setting(
            "citus.database", .text, .agentRestart, env: "CITUS_DATABASE", help: "The database that Citus is in."),
        Setting(
            "tags", .mapping,
            help:
                "What sets this member apart: nofailover, failover_priority, nosync, sync_priority, noloadbalance, clonefrom, replicatefrom, nostream."
        ),

        Setting(
            "log.type", .choice(["plain", "json"]), default: "plain", env: "LOG_TYPE",
            help: "Whether lines are text or JSON objects."),
        Setting(
            "log.level", .choice(logLevels), default: "INFO", env: "LOG_LEVEL", "LOGLEVEL", help: "What is logged."),
        Setting(
            "log.traceback_level", .text, default: "ERROR", env: "LOG_TRACEBACK_LEVEL",
            help: "Accepted for compatibility: there are no tracebacks here."),
        Setting(
            "log.format", .textOrList, default: "%(asctime)s %(levelname)s: %(message)s", env: "LOG_FORMAT",
            "LOGFORMAT",
            help: "A line, in Python's % format; for json a list of fields too, each a name or `name: other name`."),
        Setting(
            "log.dateformat", .text, env: "LOG_DATEFORMAT", "LOG_DATEFMT",
            help: "The time in a line, in strftime's format."),
        Setting(
            "log.static_fields", .mapping, env: "LOG_STATIC_FIELDS",
            help: "Fields added to every line of the json type."),
        Setting(
            "log.max_queue_size", .integer(.min ... .max), default: 1000, env: "LOG_MAX_QUEUE_SIZE",
            help: "How many lines may wait to be written; 0 or less: no limit."),
        Setting(
            "log.dir", .text, env: "LOG_DIR", help: "Folder of patroni.log; without it lines go to standard error."),
        Setting("log.mode", .integer(0...511), env: "LOG_MODE", help: "Permissions of the log file."),
        Setting(
            "log.file_size", .integer(.min ... .max, unit: "B"), default: 25_000_000, env: "LOG_FILE_SIZE",
            help: "How large patroni.log gets before the next one begins; 0 or less: no rotation."),
        Setting(
            "log.file_num", .integer(.min ... .max), default: 4, env: "LOG_FILE_NUM",
            help: "How many old log files are kept; less than 0: no rotation."),
        Setting("log.loggers", .mapping, env: "LOG_LOGGERS", help: "Levels of single loggers."),
        Setting(
            "log.deduplicate_heartbeat_logs", .boolean, default: false, env: "LOG_DEDUPLICATE_HEARTBEAT_LOGS",
            help: "Leave out a heartbeat line that says the same as the last one."),

        Setting(
            "fencer.mode", .choice(["automatic", "required", "off"]), default: "automatic", .agentRestart,
            env: "FENCER_MODE",
            help:
                "A small process ends PostgreSQL with the lease when this program can't; required: without it this member does not lead."
        ),
        Setting(
            "watchdog.mode", .text, default: "automatic", env: "WATCHDOG_MODE",
            help:
                "off, automatic or required: a device resets the machine when a primary's lease is about to end and PostgreSQL still runs; required: without it this member does not lead."
        ),
        Setting(
            "watchdog.device", .text, default: "/dev/watchdog", env: "WATCHDOG_DEVICE",
            help: "The device; this user must be allowed to write to it."),
        Setting(
            "watchdog.safety_margin", .integer(-1...Int64.max, unit: "s"), default: 5,
            env: "WATCHDOG_SAFETY_MARGIN",
            help: "The device's timeout is ttl less so many seconds; -1: half of ttl."),
        Setting(
            "watchdog.driver", .text, default: "default", env: "WATCHDOG_DRIVER",
            help: "How the device is spoken to; testing: a named pipe that a test listens at."),
        Setting(
            "notifications.url", .text, env: "NOTIFICATIONS_URL",
            help:
                "Gets a POST with JSON when another member leads, when no member could replace the leader, when a member can't follow, and when writes don't get through."
        ),
        Setting(
            "notifications.command", .text, env: "NOTIFICATIONS_COMMAND",
            help: "A program that is told the same: event, member, cluster, sentence."),
        Setting(
            "flight_record.enabled", .boolean, default: true, .agentRestart, env: "FLIGHT_RECORD_ENABLED",
            help: "Write down every decision that changed something, for patroni replay and patronictl why."),
        Setting(
            "flight_record.path", .text, .agentRestart, env: "FLIGHT_RECORD_PATH",
            help: "The file; default: patroni.flight.jsonl in log.dir, else data_dir with .flight.jsonl behind it."),
        Setting(
            "flight_record.size", .integer(65_536...Int64.max, unit: "B"), default: 10_000_000, .agentRestart,
            env: "FLIGHT_RECORD_SIZE",
            help: "How large the file gets before it becomes the one older file that is kept."
        ),
    ]

    static let restAPISettings: [Setting] = [
        Setting(
            "restapi.listen", .address(defaultPort: nil), required: true, env: "RESTAPI_LISTEN",
            help: "Where the REST API listens; an empty host or * means every address."),
        Setting(
            "restapi.connect_address", .address(defaultPort: nil), env: "RESTAPI_CONNECT_ADDRESS",
            help: "Where others reach the REST API; default: what listen says."),
        Setting("restapi.authentication.username", .text, env: "RESTAPI_USERNAME", help: "Who may change things."),
        Setting("restapi.authentication.password", .text, env: "RESTAPI_PASSWORD", help: "That user's password."),
        Setting(
            "restapi.certfile", .text, env: "RESTAPI_CERTFILE", help: "Certificate (PEM); makes the API speak TLS."),
        Setting("restapi.keyfile", .text, env: "RESTAPI_KEYFILE", help: "The certificate's key (PEM)."),
        Setting("restapi.keyfile_password", .text, env: "RESTAPI_KEYFILE_PASSWORD", help: "The key's password."),
        Setting("restapi.cafile", .text, env: "RESTAPI_CAFILE", help: "Who may sign clients' certificates (PEM)."),
        Setting("restapi.ciphers", .text, env: "RESTAPI_CIPHERS", help: "Allowed ciphers, as OpenSSL writes them."),
        Setting(
            "restapi.verify_client", .choice(["none", "optional", "required"]), default: "none",
            env: "RESTAPI_VERIFY_CLIENT", help: "Whether clients need a certificate."),
        Setting(
            "restapi.allowlist", .list, env: "RESTAPI_ALLOWLIST",
            help: "Hosts, addresses and networks that may change things; empty: all."),
        Setting(
            "restapi.allowlist_include_members", .boolean, default: false, env: "RESTAPI_ALLOWLIST_INCLUDE_MEMBERS",
            help: "Members of the cluster are on the allowlist."),
        Setting(
            "restapi.http_extra_headers", .mapping, env: "RESTAPI_HTTP_EXTRA_HEADERS", help: "Headers of every answer."),
        Setting(
            "restapi.https_extra_headers", .mapping, env: "RESTAPI_HTTPS_EXTRA_HEADERS",
            help: "Headers of every answer over TLS; they win over http_extra_headers."),
        Setting(
            "restapi.request_queue_size", .integer(0...Int64.max), .agentRestart, env: "RESTAPI_REQUEST_QUEUE_SIZE",
            help: "How many connections may wait to be accepted; default: as many as the system allows."),
        Setting(
            "restapi.thread_pool_size", .anything, .agentRestart,
            help: "Accepted for compatibility: there is no such pool here."),
        Setting(
            "restapi.server_tokens", .choice(["Minimal", "ProductOnly", "Original"]), default: "original",
            env: "RESTAPI_SERVER_TOKENS", help: "How much the Server header tells."),
    ]

    static let patronictlSettings: [Setting] = [
        Setting("ctl.authentication.username", .text, env: "CTL_USERNAME", help: "Default: the REST API's user."),
        Setting("ctl.authentication.password", .text, env: "CTL_PASSWORD", help: "Default: the REST API's password."),
        Setting(
            "ctl.insecure", .boolean, default: false, env: "CTL_INSECURE", help: "Don't check servers' certificates."),
        Setting("ctl.cacert", .text, env: "CTL_CACERT", help: "Who may sign servers' certificates (PEM)."),
        Setting("ctl.certfile", .text, env: "CTL_CERTFILE", help: "Our certificate as a client (PEM)."),
        Setting("ctl.keyfile", .text, env: "CTL_KEYFILE", help: "Its key (PEM)."),
        Setting("ctl.keyfile_password", .text, env: "CTL_KEYFILE_PASSWORD", help: "The key's password."),
    ]
}
