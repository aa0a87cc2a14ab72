// The progress of a rebuild, and the checks before a backup is restored in place.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite struct RebuildPartsTests {
    @Test func `a tool's progress lines are removed from its error output`() async throws {
        var run = ProgramRun(["sh", "-c", #"printf ' 5/20 kB (25%%), 0/1 tablespace\nerror: full\nrest' >&2"#])
        let tracker = RebuildTracker(time: SystemClock()) {}
        tracker.begin(.baseBackup)
        run.consumesErrorLine = { line in
            ReplicaCreation.progress(inLine: line).map { tracker.record($0.done, of: $0.total) } != nil
        }
        #expect(try await run.result(by: soon()).errorOutput == "error: full\nrest")
        #expect(tracker.progress?.percentage == 25)
    }

    @Test func `a program that logs nothing times out`() async throws {
        var run = ProgramRun(["sh", "-c", "echo started; sleep 600"])
        run.stallTimeout = .milliseconds(200)
        await #expect(throws: ProgramError.timedOut(executable: "sh")) { try await run.result(by: .distantFuture) }
    }

    @Test func `the progress survives the member key, and an unknown step is ignored`() {
        var member = Member(name: "a")
        member.rebuild = RebuildProgress(.restore, percentage: 42, remainingSeconds: 180)
        #expect(
            Member(name: "a", object: member.json).rebuild?.description == "restoring a backup, 42%, about 3 min left")
        #expect(Member(name: "a", stored: #"{"rebuild": {"step": "new"}}"#).rebuild == nil)
    }

    @Test(
        arguments: [
            (99, 1, nil, false), (100, 1, nil, true), (79, 2, nil, false), (80, 2, nil, true), (50, 1, "1h", true),
        ] as [(UInt64, UInt32, String?, Bool)])
    func `a replay ends at its target, at an earlier fork, or when a delayed replica has the WAL`(
        replayed: UInt64, timeline: UInt32, delay: String?, isReached: Bool
    ) {
        let progress = StandbyProgress(received: LSN(200), replayed: LSN(replayed), replicationState: "streaming")
        var observation = ServerObservation(
            directory: .empty,
            status: .running(
                RunningServer(recovery: .standby(progress), timeline: Timeline(timeline), version: 150_000)),
            timelineOrigin: TimelineHistory(historyFile: "1\t0/50\tfailover\n").rows.last)
        observation.diagnosticConditions.recoveryMinApplyDelay = delay
        #expect(ReplayTarget(from: LSN(10), to: LSN(100), on: Timeline(1)).isReached(in: observation) == isReached)
    }

    @Test func `a restore does not use a tablespace directory with unknown files`() throws {
        let member = try TestMember("member")
        defer { try? FileTree.remove(FilePath(member.directory)) }
        let location = FilePath(member.directory).appending("space")
        let locations = ["16400": location.string]
        try FileTree.create(location.appending("unrelated"))
        #expect(try DeltaRestoreTarget(of: member.server, locations: locations).tablespaces == ["16400": location])

        try FileTree.create(location.appending("PG_\(member.server.version / 10000)_1"))
        #expect(throws: JobFailure.self) { try DeltaRestoreTarget(of: member.server, locations: locations) }
    }
}
