// Real primaries that have crashed at a point from which a standby does not come up as usual.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct UnusableStandbyStartTests {
    /// Starts the server as often as the HA loop would, and promotes it once it can take part in an election.
    private func startAndPromote(_ member: TestMember) async throws {
        let server = try await member.database().server
        try await eventually("a candidate") {
            let status = await server.monitor.observe(leaderTimeline: nil, by: soon(2)).status
            if status == .stopped { try? await server.postmaster.start(.standby(.nobody), timeout: .seconds(60)) }
            return status.running != nil
        }
        let timeline = try #require(try await member.control.read(by: soon()).newestTimeline)
        try await server.postmaster.promote(TimelineIDReservation(currentTimeline: timeline, in: nil), by: soon(60)) {}
    }

    @Test(arguments: [("pg_class", true), ("pg_authid", true), ("pg_class", false)])
    func `a replayed lock on a catalog does not prevent the promotion`(catalog: String, updatesTitles: Bool)
        async throws
    {
        let member = try TestMember("only") { $0.parameters["update_process_title"] = updatesTitles ? "on" : "off" }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("CREATE TABLE t (id int)")
            let writer = try await SQLConnection.openAsApplication(member.superuser, by: soon())
            try await writer.execute("INSERT INTO t VALUES (1)", by: soon())
            try await writer.execute("BEGIN; REINDEX TABLE \(catalog); SELECT pg_switch_wal()", by: soon())
            try await member.crash()
            await writer.close()

            try await startAndPromote(member)
            #expect(try await member.value("SELECT id FROM t WHERE NOT pg_is_in_recovery()") == "1")
        }
    }

    @Test func `a former primary that rejects both of the agent's passwords leaves its isolation`() async throws {
        let member = try TestMember("only") {
            $0.hbaLines = [
                "host replication all 127.0.0.1/32 scram-sha-256", "host all all 127.0.0.1/32 scram-sha-256",
            ]
        }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("ALTER ROLE replicator PASSWORD 'old'; ALTER ROLE admin PASSWORD 'old'")
            try await member.crash()

            let server = try await member.database().server
            try await server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
            try await eventually("a running replica") {
                await server.monitor.observe(leaderTimeline: nil, by: soon()).status.loginRefusal?.cause == .credentials
            }
            try await server.replication.follow(.nobody, restart: true)
            #expect(!FormerPrimaryRecovery.isPending(in: member.server.files))
        }
    }

    @Test func `the timeline is exact without a pg_hba entry for replication`() async throws {
        let member = try TestMember("only") { $0.hbaLines = ["host all all 127.0.0.1/32 scram-sha-256"] }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            try await member.startFollowing(nil)
            kill(try #require(await member.postmaster().children().first(where: \.isCheckpointer)).pid, SIGSTOP)
            try await member.value("SELECT pg_promote()")
            try await member.crash()
            try await member.startFollowing(nil)

            let settings = member.server.settings
            let identity = try await ReplicationCommands.identifySystem(
                settings.localReplicationConnection(asSuperuser: true), by: soon(), time: time)
            let status = try await ServerInspector(settings, .heartbeat).queryRunningServer(by: soon())
            #expect(identity.timeline == Timeline(2) && status.timeline == Timeline(2))
        }
    }

    @Test func `a synchronous standby with unreplayed WAL beyond the fork is not declared undiverged`() async throws {
        try await withReplicatingPair { old, ahead in
            let winner = try TestMember("winner")
            try await withMembers(winner) {
                try await winner.clone(from: old)
                try await winner.startFollowing(old)
                try await winner.catchUp(with: old)
                try await winner.promote()
                kill(try #require(await ahead.postmaster().children().first(where: \.isStartupProcess)).pid, SIGSTOP)
                try await old.value("INSERT INTO t VALUES (2)")
                let hasAll =
                    "SELECT flush_lsn = pg_current_wal_lsn() FROM pg_stat_replication WHERE application_name = 'new'"
                try await eventually("the WAL") { try await old.value(hasAll) == "t" }
                try await ahead.crash()

                var (settings, leader) = (ClusterSettings(), Member(name: "winner"))
                settings.synchronousMode = .quorum
                leader.connectionURL = "postgres://\(winner.endpoint)/postgres"
                let server = try await ahead.database(cluster: settings).server
                #expect(await server.rewinder.divergence(from: leader) != Divergence.none)
                try await server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
                try await eventually("the divergence") { await server.rewinder.divergence(from: leader) == .diverged }
            }
        }
    }

    @Test func `a truncation without full page writes before the first checkpoint is recovered`() async throws {
        let member = try TestMember("only") { $0.parameters["full_page_writes"] = "off" }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("CREATE TABLE t AS SELECT generate_series(1, 5000) AS id")
            try await member.stop()
            try await member.startFollowing(nil)
            kill(try #require(await member.postmaster().children().first(where: \.isCheckpointer)).pid, SIGSTOP)
            for sql in ["SELECT pg_promote()", "DELETE FROM t", "VACUUM t", "INSERT INTO t VALUES (7)"] {
                try await member.value(sql)
            }
            try await member.crash()

            try await startAndPromote(member)
            #expect(try await member.value("SELECT sum(id) FROM t WHERE NOT pg_is_in_recovery()") == "7")
        }
    }
}
