// The time source protocol, and its implementation with the system clocks.

import Glibc
import PatroniSupport
import Synchronization

/// A source of time and timers. The simulator provides a virtual one.
package protocol TimeSource: Sendable {
    var now: Moment { get }
    var wallTime: WallTime { get }
    /// Sleeps until the deadline. Returns early, without an error, if the task is cancelled.
    func sleep(until deadline: Moment) async
    /// Calls the handler at `deadline` unless the alarm is cancelled first. If the cancellation coincides with the
    /// deadline, the handler might still run. The handler must not block.
    func alarm(at deadline: Moment, _ handler: @escaping @Sendable () -> Void) -> Alarm
}

/// A cancellable one-shot timer.
package struct Alarm: Sendable {
    private let cancelHandler: @Sendable () -> Void

    package init(onCancel: @escaping @Sendable () -> Void) { cancelHandler = onCancel }

    package func cancel() { cancelHandler() }
}

extension TimeSource {
    /// Returns a pseudo-random delay between 0.5 and 1.5 times `delay`, so that members do not act simultaneously.
    package func jittered(_ delay: Duration) -> Duration {
        // Use the low digits of the clock as the random number. They differ even between members on the same host,
        // which read the clock at different times.
        let fraction = now.nanoseconds / 100 % 1000
        return delay / 2 + delay * Int(fraction) / 1000
    }

    package func alarm(at deadline: Moment, _ handler: @escaping @Sendable () -> Void) -> Alarm {
        let task = Task {
            await sleep(until: deadline)
            if !Task.isCancelled { handler() }
        }
        return Alarm { task.cancel() }
    }
}

/// The system clocks.
package struct SystemClock: TimeSource {
    package init() {}

    /// The time from `CLOCK_BOOTTIME`, which keeps running while the host is suspended, so that an expired lease never
    /// appears valid after a resume.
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

    /// The CPU time that this process has used.
    package static var cpuTime: Duration {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return .seconds(Int64(time.tv_sec)) + .nanoseconds(Int64(time.tv_nsec))
    }

    package func sleep(until deadline: Moment) async {
        guard deadline > now else { return }
        let cancellation = PendingValue<Void>()
        await withTaskCancellationHandler {
            _ = await cancellation.value(by: deadline, time: self)
        } onCancel: {
            cancellation.resolve(())
        }
    }

    /// If the deadline passes while the system is suspended, the handler runs as soon as the system resumes.
    package func alarm(at deadline: Moment, _ handler: @escaping @Sendable () -> Void) -> Alarm {
        TimerQueue.shared.schedule(at: deadline, handler)
    }
}
