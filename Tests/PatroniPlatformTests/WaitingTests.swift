// Waiting for what may never come.

import FoundationEssentials
import Glibc
import PatroniSupport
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

    @Test func `a cancelled alarm does not fire`() async {
        let fired = PendingValue<Bool>()
        time.alarm(at: time.now + .seconds(600)) { fired.resolve(true) }.cancel()
        #expect(await fired.value(by: time.now + .milliseconds(200), time: time) == nil)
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
