// The agent's own settings: identity, logging, REST API and patronictl.

import PatroniSupport

extension Schema {
    static let logLevels = ["DEBUG", "INFO", "WARN", "WARNING", "ERROR", "FATAL", "CRITICAL"]

    static let agentSettings: [Setting] = [
        Setting("scope", .text, required: true, .agentRestart, env: "SCOPE", help: "Name of the cluster."),
        Setting(
            "name", .text, required: true, .agentRestart, env: "NAME",
            help: "Name of this member. It must be unique in the cluster."),
        Setting(
            "site", .text, .agentRestart, env: "SITE",
            help: "Name of the data centre or availability zone of this member."),
        Setting(
            "namespace", .text, default: "service", .agentRestart, env: "NAMESPACE",
            help: "Path prefix under which the cluster's keys are stored in the DCS."),
        Setting(
            "thread_pool_size", .anything, .agentRestart, env: "THREAD_POOL_SIZE",
            help: "Has no effect. Accepted for compatibility with Patroni."),
        Setting(
            "thread_stack_size", .anything, .agentRestart, env: "THREAD_STACK_SIZE",
            help: "Has no effect. Accepted for compatibility with Patroni."),
        Setting(
            "citus.group", .integer(0...Int64(Int32.max)), .agentRestart, env: "CITUS_GROUP",
            help: "Citus group of this member: 0 for the coordinator, 1 or higher for a worker group."),
        Setting(
            "citus.database", .text, .agentRestart, env: "CITUS_DATABASE",
            help: "Database that contains the Citus extension."),
        Setting(
            "tags", .mapping,
            help: """
                Tags of this member: nofailover, failover_priority, nosync, sync_priority, noloadbalance, \
                clonefrom, replicatefrom, nostream, and any custom tags.
                """
        ),

        Setting(
            "log.type", .choice(["plain", "json"]), default: "plain", env: "LOG_TYPE",
            help: "Log output format: plain text, or one JSON object per line."),
        Setting(
            "log.level", .choice(logLevels), default: "INFO", env: "LOG_LEVEL", "LOGLEVEL",
            help: "Minimum severity of the messages that are logged."),
        Setting(
            "log.traceback_level", .text, default: "ERROR", env: "LOG_TRACEBACK_LEVEL",
            help: "Has no effect. Accepted for compatibility with Patroni."),
        Setting(
            "log.format", .textOrList, default: "%(asctime)s %(levelname)s: %(message)s", env: "LOG_FORMAT",
            "LOGFORMAT",
            help: """
                Format of a log line, as a Python logging format string. If log.type is json, it can also be a \
                list of fields, each written as `name` or `name: new_name`.
                """
        ),
        Setting(
            "log.dateformat", .text, env: "LOG_DATEFORMAT", "LOG_DATEFMT",
            help: "Format of log timestamps, as a strftime format string."),
        Setting(
            "log.static_fields", .mapping, env: "LOG_STATIC_FIELDS",
            help: "Constant fields that are added to every log line if log.type is json."),
        Setting(
            "log.max_queue_size", .integer(.min ... .max), default: 1000, env: "LOG_MAX_QUEUE_SIZE",
            help: "Maximum number of log messages that are queued for writing. 0 or less means no limit."),
        Setting(
            "log.dir", .text, env: "LOG_DIR",
            help: "Directory for patroni.log. If not set, the agent logs to standard error."),
        Setting(
            "log.mode", .integer(0...511), env: "LOG_MODE",
            help:
                "File permissions of the log file, for example 0644 (octal, which is 420 in decimal). By default, only its owner and group have access."
        ),
        Setting(
            "log.file_size", .integer(.min ... .max, unit: "B"), default: 25_000_000, env: "LOG_FILE_SIZE",
            help: "Size in bytes at which patroni.log is rotated. 0 or less disables rotation."),
        Setting(
            "log.file_num", .integer(.min ... .max), default: 4, env: "LOG_FILE_NUM",
            help: "Number of rotated log files to keep. A negative value disables rotation."),
        Setting(
            "log.loggers", .mapping, env: "LOG_LOGGERS",
            help: "Log levels of individual loggers, by logger name. They override log.level."),
        Setting(
            "log.deduplicate_heartbeat_logs", .boolean, default: false, env: "LOG_DEDUPLICATE_HEARTBEAT_LOGS",
            help: "Suppresses an HA loop heartbeat message if it is identical to the previous one."),

        Setting(
            "fencer.mode", .choice(["automatic", "required", "off"]), default: "automatic", .agentRestart,
            env: "FENCER_MODE",
            help: """
                Controls the fencer, a separate process that prevents split-brain. If the agent hangs or crashes, the \
                fencer kills the local primary before the leader lock expires. If set to required, the member cannot \
                become leader without a working fencer.
                """
        ),
        Setting(
            "watchdog.mode", .text, default: "automatic", env: "WATCHDOG_MODE",
            help: """
                Watchdog mode: off, automatic or required. The watchdog resets the node if the leader lock is about to \
                expire while the primary is still running. If set to required, the member cannot become leader without \
                a working watchdog.
                """
        ),
        Setting(
            "watchdog.device", .text, default: "/dev/watchdog", env: "WATCHDOG_DEVICE",
            help: "Path of the watchdog device. It must be writable by the user that runs the agent."),
        Setting(
            "watchdog.safety_margin", .integer(-1...Int64.max, unit: "s"), default: 5,
            env: "WATCHDOG_SAFETY_MARGIN",
            help:
                "Number of seconds subtracted from ttl to get the watchdog timeout. -1 sets the timeout to half of ttl."
        ),
        Setting(
            "watchdog.driver", .text, default: "default", env: "WATCHDOG_DRIVER",
            help: "Watchdog driver: `default` uses a Linux watchdog device, and `testing` uses a named pipe."),
        Setting(
            "notifications.url", .text, env: "NOTIFICATIONS_URL",
            help: """
                Webhook URL that receives a JSON POST request for events such as a leader change, loss of \
                redundancy, a replica that cannot replicate, blocked writes or lost transactions.
                """
        ),
        Setting(
            "notifications.command", .text, env: "NOTIFICATIONS_COMMAND",
            help: """
                Command to run for each notification. It receives four arguments: the event, the member name, the \
                cluster name and the message.
                """
        ),
        Setting(
            "flight_record.enabled", .boolean, default: true, .agentRestart, env: "FLIGHT_RECORD_ENABLED",
            help: """
                Enables the flight record, a file in which the agent records its decisions. The commands "patroni \
                replay" and "patronictl why" use this record.
                """
        ),
        Setting(
            "flight_record.path", .text, .agentRestart, env: "FLIGHT_RECORD_PATH",
            help: """
                Path of the flight record (the file of the agent's decisions). Defaults to patroni.flight.jsonl in \
                log.dir. If log.dir is not set, the default is the path of the data directory with the suffix \
                .flight.jsonl.
                """
        ),
        Setting(
            "flight_record.size", .integer(65_536...Int64.max, unit: "B"), default: 10_000_000, .agentRestart,
            env: "FLIGHT_RECORD_SIZE",
            help:
                """
                Size in bytes at which the flight record (the file of the agent's decisions) is rotated. One rotated \
                file is kept.
                """
        ),
    ]

