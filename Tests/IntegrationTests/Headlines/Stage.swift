// A cluster of pg1, pg2 and pg3 that tests bring into a situation and back again.

import Glibc
import Synchronization
import TestSupport
import Testing

@testable import PatroniSupport

final class Stage: Sendable {
    let cluster: TestCluster
    private let options: ClusterOptions
    /// Each member's way to the store.
    private let relays: [String: StoreRelay]
    /// The settings that the cluster began with.
    private let settings: String
    /// Clients that a situation needs.
    private let clients = Mutex<[Daemon]>([])

    var leader: TestMember { cluster.members[0] }
    var pg2: TestMember { cluster.members[1] }
    var pg3: TestMember { cluster.members[2] }

    private init(_ cluster: TestCluster, _ options: ClusterOptions, _ relays: [String: StoreRelay], settings: String) {
        (self.cluster, self.options, self.relays, self.settings) = (cluster, options, relays, settings)
    }

    static let accessLines = [
        "local all all trust", "host all all 127.0.0.1/32 md5", "host replication replicator 127.0.0.1/32 md5",
    ]

    /// `source`: the primary elsewhere that this cluster stands by for.
    static func make(_ implementation: Implementation? = nil, source: TestMember? = nil) async throws -> Stage {
        let lab = try await Lab.shared.value
        let folder = try await Shell.check("mktemp -d \(lab.folder)/stage.XXXXXX")
        try await Shell.check("chmod 755 \(folder) && chown \(lab.user ?? "$(id -un)"): \(folder)")
        let etcd = try await Etcd.start(in: folder, lab: lab)
        var (options, relays) = (ClusterOptions(), [String: StoreRelay]())
        for name in ["pg1", "pg2", "pg3"] {
            relays[name] = try StoreRelay(to: etcd.port, in: folder)
            options.storePorts[name] = relays[name]?.port
        }
        let lines = accessLines.map { "'\($0)'" }.joined(separator: ", ")
        options.dynamicPostgres = [
            "use_pg_rewind: true", "pg_hba: [\(lines)]", "parameters: {wal_keep_size: 256MB, max_connections: 25}",
        ]
        options.postgres = ["basebackup: [{max-rate: 3M}]", "pre_promote: \(folder)/programs/wait-to-promote"]
        (options.etcd, options.scope, options.firstNumber) = (etcd, "shop", 1)
        options.postgresPrograms = try await SlowPrograms.make(in: folder, lab: lab)
        options.environment["LD_PRELOAD"] = try await SlowIO.library(in: folder)
        if let source {
            options.dynamic.append("standby_cluster: {host: 127.0.0.1, port: \(source.postgresPort)}")
        }
        let members = Array(repeating: implementation ?? lab.ours, count: 3)
        let cluster = try await TestCluster.prepare(.etcd3, members: members, options: options)
        for member in cluster.members {
            try member.start()
            try await eventually("\(member.name) runs", within: .seconds(60)) {
                let report = try await member.report()
                let isFirst = source == nil && member === cluster.members[0]
                return report["replication_state"]?.string == "streaming" || isFirst && report["role"] == "primary"
                    ? true : nil
            }
        }
        if source == nil { try await cluster.write(tables) }
        let settings = try await cluster.members[0].rest("GET", "/config").body
        return Stage(cluster, options, relays, settings: settings)
    }

    private static let tables = """
        CREATE TABLE big (t text); CREATE TABLE orders (id serial);
        CREATE ROLE app LOGIN PASSWORD 'secret-s'; GRANT ALL ON ALL TABLES IN SCHEMA public TO app;
        GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO app
        """

    // MARK: back to health

