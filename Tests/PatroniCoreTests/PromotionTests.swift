// A promotion, step by step: what follows from what, and that nothing but a whole one makes a primary.

import Testing

@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

@Suite("A promotion") struct PromotionTests {
    private static func terms(_ mode: SynchronousMode, _ sync: SyncState = .none)
        -> Promotion.SynchronousReplicationInputs
    {
        var settings = ClusterSettings()
        settings.synchronousMode = mode
        return Promotion.SynchronousReplicationInputs(
            me: "beta", settings: settings, sync: sync, supportsQuorumCommit: true)
    }

    private static let voters = SyncState(
        leader: "alpha", quorum: 1, standbys: ["beta", "gamma"], version: KeyVersion("7"))

    private static let claim = TimelineIDReservation(currentTimeline: Timeline(1), in: nil)

    /// Every step's first word, in order.
    private func path(_ events: Promotion.Event...) -> [String] {
        var promotion = Promotion()
        var steps: [String] = []
        for event in events {
            steps.append(word(promotion.nextStep()))
            promotion.record(event)
        }
        return steps + [word(promotion.nextStep())]
    }

    private func word(_ step: Promotion.Step) -> String {
        String("\(step)".prefix { $0.isLetter || $0 == "." }.split(separator: ".").last ?? "")
    }

