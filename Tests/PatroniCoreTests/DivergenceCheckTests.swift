// The comparison of the local WAL with the leader's timeline history.

import PatroniClusterModel
import PatroniHA
import Testing

@Suite struct DivergenceCheckTests {
    /// Timeline 1 ended at 0/3000000, timeline 2 at 0/5000000; the leader is on 3.
    private static let history = TimelineHistory(
        historyFile: "1\t0/3000000\tno recovery target specified\n2\t0/5000000\tno recovery target specified\n")

    private static func lsn(_ text: String) -> LSN { LSN(text) ?? .zero }

    static let cases: [(LocalWALEnd, Timeline, DivergenceVerdict?, String)] = [
        (.standby(Timeline(3), replayed: lsn("0/6000000")), Timeline(3), .notDiverged, "the leader's own timeline"),
        (.standby(Timeline(4), replayed: lsn("0/1000000")), Timeline(3), nil, "a newer timeline"),
        (.standby(Timeline(2), replayed: lsn("0/5000000")), Timeline(3), .notDiverged, "replayed up to the switch"),
        (.standby(Timeline(2), replayed: lsn("0/5000001")), Timeline(3), nil, "replayed past the switch"),
        (.standby(Timeline(1), replayed: lsn("0/2000000")), Timeline(3), .notDiverged, "two timelines behind"),
        (.standby(Timeline(1), replayed: lsn("0/4000000")), Timeline(3), nil, "past the switch before the last"),
        (
            .formerPrimary(Timeline(2), end: lsn("0/5000000")), Timeline(3), .notDiverged,
            "a primary that stopped at the switch"
        ),
        (.formerPrimary(Timeline(2), end: lsn("0/5000001")), Timeline(3), nil, "a primary that went on"),
    ]
    private static let forked = TimelineHistory(
        historyFile: "1\t0/3000000\tno recovery target specified\n2\t0/4000000\tno recovery target specified\n")

    private func isForked(_ verdict: DivergenceVerdict) -> Bool {
        if case .conflictingTimeline = verdict { true } else { false }
    }

    @Test func `a timeline of the same number that began elsewhere is another one`() {
        let local = LocalWALEnd.standby(Timeline(3), replayed: Self.lsn("0/6000000"))
        func judge(_ own: TimelineHistory?) -> DivergenceVerdict {
            DivergenceCheck.evaluate(local, leaderTimeline: Timeline(3), leaderHistory: Self.history, ownHistory: own)
        }
        #expect(isForked(judge(Self.forked)))
        #expect(judge(Self.history) == .notDiverged)
        #expect(judge(nil) == .notDiverged)
    }

    @Test func `what the leader did not write yet is of another timeline of the same number`() {
        func judge(_ end: String) -> DivergenceVerdict {
            DivergenceCheck.evaluate(
                .standby(Timeline(3), replayed: Self.lsn("0/6000000")), leaderTimeline: Timeline(3),
                leaderHistory: Self.history, ownHistory: Self.history, leaderEnd: Self.lsn(end))
        }
        #expect(isForked(judge("0/5FFFFFF")))
        #expect(judge("0/6000000") == .notDiverged)
    }

    @Test func `a former primary never finds somebody else on the timeline that it began`() {
        let local = LocalWALEnd.formerPrimary(Timeline(3), end: Self.lsn("0/6000000"))
        let verdict = DivergenceCheck.evaluate(
            local, leaderTimeline: Timeline(3), leaderHistory: Self.history, ownHistory: Self.history)
        #expect(isForked(verdict))
        let first = LocalWALEnd.formerPrimary(Timeline(1), end: Self.lsn("0/2000000"))
        #expect(DivergenceCheck.evaluate(first, leaderTimeline: Timeline(1), leaderHistory: nil) == .notDiverged)
    }

