// pg_dist_node on a real server, with a stand-in for Citus' functions, and a client that must not notice a handover.
// Facts: HA-318, HA-329, HA-330, HA-331, HA-333, HA-338.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import Synchronization
import TestSupport
import Testing

@testable import PatroniPostgres

/// Writes all the time to a table that is on group 1.
private final class Client: Sendable {
    private let connection: SQLConnection
    private let state = Mutex((isOver: false, count: 0))

    init(_ connection: SQLConnection) { self.connection = connection }

    var count: Int { state.withLock { $0.count } }
    func stop() { state.withLock { $0.isOver = true } }

    func write() async throws {
        while !state.withLock({ $0.isOver }) {
            _ = try await connection.query("INSERT INTO written SELECT host FROM citus_uses(1)", by: soon(600))
            state.withLock { $0.count += 1 }
        }
    }

    func hasWritten(_ more: Int) async throws {
        let goal = count + more
        try await eventually("\(more) more writes", within: .seconds(60), every: .milliseconds(5)) { count >= goal }
    }
}

@Suite(.fewAtATime) struct CitusServerTests {
    private static func host(_ name: String) -> Endpoint { Endpoint(host: name, port: 5432) }

    private func nodes(of server: TestServer) -> CitusNodeManager {
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let place = server.settings.citusConnection(to: "postgres")
        return CitusNodeManager(time: time, logger: logger) { deadline throws(SQLError) in
            try await SQLConnection.open(place, by: deadline)
        }
    }

    private func connect(_ server: TestServer) async throws -> SQLConnection {
        try await SQLConnection.open(server.settings.localConnection(.patroni, statementTimeout: false), by: soon())
    }

    private func table(_ connection: SQLConnection) async throws -> String {
        try await connection.query(
            "SELECT string_agg(groupid || ' ' || nodename || ' ' || noderole, ', ' ORDER BY nodeid) FROM pg_dist_node",
            by: soon()
        ).first?[0] ?? ""
    }

    private func waitForNodes(_ wanted: String, _ connection: SQLConnection) async throws {
        try await eventually(wanted, within: .seconds(60), every: .milliseconds(20)) {
            try await table(connection) == wanted
        }
    }

    private func notice(
        _ kind: CitusWorkerNotification.Kind, _ leader: MemberName, patience: Duration = .seconds(300)
    ) -> CitusWorkerNotification {
        CitusWorkerNotification(
            kind, group: 1, leader: leader, clientPauseTimeout: patience, runningStatementGracePeriod: .seconds(10))
    }

    @Test func `a client that writes all the time sees no error while a worker hands over`() async throws {
        try await withServer { server in
            _ = try await server.start()
            let watcher = try await connect(server)
            try await watcher.execute(CitusStandIn.script, by: soon())
            try await watcher.execute("CREATE TABLE written (host text)", by: soon())
            let nodes = nodes(of: server)
            let old = CitusTopology(group: 1, primary: Self.host("a"), secondaries: [Self.host("b")])
            let new = CitusTopology(group: 1, primary: Self.host("b"), secondaries: [Self.host("a")])
            await nodes.reconcile([CitusTopology(group: 0, primary: Self.host("c")), old], observedAt: time.now)
            try await waitForNodes("0 c primary, 1 a primary, 1 b secondary", watcher)

            let client = Client(try await connect(server))
            async let writing: Void = client.write()
            try await client.hasWritten(3)
            await nodes.handle(notice(.beforeDemote, "a"), topology: old)
            // From now on the client waits: the old primary may stop.
            let held = client.count
            let waits = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
            try await eventually("a query waits for the lock", within: .seconds(60), every: .milliseconds(20)) {
                try await watcher.query(waits, by: soon()).first?[0] == "1"
            }
            await nodes.handle(notice(.beforePromote, "b"), topology: new)
            #expect(client.count <= held + 1)
            await nodes.handle(notice(.afterPromote, "b"), topology: new)
            try await client.hasWritten(3)
            client.stop()
            try await writing
            try await waitForNodes("0 c primary, 1 b primary, 1 a secondary", watcher)
            let hosts = try await watcher.query("SELECT DISTINCT host FROM written ORDER BY 1", by: soon()).map {
                $0[0]
            }
            #expect(hosts == ["a", "b"])
            await nodes.reset()
        }
    }