    static let restAPISettings: [Setting] = [
        Setting(
            "restapi.listen", .address(defaultPort: nil), required: true, env: "RESTAPI_LISTEN",
            help: "Address and port on which the REST API listens. An empty host or * means all addresses."),
        Setting(
            "restapi.connect_address", .address(defaultPort: nil), env: "RESTAPI_CONNECT_ADDRESS",
            help:
                "Address and port at which other members and patronictl reach the REST API. Defaults to restapi.listen."
        ),
        Setting(
            "restapi.authentication.username", .text, env: "RESTAPI_USERNAME",
            help: "Basic authentication username for protected REST API requests, such as those that make changes."),
        Setting(
            "restapi.authentication.password", .text, env: "RESTAPI_PASSWORD",
            help: "Basic authentication password for protected REST API requests, such as those that make changes."),
        Setting(
            "restapi.alternate_password", .text,
            help: "Second password that the REST API accepts while restapi.authentication.password is being changed."),
        Setting(
            "restapi.certfile", .text, env: "RESTAPI_CERTFILE",
            help: "Server certificate file (PEM). Setting it enables HTTPS for the REST API."),
        Setting("restapi.keyfile", .text, env: "RESTAPI_KEYFILE", help: "Private key file (PEM) for restapi.certfile."),
        Setting(
            "restapi.keyfile_password", .text, env: "RESTAPI_KEYFILE_PASSWORD",
            help: "Password that decrypts restapi.keyfile."),
        Setting(
            "restapi.cafile", .text, env: "RESTAPI_CAFILE",
            help: "CA certificate file (PEM) used to verify client certificates."),
        Setting(
            "restapi.ciphers", .text, env: "RESTAPI_CIPHERS",
            help: "Allowed TLS cipher suites, as an OpenSSL cipher list."),
        Setting(
            "restapi.verify_client", .choice(["none", "optional", "required"]), default: "none",
            env: "RESTAPI_VERIFY_CLIENT",
            help: """
                Controls when REST API clients must present a certificate. `none`: never. `optional`: for protected \
                requests, such as those that make changes. `required`: for all requests.
                """
        ),
        Setting(
            "restapi.allowlist", .list, env: "RESTAPI_ALLOWLIST",
            help: """
                Host names, IP addresses and networks that are allowed to make changes through the REST API. An \
                empty list allows all clients.
                """
        ),
        Setting(
            "restapi.allowlist_include_members", .boolean, default: false, env: "RESTAPI_ALLOWLIST_INCLUDE_MEMBERS",
            help: "Adds the addresses of all cluster members to restapi.allowlist."),
        Setting(
            "restapi.http_extra_headers", .mapping, env: "RESTAPI_HTTP_EXTRA_HEADERS",
            help: "HTTP headers that are added to every response."),
        Setting(
            "restapi.https_extra_headers", .mapping, env: "RESTAPI_HTTPS_EXTRA_HEADERS",
            help: "HTTP headers that are added to every HTTPS response. They override restapi.http_extra_headers."),
        Setting(
            "restapi.request_queue_size", .integer(0...Int64.max), .agentRestart, env: "RESTAPI_REQUEST_QUEUE_SIZE",
            help: """
                Maximum number of connections waiting to be accepted (the listen backlog). Defaults to the system \
                limit.
                """
        ),
        Setting(
            "restapi.handshake_timeout", .integer(1...Int64.max), env: "RESTAPI_HANDSHAKE_TIMEOUT",
            help: "Seconds within which a client must complete the TLS handshake. Defaults to 10."),
        Setting(
            "restapi.request_timeout", .integer(1...Int64.max), env: "RESTAPI_REQUEST_TIMEOUT",
            help: """
                Seconds within which a client must send the headers of its first request, send a body, or receive a \
                response. The time that the agent needs for the request is not limited. Defaults to 10.
                """),
        Setting(
            "restapi.thread_pool_size", .anything, .agentRestart, env: "RESTAPI_THREAD_POOL_SIZE",
            help: "Has no effect. Accepted for compatibility with Patroni."),
        Setting(
            "restapi.server_tokens", .choice(["Minimal", "ProductOnly", "Original"]), default: "original",
            env: "RESTAPI_SERVER_TOKENS",
            help: """
                Level of detail in the Server response header. ProductOnly sends "Patroni", and Minimal adds the \
                version.
                """
        ),
    ]

    static let patronictlSettings: [Setting] = [
        Setting(
            "ctl.authentication.username", .text, env: "CTL_USERNAME",
            help: "Username for requests to the REST API. Defaults to restapi.authentication.username."),
        Setting(
            "ctl.authentication.password", .text, env: "CTL_PASSWORD",
            help: "Password for requests to the REST API. Defaults to restapi.authentication.password."),
        Setting(
            "ctl.insecure", .boolean, default: false, env: "CTL_INSECURE",
            help: """
                Skips the verification of REST API server certificates. If ctl.certfile is set, only patronictl's \
                host name check is skipped.
                """
        ),
        Setting(
            "ctl.cacert", .text, env: "CTL_CACERT",
            help: "CA certificate file (PEM) used to verify REST API server certificates. Defaults to restapi.cafile."),
        Setting(
            "ctl.certfile", .text, env: "CTL_CERTFILE",
            help: "Client certificate file (PEM) for requests to the REST API."),
        Setting("ctl.keyfile", .text, env: "CTL_KEYFILE", help: "Private key file (PEM) for ctl.certfile."),
        Setting(
            "ctl.keyfile_password", .text, env: "CTL_KEYFILE_PASSWORD", help: "Password that decrypts ctl.keyfile."),
    ]
}
