// The shutdown for a handover with a real replication client that is not a member.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct ConsumerShutdownTests {
    @Test func `a consumer that responds to keepalives but does not confirm is named and disconnected`() async throws {
        let member = try TestMember("alpha") {
            $0.agentControlledParameters["wal_level"] = "logical"
            $0.hbaLines = ["local all all trust", "host all all 127.0.0.1/32 trust"]
        }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("SELECT pg_create_logical_replication_slot('feed', 'test_decoding')")
            let command = LogicalConsumerProgram.commandLine(
                .neverConfirming, port: member.endpoint.port, user: "admin")
            let consumer = Task { try await ProgramRun(command).result(by: time.now + .seconds(600)) }
            defer { consumer.cancel() }
            try await eventually("the consumer is streaming") {
                try await member.value("SELECT state FROM pg_stat_replication") == "streaming"
            }
            let sender = try #require(
                try await member.value("SELECT pid FROM pg_stat_replication").flatMap { Int32($0) })
            // Some container runtimes do not implement sock_diag.
            if let counters = TCPCounters.read(of: [sender])[sender] {
                #expect((100..<100_000).contains(counters.bytesAcknowledged))
                #expect((100..<100_000).contains(counters.bytesReceived))
            }

            let warnings = RecordedWarnings()
            try await member.database(logger: warnings.logger).postmaster.stopKeepingWALSenders(
                of: [
                    "alpha", "capture",
                ], requestBy: nil)
            #expect(try await member.control.read(by: soon()).state == .shutDown)
            #expect(!warnings.containing(#""capture" (slot "feed", host 127.0.0.1) makes no progress"#).isEmpty)
        }
    }

    /// The title is ambiguous on PostgreSQL 16 and later, where it includes the database.
    @Test func `a slow consumer is not a session, even if its title does not show that`() async throws {
        let member = try TestMember("alpha") {
            $0.agentControlledParameters["wal_level"] = "logical"
            $0.parameters["update_process_title"] = "off"
            $0.hbaLines = ["local all all trust", "host all all 127.0.0.1/32 trust"]
        }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("SELECT pg_create_logical_replication_slot('feed', 'test_decoding')")
            try await member.value("CREATE TABLE t AS SELECT generate_series(1, 5000) AS id")
            let command = LogicalConsumerProgram.commandLine(.slow, port: member.endpoint.port, user: "admin")
            let consumer = Task { try await ProgramRun(command).result(by: time.now + .seconds(600)) }
            defer { consumer.cancel() }
            try await eventually("the consumer is connected") {
                try await member.value("SELECT active FROM pg_replication_slots") == "t"
            }
            let postmaster = try await member.database().postmaster
            let stop = Task { try await postmaster.stopKeepingWALSenders(of: ["alpha"], requestBy: nil) }
            try await eventually("the server is fenced") { await postmaster.isFenced() }
            #expect(try await member.postmaster().children().contains(where: \.isWALSender))
            consumer.cancel()
            try await stop.value
        }
    }
}
