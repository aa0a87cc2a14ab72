// A leader whose PostgreSQL needs a long time to start.

import Glibc
import TestSupport
import Testing

extension IntegrationTests.EdgeSlowPrimary {
    @Test func `a leader whose crash recovery was stopped restarts on its timeline`() async throws {
        try await Self.withPair(["ttl: 60"]) { pair in
            try await pair.stall("\(pair.primary.dataDirectory)/base/*")
            kill(try #require(pair.postmaster), SIGQUIT)
            try await eventually("the crash recovery") {
                await pair.primary.logged("database system was interrupted") ? true : nil
            }
            let exit = Task { try await pair.primary.stop() }
            try await eventually("the shutdown") {
                await pair.primary.logged("received fast shutdown request") ? true : nil
            }
            try await pair.endStall()
            try await exit.value

            _ = try pair.primary.start()
            #expect(try await pair.cluster.waitForLeader().name == pair.primary.name)
            #expect(try await pair.primary.timeline() == 1)
        }
    }

    @Test func `a switchover is cancelled while the leader is starting as a standby`() async throws {
        try await Self.withPair(["ttl: 60"]) { pair in
            let (primary, replica) = (pair.primary, pair.replica)
            try await replica.stop()
            try await primary.sql("INSERT INTO t VALUES (1)")
            try await primary.killAgent()
            // The leader's data is left as that of a standby whose promotion has failed.
            let owner = primary.lab.user.map { "runuser -u \($0) -- " } ?? ""
            let pgCtl = "\(owner)\(primary.lab.postgresPrograms)/pg_ctl -D \(primary.dataDirectory)"
            try await Shell.check(
                """
                cd / && \(pgCtl) stop -m immediate && \(owner)touch \(primary.dataDirectory)/standby.signal &&
                \(pgCtl) start -l \(primary.folder)/standby.log && \(pgCtl) stop -m immediate
                """)
            try await pair.stall("\(primary.dataDirectory)/base/*")
            _ = try primary.start()
            _ = try replica.start()
            try await eventually("the end of the start job", within: .seconds(90)) {
                await primary.logged("PostgreSQL is still starting after") ? true : nil
            }

            let request = #"{"leader": "\#(primary.name)", "candidate": "\#(replica.name)"}"#
            let switchover = Task { try await primary.rest("POST", "/switchover", request) }
            try await eventually("the decision") {
                if await primary.logged("cancelling the switchover") { return true }
                return await primary.logged("demoting myself") ? true : nil
            }
            try await pair.endStall()
            _ = await switchover.result
            #expect(try await pair.cluster.waitForLeader().sql("SELECT count(*) FROM t") == "1")
        }
    }
}
