// The loop must not wake itself again and again: what it counts, and what it believes of a receiver.

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniLoop

@Suite struct PaceTests {
    private let start = Moment(nanoseconds: 0)

    @Test func `a loop that turns without getting anywhere is told once a minute, with what woke it`() {
        var pace = TurnPace(at: start)
        var told: [String] = []
        for turn in 0..<200 {
            pace.woken(by: turn % 4 == 0 ? .member : .postgres)
            let text = pace.turned(at: start + .milliseconds(5 * turn), isNews: false)
            if let text { told.append(text) }
        }
        #expect(told.count == 1)
        #expect(told.first?.contains("turned 61 times within 1 s") == true)
        #expect(told.first?.contains("PostgreSQL (45 times), a member's news (16 times)") == true)
        #expect(pace.isSpinning)
        // Something has changed: it was worth it.
        let news = pace.turned(at: start + .seconds(2), isNews: true)
        #expect(news == nil)
        #expect(!pace.isSpinning)
    }

    @Test func `the clock's own turns and a busy day are no fault`() {
        var pace = TurnPace(at: start)
        for second in 0..<600 {
            for cause in [nil, second % 2 == 0 ? WakeUps.Cause.member : nil] {
                pace.woken(by: cause)
                let text = pace.turned(at: start + .seconds(second), isNews: false)
                #expect(text == nil)
            }
        }
        #expect(!pace.isSpinning)
    }

    private func standby(_ state: String?) -> ServerStatus {
        .running(
            RunningServer(
                recovery: .standby(StandbyProgress(received: nil, replayed: .zero, replicationState: state)),
                timeline: nil, version: 150_000))
    }

    @Test func `a receiver that starts and fails is not taken for one that streamed`() {
        var watch = ReceiverWatch()
        watch.begin()
        var reminders = 0
        for look in 0..<100 {
            // Now and then a look comes just when it tries.
            watch.look(standby(look % 5 == 4 ? "streaming" : nil), at: start + .milliseconds(300 * look))
            if watch.takeReminder() { reminders += 1 }
        }
        #expect(reminders == ReceiverWatch.reminders)
        #expect(watch.silentSince == start)
    }

    @Test func `one that has streamed is reminded again when the stream ends`() {
        var watch = ReceiverWatch()
        for second in 0..<5 { watch.look(standby("streaming"), at: start + .seconds(second)) }
        let early = watch.takeReminder()
        #expect(!early)
        #expect(watch.silentSince == nil)
        watch.look(standby(nil), at: start + .seconds(5))
        let late = watch.takeReminder()
        #expect(late)
        #expect(watch.silentSince == start + .seconds(5))
        watch.look(.stopped, at: start + .seconds(6))
        #expect(watch.silentSince == nil)
    }

    @Test func `upstream is asked after a while, and not at every turn`() {
        var watch = ReceiverWatch()
        watch.begin()
        var questions = 0
        for second in 0..<60 {
            watch.look(standby(nil), at: start + .seconds(second))
            if watch.takeQuestion(at: start + .seconds(second), every: .seconds(10)) { questions += 1 }
        }
        #expect(questions == 5)
        let isNews = watch.learn(.refused("no"))
        let isNewsAgain = watch.learn(.refused("no"))
        #expect(isNews && !isNewsAgain)
        for second in 60..<62 { watch.look(standby("streaming"), at: start + .seconds(second)) }
        #expect(watch.obstacle == nil)
    }

    /// CFG-065, CFG-336.
    @Test func `the log has Patroni's line once a loop, or only when it changes`() {
        var log = TurnLog()
        func said(_ text: String, _ times: [Double], leavesOut: Bool = false) -> Int {
            times.count { time in
                log.takes(
                    text, at: start + .milliseconds(Int(time * 1000)), loopWait: .seconds(10),
                    leavesOutRepeated: leavesOut)
            }
        }
        #expect(said("no action. I am (a), the leader with the lock", [0, 0.1, 0.2, 3, 10, 10.1, 20]) == 3)
        #expect(said("no action. I am (a), the leader with the lock", [30, 40, 50], leavesOut: true) == 0)
        #expect(said("restart in progress", [51, 61], leavesOut: true) == 2)
        #expect(said("no action. I am (a), the leader with the lock", [71, 81], leavesOut: true) == 1)
    }
}
