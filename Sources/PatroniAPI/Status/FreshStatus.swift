// This member's present status: what the loop has published, combined with PostgreSQL's answer, which is asked for at
// most a few times a second however many clients there are.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Clients that ask at the same time share one question to PostgreSQL, and there is never a second one beside it: a
/// thousand clients, or a server that hangs, cost one question.
final class FreshStatus: Sendable {
    /// How long one answer serves all clients.
    static let lifetime: Duration = .milliseconds(100)

    private struct State {
        var reading: ServerReading?
        /// Completed when the current question to PostgreSQL is answered.
        var question: PendingAnswer<Void>?
        var picture: StatusPicture?
        /// The number of the loop's status that `picture` was made of.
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

    /// Returns without waiting; nil when PostgreSQL has to be asked first.
    func atOnce(at now: Moment) -> StatusPicture? { picture(since: now - Self.lifetime) }

    /// The status with an answer to a question asked at `since` or later. When PostgreSQL doesn't answer within
    /// `patience`, the status without it.
    func picture(since: Moment, patience: Duration) async -> StatusPicture {
        let end = time.now + patience
        while true {
            if let picture = picture(since: since) { return picture }
            // A question that was sent too early for this caller is still waited for: there is never a second one beside
            // it.
            guard let question = question(since: since) else { continue }
            guard await question.value(by: end, time: time) != nil else { break }
        }
        // An answer older than three seconds is no longer a status.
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

    /// The current question, or a new one. Nil: a recent enough answer has arrived since the caller looked.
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

/// This member's status at one moment, and the pages made of it.
final class StatusPicture: Sendable {
    enum Page: Hashable { case status, metrics }

    private struct Made {
        var body: [UInt8]
        var at: Moment
    }

    let snapshot: StatusSnapshot
    private let pages = Mutex<[Page: Made]>([:])

    init(_ snapshot: StatusSnapshot) { self.snapshot = snapshot }

    /// The page as it is now. One made a moment ago is used again, but not for longer: leases and failsafe mode end by
    /// the clock.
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