    @Test func `an empty timeline in the leader's history is not the last common range`() {
        let history = TimelineHistory(historyFile: "1\t0/3000000\tx\n2\t0/3000000\tx\n")
        let local = LocalWALEnd.standby(Timeline(2), replayed: LSN(.max))
        let common = DivergenceCheck.lastCommonRange(
            local, leaderTimeline: Timeline(3), history: history,
            ownHistory: TimelineHistory(historyFile: "1\t0/3000000\tx\n"))
        #expect(common?.timeline == Timeline(1) && common?.end == Self.lsn("0/3000000"))
    }

    @Test func `only what both should have of our timeline is worth comparing`() {
        func shared(_ local: LocalWALEnd, _ leader: UInt32, _ end: String? = nil) -> TimelineRange? {
            DivergenceCheck.lastCommonRange(
                local, leaderTimeline: Timeline(leader), history: Self.history, ownHistory: nil,
                leaderEnd: end.map(Self.lsn))
        }
        func part(_ timeline: UInt32, _ begin: String, _ end: String) -> TimelineRange {
            TimelineRange(timeline: Timeline(timeline), begin: Self.lsn(begin), end: Self.lsn(end))
        }
        let ahead = LocalWALEnd.standby(Timeline(3), replayed: Self.lsn("0/6000000"))
        #expect(shared(ahead, 3, "0/7000000") == part(3, "0/5000000", "0/6000000"))
        #expect(shared(ahead, 3, "0/5800000") == part(3, "0/5000000", "0/5800000"))
        let behind = LocalWALEnd.standby(Timeline(2), replayed: Self.lsn("0/6000000"))
        #expect(shared(behind, 3) == part(2, "0/3000000", "0/5000000"))
        let first = LocalWALEnd.formerPrimary(Timeline(1), end: Self.lsn("0/2000000"))
        #expect(shared(first, 3) == part(1, "0/0", "0/2000000"))
        let newer = LocalWALEnd.standby(Timeline(4), replayed: Self.lsn("0/6000000"))
        #expect(shared(newer, 3) == part(2, "0/3000000", "0/5000000"))
        // We have left the leader's timeline, or another one that began at the same place.
        let own = TimelineHistory(historyFile: "1\t0/3000000\tx\n2\t0/5000000\tx\n3\t0/5900000\tx\n")
        #expect(
            DivergenceCheck.lastCommonRange(
                newer, leaderTimeline: Timeline(3), history: Self.history, ownHistory: own, leaderEnd: LSN(.max))
                == part(3, "0/5000000", "0/5900000"))
        #expect(shared(.standby(Timeline(3), replayed: Self.lsn("0/5000000")), 3) == nil)
    }

    @Test func `what was received and not replayed has to be the leader's too`() {
        let local = LocalWALEnd.standby(Timeline(1), replayed: Self.lsn("0/2000000"))
        func unreplayed(_ newest: UInt32, _ file: String, leader: UInt32 = 3) -> [TimelineRange]? {
            DivergenceCheck.unreplayedTimelineRanges(
                after: local, newestLocalTimeline: Timeline(newest), ownHistory: TimelineHistory(historyFile: file),
                leaderTimeline: Timeline(leader), leaderHistory: leader == 1 ? nil : Self.history)
        }
        func first(_ timeline: UInt32, _ begin: String) -> TimelineRange {
            let begin = Self.lsn(begin)
            return TimelineRange(timeline: Timeline(timeline), begin: begin, end: LSN(begin.rawValue + 80))
        }
        #expect(unreplayed(2, "1\t0/3000000\tx\n") == [first(2, "0/3000000")])
        #expect(
            unreplayed(3, "1\t0/3000000\tx\n2\t0/5000000\tx\n") == [first(2, "0/3000000"), first(3, "0/5000000")])
        #expect(unreplayed(2, "1\t0/2900000\tx\n") == nil, "it began elsewhere")
        #expect(unreplayed(2, "1\t0/3000000\tx\n", leader: 1) == nil, "the leader has not got there")
        #expect(unreplayed(4, "1\t0/3000000\tx\n2\t0/5000000\tx\n3\t0/6000000\tx\n") == nil)
    }

    @Test func `other bytes are another timeline, whatever the numbers say`() {
        let part = TimelineRange(timeline: Timeline(3), begin: Self.lsn("0/5000000"), end: Self.lsn("0/6000000"))
        for verdict in [
            DivergenceVerdict.notDiverged, .diverged(because: "x"),
        ] {
            #expect(isForked(DivergenceCheck.refine(verdict, withByteComparison: .different(at: part.begin), of: part)))
            #expect(DivergenceCheck.refine(verdict, withByteComparison: .equal, of: part) == verdict)
            #expect(DivergenceCheck.refine(verdict, withByteComparison: .unknown("gone"), of: part) == verdict)
        }
    }

    @Test func `an ancestor of the same number that began elsewhere can be rewound`() {
        let local = LocalWALEnd.standby(Timeline(3), replayed: Self.lsn("0/6000000"))
        let later = TimelineHistory(historyFile: "1\t0/3000000\tx\n2\t0/5000000\tx\n3\t0/7000000\tx\n")
        guard
            case .diverged = DivergenceCheck.evaluate(
                local, leaderTimeline: Timeline(4), leaderHistory: later, ownHistory: Self.forked)
        else {
            Issue.record("another timeline 3 was taken for the leader's")
            return
        }
    }

    @Test(arguments: cases)
    func `the end of the local log against the leader's history`(
        _ local: LocalWALEnd, _ leader: Timeline, _ expected: DivergenceVerdict?, _ name: String
    ) {
        let verdict = DivergenceCheck.evaluate(local, leaderTimeline: leader, leaderHistory: Self.history)
        if let expected {
            #expect(verdict == expected, "\(name)")
        } else if case .diverged = verdict {
        } else {
            Issue.record("\(name): \(verdict)")
        }
    }

    @Test func `a timeline that the leader's history does not know has diverged`() {
        let other = TimelineHistory(historyFile: "1\t0/3000000\tx\n")
        let verdict = DivergenceCheck.evaluate(
            .standby(Timeline(2), replayed: .zero), leaderTimeline: Timeline(3), leaderHistory: other)
        #expect(verdict == .diverged(because: "local timeline 2 is not in the leader's timeline history"))
    }

    @Test func `without the leader's history nothing is known`() {
        let verdict = DivergenceCheck.evaluate(
            .standby(Timeline(2), replayed: .zero), leaderTimeline: Timeline(3), leaderHistory: nil)
        #expect(verdict == .unknown("the leader has no history file for timeline 3"))
    }
}

