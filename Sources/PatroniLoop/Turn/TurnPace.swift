// The loop's guard against itself: an event that follows from every turn would make it spin.

import PatroniSupport

/// Counts the turns that an event has started and that have changed nothing.
struct TurnPace: Sendable {
    /// More turns than this within ``span`` are no coincidence.
    static let limit = 60
    static let span: Duration = .seconds(60)
    /// From then on no two turns begin closer to each other, until one changes something.
    static let brake: Duration = .seconds(1)

    /// When the last turn began.
    private(set) var lastTurn: Moment
    /// What has started this turn; nil: the clock.
    private(set) var wokenBy: WakeUps.Cause?

    /// The turns since something changed.
    private struct Idling {
        var since: Moment?
        var causes: [WakeUps.Cause: Int] = [:]
        var count = 0
    }

    private var idling = Idling()

    init(at now: Moment) { lastTurn = now }

    mutating func turnBegins(at now: Moment) { lastTurn = now }
    mutating func woken(by cause: WakeUps.Cause?) { wokenBy = cause }
    /// The rules did not let the loop rest.
    mutating func rulesWantedTurn() { wokenBy = wokenBy ?? .rules }

    /// Events start turns that change nothing, so the next one can wait.
    var isSpinning: Bool { idling.count > Self.limit }

    /// Counts a turn. Returns a warning for the agent's log, once in every ``span``.
    mutating func turned(at now: Moment, isNews: Bool) -> String? {
        if isNews || idling.since.map({ now - $0 > Self.span }) ?? true { idling = Idling(since: now) }
        guard let wokenBy, !isNews else { return nil }
        idling.causes[wokenBy, default: 0] += 1
        idling.count += 1
        guard idling.count == Self.limit + 1 else { return nil }
        let most = idling.causes.sorted { ($0.value, $1.key.rawValue) > ($1.value, $0.key.rawValue) }
            .map { "\($0.key.rawValue) (\($0.value) times)" }
        return
            "the loop has turned \(idling.count) times within \((now - (idling.since ?? now)).wholeSeconds + 1) s though nothing "
            + "changes, and slows down; it was woken by \(most.joined(separator: ", ")). This is a fault of patroni: please report it"
    }
}