    /// Undoes all that a situation can have done, and waits until the cluster says that nothing is to do.
    func tidyUp() async throws {
        let clients = clients.withLock { clients in
            defer { clients = [] }
            return clients
        }
        for client in clients { try await client.end(SIGTERM) }
        // A session goes on without its client, and may hold the last connection.
        if !clients.isEmpty, let postmaster = await leader.postmasterPID() {
            _ = try await Shell.run("pkill -P \(postmaster) -f ' SELECT$'")
        }
        try reopen()
        try await Shell.check("rm -f \(options.postgresPrograms ?? "")/{hold,refuse}")
        for member in cluster.members { try await restoreFiles(of: member) }
        for member in cluster.members where !member.isAgentRunning {
            // The key of a leader that died may have minutes to live.
            if try await cluster.key("leader") == member.name { try await options.etcd?.remove("/service/shop/leader") }
            try member.start()
        }
        try await eventually("the settings are back") {
            for member in cluster.members {
                if try await member.rest("PUT", "/config", settings).status == 200 { return true }
            }
            return nil
        }
        for member in cluster.members { _ = try await member.rest("POST", "/reload") }
        try await eventually("the servers' own settings are back", within: .seconds(60)) {
            try await restoreServers() ? true : nil
        }
        try await cluster.becomeHealthy()
        try await lead(leader)
        try await eventually("nothing is to do", within: .seconds(60)) {
            let said = try await pg2.control("top", with: cluster.lab.ours).output
            // Members that run Patroni report no checks.
            let verdict =
                leader.implementation.name == cluster.lab.ours.name
                ? "No action needed." : "No problem was found, but pg1, pg2 and pg3 reported no checks …"
            if HeadlineRow.agrees(said, with: "\(verdict) Failover candidates: pg2, pg3.") { return true }
            throw Missing(what: "health: \(said)")
        }
    }

    private func restoreFiles(of member: TestMember) async throws {
        member.agent?.send(SIGCONT)
        try await thaw(member)
        try await cluster.writeFiles(of: member, options)
        let script = """
            cd \(member.folder) && rm -f slow hung throttled.*
            chmod 700 data/global
            [ -e data/postgresql.base.conf ] && sed -i /shared_bufers/d data/postgresql.base.conf
            test -e data.away
            """
        guard try await Shell.run(script).succeeded else { return }
        if member.isAgentRunning { try await member.killAgent() }
        try await Shell.check("cd \(member.folder) && rm -rf data && mv data.away data")
    }

    /// By the local socket, which asks for no password.
    private func restoreServers() async throws -> Bool {
        var count = 0
        for member in cluster.members {
            let psql =
                "\(member.lab.postgresPrograms)/psql -XAtq -h \(member.folder) -p \(member.postgresPort) -U postgres"
            let script = """
                export PGOPTIONS='-c default_transaction_read_only=off -c synchronous_commit=local' PGCONNECT_TIMEOUT=3
                \(psql) -c 'ALTER SYSTEM RESET ALL' -c 'SELECT pg_reload_conf()' || exit 1
                if [ "$(\(psql) -c 'SELECT pg_is_in_recovery()')" = t ]; then
                    \(psql) -c 'SELECT pg_wal_replay_resume()'
                else
                    \(psql) -c "ALTER ROLE postgres PASSWORD 'secret-s'" -c "ALTER ROLE replicator PASSWORD 'secret-r'" \
                        -c 'TRUNCATE big'
                fi
                """
            if try await Shell.run(script, seconds: 20).succeeded { count += 1 }
        }
        return count == cluster.members.count
    }

    /// Switches over to `member` when another one leads.
    func lead(_ member: TestMember) async throws {
        let old = try await cluster.waitForLeader()
        if old === member { return }
        let answer = try await old.control("switchover --leader \(old.name) --candidate \(member.name) --force")
        guard answer.succeeded else { throw CommandFailed(result: answer) }
        try await cluster.becomeHealthy()
    }

    func reopen() throws { for relay in relays.values { try relay.open() } }

    // MARK: situations

    /// Closes the members' ways to the store.
    func cutOff(_ members: TestMember...) async throws {
        for member in members { try await relays[member.name]?.close() }
    }

    /// Renews the lease of the leader lock until the situation ends, so that no failover happens during the checks.
    func keepLeaderLock() throws {
        let etcdctl = "env ETCDCTL_API=3 etcdctl --endpoints=127.0.0.1:\(try #require(options.etcd).port)"
        let lease = #"\#(etcdctl) get -w fields /service/shop/leader | awk '/^"Lease"/ { print $3 }'"#
        try begin("exec \(etcdctl) lease keep-alive $(printf %x $(\(lease)))", on: leader)
    }

