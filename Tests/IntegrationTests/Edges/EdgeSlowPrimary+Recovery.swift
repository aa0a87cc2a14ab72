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
            try await Self.crashAndStartAsStandby(primary)
            try await Self.pgCtl("stop -m immediate", on: primary)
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

    @Test func `a rewind removes the changes of a primary whose crash recovery was stopped`() async throws {
        try await Self.withPair { pair in
            let (primary, replica) = (pair.primary, pair.replica)
            try await Self.createLargeTable(in: pair)
            try await replica.stop()
            try await primary.killAgent()
            try await primary.sql("INSERT INTO t VALUES (1)")
            try await primary.sql("CHECKPOINT")
            try await Self.deleteRowsAndInterruptRecovery(on: primary)

            _ = try replica.start()
            _ = try await pair.cluster.waitForLeader(otherThan: primary, within: .seconds(60))
            try await Self.expectAllRowsAfterRewind(of: primary)
        }
    }

    @Test func `a rewind removes the changes of a primary that crashed before its first checkpoint`() async throws {
        try await Self.withPair { pair in
            let replica = pair.replica
            try await Self.createLargeTable(in: pair)
            try await replica.killAgent()
            let checkpointer = try await replica.sql(
                "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
            kill(try #require(Int32(checkpointer)), SIGSTOP)
            try await Self.pgCtl("promote", on: replica)
            try await Self.deleteRowsAndInterruptRecovery(on: replica)

            try await Self.expectAllRowsAfterRewind(of: replica)
        }
    }

    private static let countQuery = "SELECT count(*) FROM big"
    private static let rowCount = "80001"

    /// The table exceeds `shared_buffers`, so changes to it reach the disk without a checkpoint.
    private static func createLargeTable(in pair: Pair) async throws {
        try await pair.primary.sql("CREATE TABLE big WITH (fillfactor = 10) AS SELECT generate_series(1, 80000)")
        // The replay after a rewind begins at this checkpoint, so it does not create the table again.
        try await pair.primary.sql("CHECKPOINT")
        try await pair.primary.sql("INSERT INTO big VALUES (0)")
        try await eventually("the table") { (try? await pair.replica.sql(countQuery)) == rowCount ? true : nil }
    }

    private static func deleteRowsAndInterruptRecovery(on member: TestMember) async throws {
        try await member.sql("DELETE FROM big")
        try await member.sql("VACUUM (TRUNCATE off) big")
        let marker = "\(member.folder)/restoring"
        try await crashAndStartAsStandby(
            member, options: "-W -o \"-c restore_command='touch \(marker); exec sleep 60'\"")
        try await eventually("restore_command") { access(marker, F_OK) == 0 ? true : nil }
        try await pgCtl("stop -m fast", on: member)
    }

    private static func expectAllRowsAfterRewind(of member: TestMember) async throws {
        _ = try member.start()
        try await eventually("the rewind") { await member.logged("pg_rewind exit code=0") ? true : nil }
        let count: String = try await eventually("the replica") { try? await member.sql(countQuery) }
        #expect(count == rowCount)
    }

    /// The member's agent must not be running.
    private static func crashAndStartAsStandby(_ member: TestMember, options: String = "") async throws {
        try await pgCtl("stop -m immediate", on: member)
        let signal = "\(member.dataDirectory)/standby.signal"
        try await Shell.check("touch \(signal) && chown --reference \(member.dataDirectory) \(signal)")
        try await pgCtl("start -l \(member.folder)/standby.log \(options)", on: member)
    }

    private static func pgCtl(_ arguments: String, on member: TestMember) async throws {
        let owner = member.lab.user.map { "runuser -u \($0) -- " } ?? ""
        try await Shell.check(
            "cd / && \(owner)\(member.lab.postgresPrograms)/pg_ctl -D \(member.dataDirectory) \(arguments)")
    }
}
