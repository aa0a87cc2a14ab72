// Provides this member's current status by combining the status that the HA loop has published with a PostgreSQL query.
// The query runs at most a few times per second, regardless of the number of clients.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Concurrent clients share one PostgreSQL query, and only one query runs at a time. A thousand clients or a hanging
/// server therefore cost only one query.
final class FreshStatus: Sendable {
    /// How long one query result is reused for all clients.
    static let lifetime: Duration = .milliseconds(100)

    private struct State {
        var reading: ServerReading?
        /// Completes when the running PostgreSQL query returns.
        var question: PendingAnswer<Void>?
        var picture: StatusPicture?
        /// The sequence number of the published status from which `rendered` was built.
        var number = 0
    }

    private let board: StatusHolder
    private let backend: any APIBackend
    private let time: any TimeSource
    private let state = Mutex(State())

    init(_ board: StatusHolder, _ backend: any APIBackend, time: any TimeSource) {
        self.board = board
        self.backend = backend
        self.time = time
    }

    /// Returns the cached status without waiting, or nil if PostgreSQL has to be queried first.
    func atOnce(at now: Moment) -> StatusPicture? { picture(since: now - Self.lifetime) }

    /// Returns the status based on a query that was sent at or after `since`. If PostgreSQL does not respond within the
    /// timeout, the status lacks that result.
    func picture(since: Moment, patience: Duration) async -> StatusPicture {
        let end = time.now + patience
        while true {
            if let picture = picture(since: since) { return picture }
            // Wait even for a query that was sent too early for this caller, because only one query runs at a time.
            guard let question = question(since: since) else { continue }
            guard await question.value(by: end, time: time) != nil else { break }
        }
        // A result older than three seconds is too stale to report.
        if let picture = picture(since: time.now - .seconds(3)) { return picture }
        let silence = ServerReading(status: .unresponsive("PostgreSQL gives no answer"), asked: time.now)
        return StatusPicture(board.current.with(silence))
    }

    private func picture(since: Moment) -> StatusPicture? {
        let number = board.number
        return state.withLock { state in
            let isFresh = state.reading.map { $0.asked >= since } ?? false
            if let picture = state.picture, state.number == number {
                return isFresh || !picture.snapshot.asksServer ? picture : nil
            }
            let snapshot = board.current
            guard isFresh || !snapshot.asksServer else { return nil }
            let picture = StatusPicture(state.reading.map(snapshot.with) ?? snapshot)
            state.picture = picture
            state.number = number
            return picture
        }
    }

    /// Returns the running query or starts a new one. Returns nil if a recent enough result has arrived since the
    /// caller checked.
    private func question(since: Moment) -> PendingAnswer<Void>? {
        let (question, isNew): (PendingAnswer<Void>?, Bool) = state.withLock { state in
            if let question = state.question { return (question, false) }
            if let reading = state.reading, reading.asked >= since { return (nil, false) }
            let question = PendingAnswer<Void>()
            state.question = question
            return (question, true)
        }
        if isNew, let question {
            Task {
                let reading = await backend.readServer()
                state.withLock { state in
                    state.reading = reading
                    state.question = nil
                    state.picture = nil
                }
                question.give(())
            }
        }
        return question
    }
}

/// A snapshot of this member's status, with a cache of the pages rendered from it.
final class StatusPicture: Sendable {
    enum Page: Hashable { case status, metrics }

    private struct Made {
        var body: [UInt8]
        var at: Moment
    }

    let snapshot: StatusSnapshot
    private let pages = Mutex<[Page: Made]>([:])

    init(_ snapshot: StatusSnapshot) { self.snapshot = snapshot }

    /// Returns the body of a page. A rendered page is reused only briefly, because leases and failsafe mode expire with
    /// time.
    func body(_ page: Page, at now: Moment, writes: WriteReport? = nil) -> [UInt8] {
        pages.withLock { pages in
            if let made = pages[page], now - made.at < FreshStatus.lifetime { return made.body }
            let text =
                switch page {
                case .status: JSON.object(StatusPage.json(snapshot, now: now)).text(.spaced)
                case .metrics: Metrics.text(snapshot, now: now, writes: writes)
                }
            let made = Made(body: Array(text.utf8), at: now)
            pages[page] = made
            return made.body
        }
    }
}
