// The only place that reads a clock.

import Glibc
import PatroniSupport
import Synchronization

/// Where time comes from; the simulator has its own.
package protocol TimeSource: Sendable {
    var now: Moment { get }
    var wallTime: WallTime { get }
    /// Returns early, without an error, when the task is cancelled.
    func sleep(until deadline: Moment) async
    /// Calls `ring` at `deadline` unless it is called off before. One that is called off may still ring.
    func alarm(at deadline: Moment, _ ring: @escaping @Sendable () -> Void) -> Alarm
}

/// What rings at its time.
package struct Alarm: Sendable {
    private let off: @Sendable () -> Void

    package init(callOff: @escaping @Sendable () -> Void) { off = callOff }

    package func callOff() { off() }
}

extension TimeSource {
    /// Between a half of the delay and one and a half, so that members don't come all at once.
    package func spread(_ delay: Duration) -> Duration {
        // The clock's last digits are as good as dice; members on one machine read them at different moments.
        let share = now.nanoseconds / 100 % 1000
        return delay / 2 + delay * Int(share) / 1000
    }

    package func alarm(at deadline: Moment, _ ring: @escaping @Sendable () -> Void) -> Alarm { sleeper(deadline, ring) }

    /// An alarm that is a task which sleeps till then.
    package func sleeper(_ deadline: Moment, _ ring: @escaping @Sendable () -> Void) -> Alarm {
        let task = Task {
            await sleep(until: deadline)
            ring()
        }
        return Alarm { task.cancel() }
    }
}

/// The machine's clocks.
package struct SystemTime: TimeSource {
    package init() {}

    /// `CLOCK_BOOTTIME`: goes on while the machine sleeps, so that a lease is never believed after a suspend.
    package var now: Moment {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Moment(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }

    package var wallTime: WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(microseconds: Int64(time.tv_sec) * 1_000_000 + Int64(time.tv_nsec) / 1000)
    }

    /// What this process has used of the processors so far.
    package static var processorTime: Duration {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return .seconds(Int64(time.tv_sec)) + .nanoseconds(Int64(time.tv_nsec))
    }

    /// `ContinuousClock` uses `CLOCK_BOOTTIME` timers, so a deadline that passes during a system suspend is due on resume.
    package func sleep(until deadline: Moment) async {
        let remaining = deadline - now
        if remaining > .zero { try? await Task.sleep(for: remaining, tolerance: .zero, clock: .continuous) }
    }
}