    @Test func `a handover that stands still is undone, and the next comparison finds out`() async throws {
        try await withServer { server in
            _ = try await server.start()
            let watcher = try await connect(server)
            try await watcher.execute(CitusStandIn.script, by: soon())
            let nodes = nodes(of: server)
            let old = CitusTopology(group: 1, primary: Self.host("a"))
            await nodes.reconcile([old], observedAt: time.now)
            try await waitForNodes("1 a primary", watcher)
            await nodes.handle(notice(.beforeDemote, "a", patience: .milliseconds(300)), topology: old)
            // Returns when nobody holds the lock any more.
            let freed = try await watcher.query("SELECT host FROM citus_uses(1)", by: soon())
            #expect(freed.first?[0] == "a")
            await nodes.reconcile(
                [CitusTopology(group: 1, primary: Self.host("b"), secondaries: [Self.host("c")])], observedAt: time.now)
            try await waitForNodes("1 b primary", watcher)
            await nodes.reconcile(
                [CitusTopology(group: 1, primary: Self.host("b"), secondaries: [Self.host("c")])], observedAt: time.now)
            try await waitForNodes("1 b primary, 1 c secondary", watcher)
            await nodes.reset()
        }
    }

    @Test func `the table changes though the coordinator's synchronous standby is gone`() async throws {
        try await withServer { server in
            _ = try await server.start()
            let watcher = try await connect(server)
            try await watcher.execute(CitusStandIn.script, by: soon())
            try await watcher.execute("ALTER SYSTEM SET synchronous_standby_names = 'gone'", by: soon())
            try await watcher.execute("SELECT pg_reload_conf()", by: soon())
            // Until a commit doesn't come back.
            let (other, end) = (try await connect(server), soon())
            let commit = "SELECT pg_logical_emit_message(true, '', '')"
            while (try? await other.query(commit, by: time.now + .seconds(2))) != nil, time.now < end {}
            let nodes = nodes(of: server)
            await nodes.reconcile([CitusTopology(group: 1, primary: Self.host("a"))], observedAt: time.now)
            try await waitForNodes("1 a primary", watcher)
            await nodes.reset()
        }
    }

    @Test func `a new group gets its database, the nodes' login and the coordinator's address`() async throws {
        try await withServer { server in
            _ = try await server.start()
            let first = try await connect(server)
            try await first.execute("CREATE DATABASE shop", by: soon())
            var place = server.settings.localConnection(.patroni)
            place["dbname"] = "shop"
            let shop = try await SQLConnection.open(place, by: soon())
            try await shop.execute(CitusStandIn.script + CitusStandIn.extensionRow, by: soon())
            var settings = server.settings
            settings.superuser.password = "it's secret"
            settings.citus = CitusSettings(group: 0, database: "shop")
            settings.connectAddress = Self.host("coordinator")
            try await CitusSetup(settings)?.run(by: soon())
            #expect(try await table(shop) == "0 coordinator primary")
            let login = try await shop.query("SELECT rolename, authinfo FROM pg_dist_authinfo", by: soon()).first
            #expect(login?[0] == "postgres" && login?[1] == #"password=it\'s\ secret"#)
        }
    }

    @Test func `Citus comes first among the libraries, and has what it needs for its transactions`() {
        let wanted: Parameters = [
            "shared_preload_libraries": "pg_stat_statements, citus,auto_explain", "max_prepared_transactions": "0",
            "max_connections": "70", "wal_level": "hot_standby",
        ]
        let suited = wanted.adjustedForCitus(localHost: nil)
        #expect(suited["shared_preload_libraries"] == "citus,pg_stat_statements,auto_explain")
        #expect(suited["max_prepared_transactions"] == "140" && suited["wal_level"] == "logical")
        #expect(suited["citus.local_hostname"] == "localhost")
        #expect(Parameters().adjustedForCitus(localHost: "/run")["shared_preload_libraries"] == "citus")
        var chosen = wanted
        chosen["max_prepared_transactions"] = "9"
        #expect(chosen.adjustedForCitus(localHost: nil)["max_prepared_transactions"] == "9")
    }
}
