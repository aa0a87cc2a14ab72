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
    /// deadline, the handler might still run.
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

    /// Sleeps until the deadline. If the deadline passes while the system is suspended, the sleep ends as soon as the
    /// system resumes, because `ContinuousClock` uses `CLOCK_BOOTTIME` timers.
    package func sleep(until deadline: Moment) async {
        // For an infinite deadline, wait for cancellation without a timer. Swift's runtime frees a timer only when it
        // expires, even if the sleep is cancelled.
        if deadline >= .distantFuture {
            let (stream, continuation) = AsyncStream<Void>.makeStream()
            for await _ in stream {}
            return continuation.finish()
        }
        let remaining = deadline - now
        if remaining > .zero { try? await Task.sleep(for: remaining, tolerance: .zero, clock: .continuous) }
    }
}