    @Test func `guards, script, store, sync key, names, and PostgreSQL last`() {
        #expect(
            path(
                .fencerAndWatchdogArmed, .prePromoteScriptSucceeded,
                .noInterveningLeader(Self.terms(.quorum, Self.voters)),
                .syncWritten(.written(KeyVersion("8")), isOurs: false), .standbyNamesSet,
                .timelineIDReserved(Self.claim),
                .promoted)
                == [
                    "armFencerAndWatchdog", "runPrePromoteScript", "checkForInterveningLeader", "writeSync",
                    "setSynchronousStandbyNames", "reserveTimelineID", "promote",
                    "finished",
                ])
        #expect(
            path(
                .fencerAndWatchdogArmed, .prePromoteScriptSucceeded, .noInterveningLeader(Self.terms(.off)),
                .standbyNamesNotSet("busy"),
                .timelineIDReserved(Self.claim), .promoted)
                == [
                    "armFencerAndWatchdog", "runPrePromoteScript", "checkForInterveningLeader",
                    "setSynchronousStandbyNames", "reserveTimelineID", "promote", "finished",
                ])
    }

    @Test(arguments: [SynchronousMode.on, .quorum], [true, false])
    func `strict mode does not promote without synchronous_standby_names`(_ mode: SynchronousMode, _ isStrict: Bool) {
        var terms = Self.terms(mode)
        terms.isStrict = isStrict
        let steps = path(
            .fencerAndWatchdogArmed, .prePromoteScriptSucceeded, .noInterveningLeader(terms),
            .syncWritten(.written(KeyVersion("8")), isOurs: false),
            .standbyNamesNotSet("busy"), .retryDelayElapsed)
        #expect(
            steps.suffix(3)
                == (isStrict
                    ? ["setSynchronousStandbyNames", "waitBeforeRetry", "finished"]
                    : ["setSynchronousStandbyNames", "reserveTimelineID", "reserveTimelineID"]))
    }

    @Test func `whatever stands against it gives the key away`() {
        #expect(
            path(.fencerOrWatchdogNotArmed("no fencer"), .lockReleased) == [
                "armFencerAndWatchdog", "releaseLock", "finished",
            ])
        #expect(
            path(.fencerAndWatchdogArmed, .prePromoteScriptFailed("exit 1"), .lockReleased)
                == ["armFencerAndWatchdog", "runPrePromoteScript", "releaseLock", "finished"])
        #expect(
            path(.fencerAndWatchdogArmed, .prePromoteScriptSucceeded, .interveningLeader("timeline 3"), .lockReleased)
                == [
                    "armFencerAndWatchdog", "runPrePromoteScript", "checkForInterveningLeader", "releaseLock",
                    "finished",
                ])
        #expect(
            path(
                .fencerAndWatchdogArmed, .prePromoteScriptSucceeded, .noInterveningLeader(Self.terms(.on, Self.voters)),
                .syncWritten(.conflict, isOurs: false), .lockReleased)
                == [
                    "armFencerAndWatchdog", "runPrePromoteScript", "checkForInterveningLeader", "writeSync",
                    "releaseLock", "finished",
                ])
    }

    @Test func `what the store does not answer is asked again in the next turn, with the key`() {
        #expect(
            path(.fencerAndWatchdogArmed, .prePromoteScriptSucceeded, .dcsUnreachable(.noAnswer), .retryDelayElapsed)
                == [
                    "armFencerAndWatchdog", "runPrePromoteScript", "checkForInterveningLeader", "waitBeforeRetry",
                    "finished",
                ])
        #expect(
            path(
                .fencerAndWatchdogArmed, .prePromoteScriptSucceeded, .noInterveningLeader(Self.terms(.off)),
                .standbyNamesSet,
                .timelineIDNotReserved("silent"),
                .retryDelayElapsed) == [
                    "armFencerAndWatchdog", "runPrePromoteScript", "checkForInterveningLeader",
                    "setSynchronousStandbyNames", "reserveTimelineID", "waitBeforeRetry", "finished",
                ])
    }

    @Test func `no two promotions begin a timeline of the same number`() {
        func claim(_ own: UInt32, _ change: (inout Cluster) -> Void) -> TimelineIDReservation {
            var cluster = Cluster()
            change(&cluster)
            return TimelineIDReservation(currentTimeline: Timeline(own), in: cluster)
        }
        #expect(claim(1) { _ in }.newTimeline == Timeline(2))
        #expect(claim(1) { _ in }.skippedTimelines.isEmpty)
        #expect(
            claim(1) { $0.newestReservedTimeline = Timeline(2) }.newTimeline == Timeline(3),
            "given out, whatever came of it")
        #expect(claim(1) { $0.newestReservedTimeline = Timeline(3) }.skippedTimelines == [Timeline(2), Timeline(3)])
        #expect(claim(5) { $0.newestReservedTimeline = Timeline(3) }.newTimeline == Timeline(6))
        #expect(
            claim(1) {
                let row = TimelineHistory.Row(timeline: Timeline(2), switchpoint: LSN(9), reason: "")
                $0.history = TimelineHistory(rows: [row])
            }.newTimeline == Timeline(4), "a leader that claims nothing records it")
        let ofStandbyCluster = TimelineIDReservation(currentTimeline: Timeline(3), in: nil, wasStandbyCluster: true)
        #expect(ofStandbyCluster.newTimeline == Timeline(14), "the other site may fail over, too")
        #expect(
            claim(2) { $0.newestReservedTimeline = Timeline(4_000_000_000) }.newTimeline == Timeline(3),
            "from elsewhere")
    }

    @Test func `a reservation that was never used is repeated, unless another promotion has taken place`() {
        let unused = TimelineIDReservation(currentTimeline: Timeline(1), in: nil)
        func retry(reserved: UInt32, own: UInt32 = 1, history: TimelineHistory? = nil) -> Timeline {
            var cluster = Cluster()
            (cluster.newestReservedTimeline, cluster.history) = (Timeline(reserved), history)
            return TimelineIDReservation(currentTimeline: Timeline(own), in: cluster, unused: unused).newTimeline
        }
        #expect(retry(reserved: 2) == Timeline(2))
        #expect(retry(reserved: 3) == Timeline(4))
        #expect(retry(reserved: 2, own: 2) == Timeline(3))
        let row = TimelineHistory.Row(timeline: Timeline(1), switchpoint: LSN(9), reason: "")
        #expect(retry(reserved: 2, history: TimelineHistory(rows: [row])) == Timeline(3))
    }

    @Test func `a history whose last numbers were left out says which timeline is the current one`() {
        var history = TimelineHistory(historyFile: "1\t0/3000000\tno recovery target specified")
        history.addPlaceholderForSkippedTimelines(before: Timeline(2))
        #expect(history.rows.count == 1)
        history.addPlaceholderForSkippedTimelines(before: Timeline(4))
        #expect(history.current == Timeline(4))
        #expect(history.rows.map(\.timeline) == [Timeline(1), Timeline(3)])
    }

    @Test func `a promotion that was told and hangs ends with a stopped server, and only then without the key`() {
        let begin: [Promotion.Event] = [
            .fencerAndWatchdogArmed, .prePromoteScriptSucceeded, .noInterveningLeader(Self.terms(.off)),
            .standbyNamesSet,
            .timelineIDReserved(Self.claim),
        ]
        func rest(_ events: Promotion.Event...) -> [String] {
            var promotion = Promotion()
            for event in begin { promotion.record(event) }
            return events.map { event in
                promotion.record(event)
                return word(promotion.nextStep())
            }
        }
        #expect(
            rest(.promotionFailed("slow", wasTold: true), .serverStopped, .lockReleased) == [
                "stopServer", "releaseLock", "finished",
            ])
        #expect(rest(.promotionFailed("slow", wasTold: true), .serverNotStopped("disk")) == ["stopServer", "finished"])
        #expect(rest(.promotionFailed("no connection", wasTold: false)) == ["finished"])
    }

    @Test func `everything that makes a primary is refused when the lease is over`() {
        var promotion = Promotion()
        for event in [Promotion.Event.fencerAndWatchdogArmed, .prePromoteScriptSucceeded] { promotion.record(event) }
        #expect(promotion.nextStep().needsLease)
        promotion.record(.leaseExpiredOrJobCancelled("the leader key was lost"))
        #expect(promotion.nextStep() == .finished(.failed("the leader key was lost")))
        promotion.record(.promoted)
        #expect(promotion.nextStep() == .finished(.failed("the leader key was lost")), "too late")
    }

    @Test func `a record of it decides the same again, and survives being written`() throws {
        var record = PromotionRecord(at: .start, .noon)
        var promotion = Promotion()
        for event: Promotion.Event in [
            .fencerAndWatchdogArmed, .prePromoteScriptSucceeded, .noInterveningLeader(Self.terms(.quorum, Self.voters)),
            .syncWritten(.written(KeyVersion("8")), isOurs: false), .standbyNamesSet, .timelineIDReserved(Self.claim),
            .promoted,
        ] {
            record.append(.init(promotion.nextStep(), event, began: .start, took: .milliseconds(3)))
            promotion.record(event)
        }
        #expect(record.firstStepDifferingOnReplay() == nil)
        let line = try FlightEntry(at: .noon, member: "beta", event: .promotion(record)).encodedLine()
        guard case .promotion(let read) = try FlightEntry(line: line).event else {
            throw RecordDecodingError("another event")
        }
        #expect(read == record)
        #expect(record.reportLines.map(\.text).last == "PostgreSQL is accepting writes")
        record.steps[1].step = .promote(Self.claim)
        #expect(record.firstStepDifferingOnReplay() == 2)
    }
}
