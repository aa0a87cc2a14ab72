// Detects a busy loop, in which every HA cycle causes an event that starts the next cycle.

import PatroniSupport

/// Counts the cycles that were started by an event and changed nothing.
final class CycleRateLimiter {
    /// The number of such cycles that is tolerated within ``window``.
    static let limit = 60
    static let window: Duration = .seconds(60)
    /// The minimum interval between the starts of two cycles while the loop is throttled.
    static let throttledInterval: Duration = .seconds(1)

    private(set) var lastCycleStart: Moment
    /// The event that started the current cycle, or nil if the timer started it.
    private(set) var wakeUpCause: WakeUpSignal.Cause?

    /// The cycles since the last change.
    private struct IdleCycles {
        var since: Moment?
        var causes: [WakeUpSignal.Cause: Int] = [:]
        var count = 0
    }

    private var idle = IdleCycles()

    init(at now: Moment) { lastCycleStart = now }

    var isThrottled: Bool { idle.count > Self.limit }

    func recordCycleStart(at now: Moment) { lastCycleStart = now }
    func recordWakeUp(_ cause: WakeUpSignal.Cause?) { wakeUpCause = cause }
    /// Attributes the next cycle to the rules, unless an event has started it.
    func recordImmediateRerun() { wakeUpCause = wakeUpCause ?? .rules }

    /// Counts a finished cycle. Returns a warning for the log at most once per ``window``.
    func recordCycle(startedAt start: Moment, hasChanges: Bool) -> String? {
        if hasChanges || idle.since.map({ start - $0 > Self.window }) ?? true { idle = IdleCycles(since: start) }
        guard let wakeUpCause, !hasChanges else { return nil }
        idle.causes[wakeUpCause, default: 0] += 1
        idle.count += 1
        guard idle.count == Self.limit + 1 else { return nil }
        let causes = idle.causes.sorted { ($0.value, $1.key.rawValue) > ($1.value, $0.key.rawValue) }
            .map { "\($0.key.rawValue) (\($0.value) times)" }
        return
            "the loop has turned \(idle.count) times within \((start - (idle.since ?? start)).wholeSeconds + 1) s though nothing "
            + "changes, and slows down; it was woken by \(causes.joined(separator: ", ")). This is a fault of patroni: please report it"
    }
}