@Suite struct LocalPositionTests {
    private func control(_ state: ControlState) -> ControlData {
        ControlData(
            systemIdentifier: SystemIdentifier("7000000000000000001") ?? unexpected(), state: state,
            timeline: Timeline(2), checkpoint: LSN(500), minimumRecoveryEnd: LSN(700),
            minimumRecoveryTimeline: Timeline(3))
    }

    private func unexpected() -> SystemIdentifier { preconditionFailure("a system identifier") }

    @Test func `a stopped primary ends with its checkpoint, a standby where it replayed to`() {
        #expect(LocalWALEnd(control(.shutDown)) == .formerPrimary(Timeline(2), end: LSN(501)))
        #expect(LocalWALEnd(control(.shutDownInRecovery)) == .standby(Timeline(3), replayed: LSN(700)))
        #expect(LocalWALEnd(control(.inArchiveRecovery)) == .standby(Timeline(3), replayed: LSN(700)))
    }

    @Test func `recovery that recovered nothing yet leaves a primary`() {
        var control = control(.inArchiveRecovery)
        control.minimumRecoveryEnd = .zero
        #expect(LocalWALEnd(control) == .formerPrimary(Timeline(2), end: LSN(501)))
    }

    @Test(arguments: [ControlState.inProduction, .inCrashRecovery, .shuttingDown, .startingUp])
    func `after a crash nobody knows`(_ state: ControlState) {
        #expect(LocalWALEnd(control(state)) == nil)
    }
}