    /// Changes the cluster's settings, and waits until all members know of it.
    func change(_ settings: String) async throws {
        let answer = try await leader.rest("PATCH", "/config", settings)
        guard answer.status == 200 else { throw Missing(what: "right to change settings: \(answer.body)") }
        try await Task.sleep(for: .seconds(5))
    }

    /// Adds lines to the members' configuration files.
    func configure(_ line: String, _ members: TestMember...) async throws {
        for member in members {
            try await Shell.check("printf '%s\\n' \(Shell.quoted(line)) >> \(member.configurationFile)")
            _ = try await member.rest("POST", "/reload")
        }
        try await Task.sleep(for: .seconds(5))
    }

    func touch(_ name: String, _ members: TestMember...) async throws {
        for member in members { try await Shell.check("touch \(member.folder)/\(name)") }
    }

    /// Something that goes on while the cluster is looked at; it ends with the situation.
    func begin(_ command: String, on member: TestMember) throws {
        let client = try Daemon(
            "client", command: ["/bin/bash", "-c", command], logFile: "\(member.folder)/client.log",
            environment: ["PGPASSWORD": "secret-s"])
        clients.withLock { $0.append(client) }
    }

    /// Takes every connection that PostgreSQL gives to this user, and goes on trying.
    func occupy(as user: String) throws {
        let psql = "psql -X -h 127.0.0.1 -p \(leader.postgresPort) -U \(user) -d postgres -c 'SELECT pg_sleep(600)'"
        try begin(
            "trap 'trap - TERM; kill 0' TERM; for i in {1..30}; do while kill -0 $PPID; do \(psql); sleep 0.7; done & done; wait",
            on: leader)
    }

    /// Stops the process of a standby that receives WAL, as a dead network or a hung disk does.
    func freezeReceiver(of member: TestMember) async throws {
        guard let postmaster = await member.postmasterPID() else { throw Missing(what: "postmaster of \(member.name)") }
        try await Shell.check("kill -STOP $(pgrep -P \(postmaster) -f walreceiver)")
    }

    /// Limits the stream to a standby to 640 kB/s, as a slow network does.
    func throttleSender(to member: TestMember) async throws {
        let pid = try await leader.sql("SELECT pid FROM pg_stat_replication WHERE application_name = '\(member.name)'")
        try await touch("throttled.\(pid)", leader)
    }

    func thaw(_ member: TestMember) async throws {
        guard let postmaster = await member.postmasterPID() else { return }
        _ = try await Shell.run("kill -CONT \(postmaster) $(ps -o pid= --ppid \(postmaster))")
    }

    /// Ends the stream to a standby, which then has to log in again.
    func reconnect(_ member: TestMember) async throws {
        try await leader.sql(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = '\(member.name)'")
    }

    func holdPromotions() async throws { try await Shell.check("touch \(options.postgresPrograms ?? "")/hold") }
    func refusePromotions() async throws { try await Shell.check("touch \(options.postgresPrograms ?? "")/refuse") }

    /// Gives `patronictl` of this member another configuration; the agent has read its own.
    func configureControl(scope: String, of member: TestMember) async throws {
        let port = relays[member.name]?.port ?? 0
        try await Shell.check(
            """
            printf "scope: \(scope)\\netcd3: {hosts: ['127.0.0.1:\(port)'], use_proxies: true}\\n" > \(member.configurationFile)
            """)
    }

    func fill(megabytes: Int) async throws {
        try await cluster.write(
            "INSERT INTO big SELECT repeat('x', 1000) FROM generate_series(1, \(megabytes * 1000))")
    }

    /// A setting that PostgreSQL doesn't know keeps it from starting.
    func misspell(_ members: TestMember...) async throws {
        for member in members {
            try await Shell.check("echo 'shared_bufers = 1' >> \(member.dataDirectory)/postgresql.base.conf")
        }
        for member in members { try await member.killPostmaster(SIGQUIT) }
    }
}
