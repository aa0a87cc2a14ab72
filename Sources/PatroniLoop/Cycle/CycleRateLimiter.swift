// Detects a busy loop, in which every HA cycle causes an event that starts the next cycle.

import PatroniClusterModel
import PatroniSupport

/// Counts consecutive event-triggered HA cycles that changed nothing, and throttles the loop if there are too many.
final class CycleRateLimiter {
    /// The loop is throttled if more than this many cycles within ``countingWindow`` change nothing.
    static let maximumIdleCycles = 60
    static let countingWindow: Duration = .seconds(60)
    /// The minimum interval between the starts of two cycles while the loop is throttled.
    static let throttledInterval: Duration = .seconds(1)

    private(set) var lastCycleStart: Moment
    /// The event that started the current cycle, or nil if the timer started it.
    private(set) var wakeUpCause: WakeUpSignal.Cause?

    /// Counts of consecutive event-triggered cycles that changed nothing.
    private struct IdleCycles {
        var countingSince: Moment?
        var countsByCause: [WakeUpSignal.Cause: Int] = [:]
        var count = 0
    }

    private var idleCycles = IdleCycles()
    private var lastPeerStates: [MemberState?] = []

    init(at now: Moment) { lastCycleStart = now }

    var isThrottled: Bool { idleCycles.count > Self.maximumIdleCycles }

    func recordCycleStart(at now: Moment) { lastCycleStart = now }
    func recordWakeUp(_ cause: WakeUpSignal.Cause?) { wakeUpCause = cause }
    /// Records the rules as the cause of the next cycle, unless an event is already recorded as the cause.
    func recordImmediateRerun() { wakeUpCause = wakeUpCause ?? .requestedByRules }

    /// Counts a finished cycle. Returns a warning to log when throttling begins, which happens at most once per
    /// ``countingWindow``.
    ///
    /// A change in `peerStates`, the states of the other members, counts as a change too. A member that repeatedly fails
    /// to start wakes all others, which is not a busy loop.
    func recordCycle(startedAt start: Moment, hasChanges: Bool, peerStates: [MemberState?] = []) -> String? {
        let hasChanges = hasChanges || peerStates != lastPeerStates
        lastPeerStates = peerStates
        if hasChanges || idleCycles.countingSince.map({ start - $0 > Self.countingWindow }) ?? true {
            idleCycles = IdleCycles(countingSince: start)
        }
        guard let wakeUpCause, !hasChanges else { return nil }
        idleCycles.countsByCause[wakeUpCause, default: 0] += 1
        idleCycles.count += 1
        guard idleCycles.count == Self.maximumIdleCycles + 1 else { return nil }
        let causes = idleCycles.countsByCause.sorted { ($0.value, $1.key.rawValue) > ($1.value, $0.key.rawValue) }
            .map { "\($0.key.rawValue) (\($0.value) times)" }
        let triggers = causes.joined(separator: ", ")
        let seconds = (start - (idleCycles.countingSince ?? start)).wholeSeconds + 1
        return
            """
            throttling the HA loop: it ran \(idleCycles.count) cycles in \(seconds) s without a state change, \
            triggered by \(triggers). HINT: This is a bug in patroni-swift. Please report it.
            """
    }
}
