// What an agent writes down, and what can be done with it.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport
import Testing

@testable import PatroniAgent
@testable import PatroniLoop

/// Keeps what is written.
final class HeardRecord: FlightRecording {
    let entries = Mutex<[FlightEntry]>([])
    func write(_ entry: FlightEntry) { entries.withLock { $0.append(entry) } }
    func earlierEntries() async -> [FlightEntry] { [] }
    var all: [FlightEntry] { entries.withLock { $0 } }
    var file: [UInt8] { Array(all.map { ((try? $0.encodedLine()) ?? "") + "\n" }.joined().utf8) }
}

@Suite(.inVirtualTime) struct FlightRecordTests {
    @Test func `a life is written down, quiet turns are not, and it replays to the same decisions`() async throws {
        let rig = try await Rig()
        let (first, second) = (HeardRecord(), HeardRecord())
        let alpha = try await rig.member("alpha", recorder: first)
        let beta = try await rig.member("beta", recorder: second)
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            let before = first.all.count
            await rig.time.sleep(until: rig.time.now + .seconds(20))
            #expect(first.all.count - before <= 2, "quiet turns were written down")
            await rig.ask(FailoverRequest(leader: "alpha", candidate: "beta"))
            try await rig.eventually("beta leads") { try await rig.cluster().member("beta")?.role == .primary }
            try await rig.eventually("alpha follows") {
                try await rig.cluster().member("alpha")?.replicationState == "streaming"
            }
        }
        for record in [first, second] {
            let replay = FlightRecordReplay(record.file)
            #expect(replay.exitStatus == 0, "\(replay.verdict)")
            #expect(replay.cycleCount > 3)
        }
        #expect(first.all.first?.event == .agentStarted(version: PatroniVersion.text))
        let log = await beta.agent.flightLog
        let takeover = log.transitions.last { $0.didBecomeLeader }
        let story = try #require(takeover)
        #expect(story.title == "beta replaced alpha as the leader")
        let text = story.text(zone: { _ in 0 })
        for part in [
            "an operator asked for a switchover from alpha to beta", "acquiring the leader lock: succeeded",
            "promote: done",
        ] {
            #expect(text.contains(part), "\(part) is missing in:\n\(text)")
        }
        let change = await alpha.agent.flightLog.transitions.last { $0.isLeaderChange }
        let former = try #require(change)
        #expect(former.title == "alpha was demoted and is now following beta")
        #expect(former.lines.contains { $0.text == "released the leader lock" })
    }

    @Test func `while nobody may lead, every member says why, once`() async throws {
        let rig = try await Rig()
        let record = HeardRecord()
        let alpha = try await rig.member("alpha")
        let beta = try await rig.member("beta", recorder: record)
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await rig.configure(["pause": true])
            // Alpha, too: a primary that does not know of it ends with its lease.
            for member in [alpha, beta] {
                try await rig.eventually("everybody has seen that it is paused") {
                    await member.probe.settings.isPaused
                }
            }
            alpha.store.line = .silent
            try await rig.eventually("beta explains itself", within: .seconds(60)) {
                let report = await beta.agent.flightLog.currentElection
                return report?["beta"] == .maintenanceMode && report?["alpha"] == .primaryWithoutLock
            }
            await rig.time.sleep(until: rig.time.now + .seconds(10))
        }
        let told = record.all.compactMap { entry -> ElectionReport? in
            if case .noLeader(let report) = entry.event { report } else { nil }
        }
        #expect((1...2).contains(told.count), "\(told)")
    }
}

@Suite(.fewAtATime) struct ReplayTests {
    private let line: String

    init() throws {
        let now = Observation(
            now: Moment(nanoseconds: 0), wallTime: WallTime(secondsSince1970: 1_795_262_400), me: "beta",
            dcs: .unreachable(DCSError(.unreachable, "no answer")), dataDirectory: .empty, server: .stopped)
        var turn = DecisionCycle(now, RuleState())
        let record = CycleRecord(
            observation: now, ruleState: RuleState(), steps: [.init(verdict: turn.nextVerdict(), began: now.now)])
        line = try FlightEntry(at: now.wallTime, member: "beta", event: .cycle(record)).encodedLine()
    }

    private func replay(_ text: String) -> FlightRecordReplay { FlightRecordReplay(Array(text.utf8)) }

    @Test func `a good record`() {
        let found = replay(line + "\n" + line + "\n")
        #expect(found.exitStatus == 0)
        #expect(found.cycleCount == 2)
        #expect(found.verdict == "2 HA loop cycles, 2 decisions: all decisions match this version\n")
    }

    @Test func `a torn last line is no damage`() {
        let found = replay(line + "\n" + line.dropLast(9))
        #expect(found.exitStatus == 0)
        #expect(found.isLastLineTruncated)
    }

    @Test func `damage is told with its line, the rest is replayed`() {
        let found = replay(line + "\n" + line.replacing("beta", with: "betb") + "\n" + line + "\n")
        #expect(found.exitStatus == 2)
        #expect(found.cycleCount == 2)
        #expect(found.verdict.hasPrefix("line 2: checksum mismatch"))
    }

    @Test(arguments: ["", "no record", "{}\n", "\u{0}\u{FFFD}\n\n"])
    func `what is no record at all can't be read`(_ text: String) {
        #expect(replay(text).exitStatus == 2)
    }

    @Test func `another decision is told with both rules`() throws {
        var turn = try #require(try FlightEntry(line: line).cycle)
        turn.ruleState.role = .primary
        turn.observation.server = .unresponsive("gone")
        let other = try FlightEntry(at: turn.observation.wallTime, member: "beta", event: .cycle(turn)).encodedLine()
        let found = replay(line + "\n" + other + "\n")
        #expect(found.exitStatus == 1)
        #expect(
            found.verdict.contains(
                "line 2: this version decides differently at step 1 of the HA loop cycle. Recorded: store-silent/wait"))
        #expect(
            found.verdict.contains(
                "This version: store-silent/lease-ends (started operation: demoting self)"))
        #expect(found.json["same"] == false)
    }

    @Test func `the story is told line by line`() {
        var told = ""
        replay(line + "\n").render(quiet: false, zone: { _ in 0 }) { told += $0 }
        #expect(told.contains("line 1, 2026-11-21, beta\n  12:00:00.000  the DCS is unreachable: no answer\n"))
        #expect(
            told.contains(
                """
                rule store-silent/wait: If the DCS is unreachable and this member is not a primary, the agent changes \
                nothing and retries.
                """))
    }
}
