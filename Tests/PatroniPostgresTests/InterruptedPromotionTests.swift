// Promotions of a real replica that PostgreSQL does not complete.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct InterruptedPromotionTests {
    /// PostgreSQL exits if `restore_command` ends with a status above 125, as `ssh` does if its host is down.
    @Test(arguments: [("exit 1", true), ("exit 255", false), ("/missing/program", false)])
    func `an archive that would stop the promotion is not responsive`(command: String, isResponsive: Bool) async throws
    {
        let member = try TestMember("member") { $0.recoveryConfiguration["restore_command"] = .string(command) }
        try await withMembers(member) {
            try await member.bootstrap()
            let database = try await member.database()
            _ = await database.server.monitor.observe(leaderTimeline: nil, by: soon())
            #expect(await database.server.archiver.isArchiveResponsive(by: soon()) == isResponsive)
        }
    }

    /// PostgreSQL has consumed the request, and would remain a replica after its restart.
    @Test func `the promotion fails without waiting for its deadline`() async throws {
        let primary = try TestMember("primary")
        let replica = try TestMember("replica") {
            $0.recoveryConfiguration["restore_command"] =
                "if test -e ../armed && ! test -e promote && test %f = 00000002.history; then mv ../armed ../blocked; sleep 100; fi; false"
        }
        try await withMembers(primary, replica) {
            try await primary.bootstrap()
            try await replica.clone(from: primary)
            try await replica.startFollowing(primary)
            try await replica.catchUp(with: primary)
            let (database, data) = (try await replica.database(), replica.server.files.dataDirectory)
            _ = await database.server.monitor.observe(leaderTimeline: nil, by: soon())
            let checkpointer = try #require(await replica.postmaster().children().first(where: \.isCheckpointer)).pid
            try AtomicFile.write(data.appending("../armed"), "")

            let reservation = TimelineIDReservation(currentTimeline: Timeline(1), in: nil)
            let promotion = Task { try await database.server.postmaster.promote(reservation, by: soon(30)) {} }
            try await eventually("the request is consumed") { FileReading.exists(data.appending("../blocked")) }
            kill(checkpointer, SIGKILL)

            let failure = await #expect(throws: JobFailure.self) { try await promotion.value }
            #expect(failure?.explanation.contains("crashed during the promotion") == true)
        }
    }
}
