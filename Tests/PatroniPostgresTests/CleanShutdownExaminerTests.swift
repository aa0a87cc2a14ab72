// Whether a cleanly stopped primary can continue its timeline.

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

@Suite(.fewAtATime) struct CleanShutdownExaminerTests {
    @Test(arguments: [
        ("cp ../%f %p", false, true), ("cp ../%f %p", true, false), ("", false, false),
        ("missing-program %f %p", false, false),
    ])
    func `a timeline continues only if the archive is known to end before the shutdown`(
        restoreCommand: String, hasLaterWAL: Bool, continues: Bool
    ) async throws {
        let member = try TestMember("single") {
            $0.parameters["archive_mode"] = "on"
            $0.parameters["archive_command"] = "cp %p ../%f"
            $0.recoveryConfiguration["restore_command"] = .string(restoreCommand)
        }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("CREATE UNLOGGED TABLE t (n int)")
            try await member.stop()
            if hasLaterWAL {
                let segment = try #require(await member.control.lastCheckpointSegment(by: soon()))
                try AtomicFile.write(member.server.files.dataDirectory.appending("../\(segment)"), "from a later start")
                member.takeOwnership(of: ["../\(segment)"])
            }
            let observation = try await member.database().server.monitor.observe(leaderTimeline: nil, by: soon(30))
            #expect(observation.timelineContinuation == (continues ? .desirable : nil))
        }
    }

    @Test func `an unlogged table is found in a tablespace`() async throws {
        let member = try TestMember("single")
        try await withMembers(member) {
            try await member.bootstrap()
            let (data, location) = (member.server.files.dataDirectory, member.directory + "/space")
            try FileTree.create(FilePath(location))
            member.takeOwnership(of: ["../space"])
            try await member.value("CREATE TABLESPACE space LOCATION '\(location)'")
            try await member.value("CREATE TABLE logged (n int) TABLESPACE space")
            #expect(!DatabaseDirectories.mightHaveUnloggedRelations(in: data))
            try await member.value("CREATE UNLOGGED TABLE t (n int) TABLESPACE space")
            #expect(DatabaseDirectories.mightHaveUnloggedRelations(in: data))
        }
    }
}
