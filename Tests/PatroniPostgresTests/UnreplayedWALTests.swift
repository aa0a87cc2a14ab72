// A replica that is restarted with WAL on disk that it has confirmed but not replayed.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite("Unreplayed WAL", .fewAtATime) struct UnreplayedWALTests {
    @Test(arguments: [false, true])
    func `a restarted replica reports the end of its pg_wal`(keepsPostmaster: Bool) async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let replica = try await TestServer(standbyOf: server)
            do { try await restartWithBacklog(replica, of: server, postmaster, keepsPostmaster) } catch {
                Issue.record(error)
            }
            await replica.remove()
        }
    }

    @Test func `the rest of the received WAL is ignored only if it is an incomplete record`() async throws {
        try await withServer { server in
            _ = try await server.start()
            let inspector = ServerInspector(server.settings, .heartbeat)
            func emit(_ bytes: Int) async throws -> LSN {
                let sql = "SELECT pg_logical_emit_message(false, 'p', repeat('x', \(bytes))) AS lsn"
                return try #require(try await inspector.query(sql, by: soon()).first?.lsn("lsn"))
            }
            let (complete, end) = (try await emit(20000), try await emit(40000))
            _ = try await inspector.query("CHECKPOINT", by: soon())
            let wal = FilePath(server.data + "/pg_wal")
            let received = LSN(end.rawValue / 8192 * 8192 - 8192)
            let files = try WALDirectory(wal, timelines: [Timeline(1)])
            let segment = wal.appending(try #require(files.fileName(of: files.segment(of: received))))
            try #require(truncate(segment.string, off_t(received.rawValue % files.segmentSize)) == 0)

            let replayed = LastWALRecord(timeline: Timeline(1), end: complete)
            #expect(UnreplayedWALScanner.findLastRecord(in: wal, after: replayed, receivedUpTo: received) == replayed)
            #expect(UnreplayedWALScanner.findLastRecord(in: wal, after: replayed, receivedUpTo: end) == nil)
        }
    }

    private func restartWithBacklog(
        _ replica: TestServer, of server: TestServer, _ primary: Postmaster, _ keepsPostmaster: Bool
    ) async throws {
        let delay = [(name: "recovery_min_apply_delay", value: "1h")]
        let first = try await replica.start(delay)
        let (onPrimary, onReplica) = (
            ServerInspector(server.settings, .heartbeat), ServerInspector(replica.settings, .heartbeat)
        )
        // The agent scans pg_wal at every start, before the WAL receiver runs.
        let scanner = UnreplayedWALScanner(dataDirectory: FilePath(replica.data), time: time)
        var starting = try await onReplica.queryRunningServer(by: soon())
        var progress = try #require(starting.standby)
        progress.received = nil
        starting.recovery = .standby(progress)
        _ = await scanner.addingEndOfLocalWAL(to: .running(starting), by: soon())
        for sql in ["CREATE TABLE public.t (n int)", "SELECT pg_switch_wal()", "INSERT INTO public.t VALUES (1)"] {
            _ = try await onPrimary.query(sql, by: soon())
        }
        let committed = try await onPrimary.queryRunningServer(by: soon()).position
        try await eventually("the replica has received the commit") {
            try await onReplica.queryRunningServer(by: soon()).standby?.received ?? .zero >= committed
        }
        _ = await primary.stop(.immediate, by: soon())
        if keepsPostmaster {
            kill(try #require(await first.children().first(where: \.isCheckpointer)).pid, SIGKILL)
        } else {
            _ = await first.stop(.immediate, by: soon())
            _ = try await replica.start(delay)
        }

        try await eventually("the replica has restarted") {
            (try? await onReplica.queryRunningServer(by: soon())).map { $0.standby?.received == nil } ?? false
        }
        let reported = try await onReplica.queryRunningServer(by: soon())
        #expect(reported.position < committed)
        let status = await scanner.addingEndOfLocalWAL(to: .running(reported), by: soon())
        let position = try #require(status.running?.position)
        #expect(position >= committed)

        // The promotion replays exactly that WAL.
        _ = try await onReplica.query("SELECT pg_promote()", by: soon())
        let history = try #require(HistoryFile.read(Timeline(2), in: FilePath(replica.data + "/pg_wal"))?.history)
        #expect(history.rows.last?.switchpoint == position)
    }
}
