// A backend that waits for a WAL flush cannot be cancelled, so test writes must not use up the connection slots.

import Glibc
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct HungWALFlushTests {
    private func connect(_ server: TestServer) async throws -> SQLConnection {
        try await SQLConnection.open(server.settings.localConnection(.patroni, statementTimeout: false), by: soon())
    }

    /// Suspends a backend while it holds WALWriteLock, which it does during `commit_delay`.
    private func blockFlushes(_ server: TestServer) async throws -> Int32 {
        let (holder, observer) = (try await connect(server), try await connect(server))
        let pid = await holder.backendPID
        try await holder.execute(
            "CREATE TABLE public.t (); SET commit_siblings = 0; SET commit_delay = 100000", by: soon())
        Task {
            try await holder.execute(
                "DO 'BEGIN LOOP INSERT INTO public.t SELECT; COMMIT; END LOOP; END'", by: soon(600))
        }
        try await eventually("a blocked WAL writer") {
            kill(pid, SIGCONT)
            await time.sleep(until: time.now + .milliseconds(250))
            kill(pid, SIGSTOP)
            try await observer.execute("SET synchronous_commit = off; INSERT INTO public.t SELECT", by: soon())
            await time.sleep(until: time.now + .seconds(1))
            // The backend might have been suspended while it was still waiting for the lock. On a busy disk, another
            // process can hold that lock for a while.
            let sql = """
                SELECT 1 FROM pg_stat_activity
                WHERE wait_event_type = 'LWLock' AND wait_event = 'WALWrite' AND pid <> \(pid)
                AND NOT EXISTS (SELECT 1 FROM pg_stat_activity
                    WHERE wait_event_type = 'IO' AND wait_event ILIKE 'wal%' AND pid <> \(pid))
                """
            return try await !observer.query(sql, by: soon()).isEmpty
        }
        return pid
    }

    @Test(arguments: [true, false])
    func `commits that are acknowledged during a hung flush are detected`(beganEarlier: Bool) async throws {
        try await withServer { server in
            _ = try await server.start([("fsync", "on"), ("autovacuum", "off")])
            let (inspector, client) = (ServerInspector(server.settings, .heartbeat), try await connect(server))
            if beganEarlier { try await client.execute("BEGIN; SELECT txid_current()", by: soon()) }
            let holder = try await blockFlushes(server)
            defer { kill(holder, SIGCONT) }
            let flushed = try await inspector.synchronousStatus(by: soon()).endOfWAL
            #expect(await !inspector.hasCommitted(sinceFlushOf: flushed, by: soon()))
            try await client.execute("SET synchronous_commit = off; INSERT INTO public.t SELECT; COMMIT", by: soon())
            #expect(await inspector.hasCommitted(sinceFlushOf: flushed, by: soon()))
        }
    }

    @Test func `a hung flush is reported for as long as it lasts, with one blocked test write`() async throws {
        try await withServer { server in
            let postmaster = try await server.start([("fsync", "on"), ("max_connections", "12"), ("autovacuum", "off")])
            let inspector = ServerInspector(server.settings, .heartbeat)
            let probe = WriteProbe(settings: server.settings)
            func reportsStorageFault() async -> Bool {
                _ = await inspector.status(of: postmaster, by: soon(2))
                return await inspector.statusFailure == .storageFault
            }
            let observer = try await connect(server)
            func blockedWriteCount() async throws -> Int {
                let sql = "SELECT 1 FROM pg_stat_activity WHERE backend_xid IS NOT NULL AND query LIKE '%emit_message%'"
                return try await observer.query(sql, by: soon()).count
            }
            let holder = try await blockFlushes(server)
            defer { kill(holder, SIGCONT) }

            try await eventually("a blocked test write") {
                guard await reportsStorageFault() else { return false }
                return try await blockedWriteCount() > 0
            }
            for _ in 0..<2 {
                try await eventually("a storage fault") { await reportsStorageFault() }
                try await eventually("a failed probe") {
                    await probe.run(by: soon())?.outcome
                        == .timedOut("a test write timed out waiting for the WAL to be flushed to disk")
                }
            }
            #expect(try await blockedWriteCount() == 1)

            var clients: [SQLConnection] = []
            while let client = try? await connect(server) { clients.append(client) }
            #expect(await inspector.status(of: postmaster, by: soon(3)).running == nil)
            for client in clients { await client.close() }

            kill(holder, SIGCONT)
            try await eventually("a running primary") { await inspector.status(of: postmaster, by: soon()).isPrimary }
            try await eventually("a successful probe") { await probe.run(by: soon())?.outcome == .written }
        }
    }
}
