// The files that `patroni pooler setup` installs. examples/pgbouncer has copies for a manual setup.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

enum PoolerTemplates {
    static let pgBouncer = """
        ; /etc/pgbouncer/pgbouncer.ini, the same on all database nodes.

        [databases]
        ; The controller writes this file, which routes every database to the primary.
        %include /var/lib/pooler/primary.ini

        [pgbouncer]
        listen_addr = *
        listen_port = 6432
        unix_socket_dir = /var/run/postgresql
        logfile = /var/log/postgresql/pgbouncer.log
        pidfile = /var/run/postgresql/pgbouncer.pid
        auth_type = scram-sha-256
        ; The controller writes the roles, and the settings for TLS, for pg_hba and for resetting sessions, to these files.
        auth_file = /var/lib/pooler/userlist.txt
        %include /var/lib/pooler/tls.ini

        ; A pause waits for transactions to finish. In session mode, it would wait for clients to disconnect.
        pool_mode = transaction
        max_client_conn = 1000
        default_pool_size = 20
        ; The JDBC driver sends this parameter, and PgBouncer would otherwise reject the connection.
        ignore_startup_parameters = extra_float_digits

        ; Retry a failed server connection immediately. The default is 15 seconds.
        server_login_retry = 0.1
        server_connect_timeout = 2
        ; A client that waits longer receives an error, so this must exceed `limit` in pooler.ini.
        query_wait_timeout = 70
        ; A query on a dead node fails after about 10 seconds instead of two hours.
        tcp_keepalive = 1
        tcp_keepidle = 4
        tcp_keepintvl = 2
        tcp_keepcnt = 3
        tcp_user_timeout = 10000

        """

    static let needrestart = #"""
        # Restarting PgBouncer disconnects its clients.
        $nrconf{override_rc}{qr(^pgbouncer\.service$)} = 0;

        """#

    static func dropIn(agentUnit: String) -> String {
        """
        # /etc/systemd/system/pgbouncer.service.d/pooler.conf

        [Unit]
        # At shutdown, the agent's switchover comes first, because the RESUME that ends it would cancel PgBouncer's shutdown.
        After=patroni-pooler.service pooler.service
        Before=\(agentUnit)
        StartLimitIntervalSec=0

        [Service]
        # The controller shuts PgBouncer down while this node cannot reach a primary, or its PostgreSQL is down.
        Restart=always
        RestartSec=1
        # Enough for max_client_conn and the server connections.
        LimitNOFILE=8192

        """
    }

    static func memberLine(for agent: RunningAgent) -> String {
        "; This member's agent pauses every PgBouncer before it stops PostgreSQL, and monitors this one.\nmember = \(agent.identity)\n"
    }

    static func controller(for agent: RunningAgent, layout: NodeLayout) -> String {
        let hasClusterCA = FileReading.exists(layout.nodeRecordFile) && FileReading.exists(layout.caCertificate)
        // An adopted server can have a certificate from a CA that this node does not have.
        let issued = [layout.memberCertificateAndKeyFile, layout.serverCertificate].map(\.string)
        let verifies =
            hasClusterCA && issued.contains(agent.configuration.postgres.parameters["ssl_cert_file"]?.string ?? "")
        return """
            ; The controller of PgBouncer (pgbouncer.md). After a change, run `systemctl restart patroni-pooler`.
            [pooler]
            \(memberLine(for: agent))\
            ; The controller reads the roles and the REST API with the credentials in this configuration.
            agent = \(agent.configurationPath)
            ; The port on which members announce that they are stopping. It must be the same on all nodes.
            port = \(layout.ports.pooler)
            listen = \(agent.listenAddress ?? "")
            postgresql = \(agent.configuration.postgres.port)
            restapi = \(agent.configuration.restAPI.connectAddress.port)
            ; PgBouncer accepts only servers with a certificate from these CAs. If ca is set, the other file is optional.
            ca = \(verifies ? layout.caCertificate.string : "")
            server_ca = \(verifies ? layout.serverCACertificate.string : agent.serverCAFile ?? "")

            """
    }
}
