// The loop must not wake itself again and again: what it counts, and what it believes of a receiver.

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniLoop

@Suite struct PaceTests {
    private let start = Moment(nanoseconds: 0)

    @Test func `a loop that turns without getting anywhere is told once a minute, with what woke it`() {
        let pace = CycleRateLimiter(at: start)
        var told: [String] = []
        for turn in 0..<200 {
            pace.recordWakeUp(turn % 4 == 0 ? .memberKeyChanged : .postgresChanged)
            let text = pace.recordCycle(startedAt: start + .milliseconds(5 * turn), hasChanges: false)
            if let text { told.append(text) }
        }
        #expect(told.count == 1)
        #expect(told.first?.contains("ran 61 cycles in 1 s") == true)
        #expect(told.first?.contains("PostgreSQL state change (45 times), member key change (16 times)") == true)
        #expect(pace.isThrottled)
        // Something has changed: it was worth it.
        let news = pace.recordCycle(startedAt: start + .seconds(2), hasChanges: true)
        #expect(news == nil)
        #expect(!pace.isThrottled)
    }

    @Test func `the clock's own turns and a busy day are no fault`() {
        let pace = CycleRateLimiter(at: start)
        for second in 0..<600 {
            for cause in [nil, second % 2 == 0 ? WakeUpSignal.Cause.memberKeyChanged : nil] {
                pace.recordWakeUp(cause)
                let text = pace.recordCycle(startedAt: start + .seconds(second), hasChanges: false)
                #expect(text == nil)
            }
        }
        #expect(!pace.isThrottled)
    }

    @Test func `another member that keeps failing to start is not a busy loop`() {
        let limiter = CycleRateLimiter(at: start)
        for cycle in 0..<200 {
            limiter.recordWakeUp(.dcsChanged)
            let warning = limiter.recordCycle(
                startedAt: start + .milliseconds(500 * cycle), hasChanges: false,
                peerStates: [.running, cycle % 4 == 0 ? .starting : .startFailed])
            #expect(warning == nil)
        }
        #expect(!limiter.isThrottled)
    }

    private func standby(_ state: String?) -> ServerStatus {
        .running(
            RunningServer(
                recovery: .standby(StandbyProgress(received: nil, replayed: .zero, replicationState: state)),
                timeline: nil, version: 150_000))
    }

    @Test func `a receiver that starts and fails is not taken for one that streamed`() {
        var watch = WALReceiverState()
        watch.recordStart()
        var reminders = 0
        for look in 0..<100 {
            // Now and then a look comes just when it tries.
            watch.observe(standby(look % 5 == 4 ? "streaming" : nil), at: start + .milliseconds(300 * look))
            if watch.beginWakeUpIfNeeded() { reminders += 1 }
        }
        #expect(reminders == WALReceiverState.maximumWakeUps)
        #expect(watch.stalledSince == start)
    }

    @Test func `one that has streamed is reminded again when the stream ends`() {
        var watch = WALReceiverState()
        for second in 0..<5 { watch.observe(standby("streaming"), at: start + .seconds(second)) }
        let early = watch.beginWakeUpIfNeeded()
        #expect(!early)
        #expect(watch.stalledSince == nil)
        watch.observe(standby(nil), at: start + .seconds(5))
        let late = watch.beginWakeUpIfNeeded()
        #expect(late)
        #expect(watch.stalledSince == start + .seconds(5))
        watch.observe(.stopped, at: start + .seconds(6))
        #expect(watch.stalledSince == nil)
    }

    @Test func `upstream is asked after a while, and not at every turn`() {
        var watch = WALReceiverState()
        watch.recordStart()
        var questions = 0
        for second in 0..<60 {
            watch.observe(standby(nil), at: start + .seconds(second))
            if watch.beginDiagnosisIfDue(at: start + .seconds(second), every: .seconds(10)) { questions += 1 }
        }
        #expect(questions == 5)
        let isNews = watch.recordDiagnosis(.recoverable("no"))
        let isNewsAgain = watch.recordDiagnosis(.recoverable("no"))
        #expect(isNews && !isNewsAgain)
        for second in 60..<62 { watch.observe(standby("streaming"), at: start + .seconds(second)) }
        #expect(watch.streamingObstacle == nil)
    }

    @Test func `a diagnosis of the previous upstream is discarded`() {
        var state = WALReceiverState()
        state.observe(standby(nil), at: start)
        _ = state.beginDiagnosisIfDue(at: start + .seconds(10), every: .seconds(10))
        _ = state.recordDiagnosis(.walRemoved("segment 9"))
        #expect(state.streamingObstacle == .walRemoved("segment 9"))
        state.recordUpstreamChange()
        #expect(state.streamingObstacle == nil)
        let isLateResultRecorded = state.recordDiagnosis(.walRemoved("segment 9"))
        #expect(!isLateResultRecorded)
    }

    /// CFG-065, CFG-336.
    @Test func `the log has Patroni's line once a loop, or only when it changes`() {
        var log = CycleLogFilter()
        func said(_ text: String, _ times: [Double], leavesOut: Bool = false) -> Int {
            times.count { time in
                log.recordIfShouldLog(
                    text, isRoutine: text.hasPrefix("no action"), at: start + .milliseconds(Int(time * 1000)),
                    loopWait: .seconds(10),
                    deduplicates: leavesOut)
            }
        }
        #expect(said("no action. I am (a), the leader with the lock", [0, 0.1, 0.2, 3, 10, 10.1, 20]) == 3)
        #expect(said("no action. I am (a), the leader with the lock", [30, 40, 50], leavesOut: true) == 0)
        #expect(said("restart in progress", [51, 61], leavesOut: true) == 2)
        #expect(said("no action. I am (a), the leader with the lock", [71, 81], leavesOut: true) == 1)
    }
}
