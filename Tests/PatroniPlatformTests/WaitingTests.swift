// Waiting for what may never come.

import Dispatch
import FoundationEssentials
import Glibc
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPlatform

@Suite struct WaitingTests {
    let time = SystemClock()

    @Test func `what does not end is left alone at the deadline and called off`() async {
        let end = time.now + .milliseconds(50)
        let wasCalledOff = PendingValue<Bool>()
        let answer = await withDeadline(end) { () -> Int in
            while !Task.isCancelled { try? await Task.sleep(for: .milliseconds(5)) }
            wasCalledOff.resolve(true)
            return 1
        }
        #expect(answer == nil)
        #expect(time.now >= end)
        #expect(await wasCalledOff.value(by: time.now + .seconds(60), time: time) == true)
    }

    @Test func `what ends in time is not waited for any longer`() async {
        #expect(await withDeadline(time.now + .seconds(3600)) { 7 } == 7)
    }

    @Test func `alarms fire in the order of their deadlines, never early, and not after a cancellation`() async {
        let fired = Mutex<[Int]>([])
        let done = PendingValue<Bool>()
        let (queue, release) = (TimerQueue(), DispatchSemaphore(value: 0))
        // No alarm can fire before all have been scheduled.
        _ = queue.schedule(at: Moment(nanoseconds: 0)) { release.wait() }
        let start = time.now
        let alarms = [30, -5, 10, 600_000, 20, 40].map { delay in
            queue.schedule(at: start + .milliseconds(delay)) { [time] in
                fired.withLock { $0.append(time.now >= start + .milliseconds(delay) ? delay : .min) }
                if delay == 40 { done.resolve(true) }
            }
        }
        alarms[2].cancel()
        release.signal()
        #expect(await done.value(by: time.now + .seconds(60), time: time) == true)
        #expect(fired.withLock { $0 } == [-5, 20, 30, 40])
        alarms[3].cancel()
    }

    @Test func `cancelling an alarm releases its handler`() {
        var captured: PendingValue<Bool>? = PendingValue()
        weak let reference = captured
        let alarm = time.alarm(at: time.now + .seconds(600)) { [captured] in captured?.resolve(true) }
        captured = nil
        #expect(reference != nil)
        alarm.cancel()
        #expect(reference == nil)
    }

    @Test func `only cancellation ends a sleep without a deadline`() async {
        let ended = PendingValue<Bool>()
        let sleep = Task {
            await time.sleep(until: .distantFuture)
            ended.resolve(true)
        }
        #expect(await ended.value(by: time.now + .milliseconds(100), time: time) == nil)
        sleep.cancel()
        #expect(await ended.value(by: time.now + .seconds(60), time: time) == true)
    }

    /// Leases are measured on `CLOCK_BOOTTIME` (7), which advances during a system suspend. Timers must use the same clock.
    @Test func `a pending alarm arms a timer on the boot time clock`() async throws {
        let alarm = time.alarm(at: time.now + .seconds(600)) {}
        defer { alarm.cancel() }
        func isArmed() throws -> Bool {
            try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fdinfo").contains { descriptor in
                let info = (try? FileReading.text(FilePath("/proc/self/fdinfo/\(descriptor)"), limit: 1 << 20)) ?? ""
                return info.contains("clockid: 7\n") && !info.contains("it_value: (0, 0)")
            }
        }
        try await eventually("the timer is armed", within: .seconds(60), every: .milliseconds(1)) { try isArmed() }
    }

    @Test func `several wait for one answer, each no longer than it wants`() async {
        let answer = PendingValue<Int>()
        async let short = answer.value(by: time.now + .milliseconds(30), time: time)
        async let long = answer.value(by: time.now + .seconds(3600), time: time)
        #expect(await short == nil)
        answer.resolve(3)
        #expect(await long == 3)
        #expect(await answer.value(by: time.now - .seconds(1), time: time) == 3)
    }
}
