// Provides this member's current status by combining the status that the HA loop has published with a PostgreSQL query.
// The query runs at most a few times per second, regardless of the number of clients.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Caches this member's status for REST API clients. Concurrent clients share one PostgreSQL query, and only one query
/// runs at a time. Even a thousand clients or a hanging PostgreSQL server therefore cause only one query.
final class LiveStatusCache: Sendable {
    /// How long one query result is reused for all clients.
    static let lifetime: Duration = .milliseconds(100)

    private struct State {
        var lastServerReading: ServerStatusQueryResult?
        /// Completes when the running PostgreSQL query returns.
        var pendingQuery: PendingValue<Void>?
        var renderedStatus: RenderedStatus?
        /// The generation number of the published status from which `renderedStatus` was built.
        var renderedStatusGeneration = 0
    }

    private let publishedStatus: StatusHolder
    private let backend: any APIBackend
    private let time: any TimeSource
    private let state = Mutex(State())

    init(_ publishedStatus: StatusHolder, _ backend: any APIBackend, time: any TimeSource) {
        self.publishedStatus = publishedStatus
        self.backend = backend
        self.time = time
    }

    /// Returns the cached status without waiting, or nil if PostgreSQL has to be queried first.
    func cachedStatus(at now: Moment) -> RenderedStatus? { cachedStatus(since: now - Self.lifetime) }

    /// Returns the status for a periodic reader. A replica's LSN is compared with the leader's, so it has to be current.
    func periodicStatus(timeout: Duration) async -> RenderedStatus {
        let lifetime = publishedStatus.current.server.isPrimary ? Freshness.periodic.lifetime : Self.lifetime
        return await status(since: time.now - lifetime, timeout: timeout)
    }

    /// Returns this member's status, using a PostgreSQL query that was sent at or after `since`. If the query times
    /// out, a result up to three seconds old is used instead. Without one, PostgreSQL is reported as unresponsive.
    func status(since: Moment, timeout: Duration) async -> RenderedStatus {
        let end = time.now + timeout
        while true {
            if let rendered = cachedStatus(since: since) { return rendered }
            // Only one query runs at a time. If the running query started before `since`, wait for it to finish and
            // start a new one in the next iteration.
            guard let query = joinOrStartQuery(since: since) else { continue }
            guard await query.value(by: end, time: time) != nil else { break }
        }
        // A result older than three seconds is too stale to report.
        if let rendered = cachedStatus(since: time.now - .seconds(3)) { return rendered }
        let unresponsive = ServerStatusQueryResult(
            status: .unresponsive("the status query timed out"), requestedAt: time.now)
        return RenderedStatus(publishedStatus.current.updated(with: unresponsive))
    }

    private func cachedStatus(since: Moment) -> RenderedStatus? {
        let number = publishedStatus.generation
        return state.withLock { state in
            let isFresh = state.lastServerReading.map { $0.requestedAt >= since } ?? false
            if let rendered = state.renderedStatus, state.renderedStatusGeneration == number {
                return isFresh || !rendered.snapshot.shouldQueryServer ? rendered : nil
            }
            let snapshot = publishedStatus.current
            guard isFresh || !snapshot.shouldQueryServer else { return nil }
            let rendered = RenderedStatus(state.lastServerReading.map(snapshot.updated) ?? snapshot)
            state.renderedStatus = rendered
            state.renderedStatusGeneration = number
            return rendered
        }
    }

    /// Returns the running query or starts a new one. Returns nil if a recent enough result has arrived since the
    /// caller checked.
    private func joinOrStartQuery(since: Moment) -> PendingValue<Void>? {
        let (query, isNew): (PendingValue<Void>?, Bool) = state.withLock { state in
            if let query = state.pendingQuery { return (query, false) }
            if let reading = state.lastServerReading, reading.requestedAt >= since { return (nil, false) }
            let query = PendingValue<Void>()
            state.pendingQuery = query
            return (query, true)
        }
        if isNew, let query {
            Task {
                let reading = await backend.readPostgresStatus()
                state.withLock { state in
                    state.lastServerReading = reading
                    state.pendingQuery = nil
                    state.renderedStatus = nil
                }
                query.resolve(())
            }
        }
        return query
    }
}

/// A snapshot of this member's status, with a cache of the pages rendered from it.
final class RenderedStatus: Sendable {
    enum Page: Hashable { case status, metrics }

    private struct CachedPage {
        var body: [UInt8]
        var renderedAt: Moment
    }

    let snapshot: StatusSnapshot
    private let pages = Mutex<[Page: CachedPage]>([:])

    init(_ snapshot: StatusSnapshot) { self.snapshot = snapshot }

    /// Returns the body of a page. A rendered page is cached only briefly, because its contents change when the leader
    /// lock or failsafe mode expires.
    func body(_ page: Page, at now: Moment, writes: WriteReport? = nil) -> [UInt8] {
        pages.withLock { pages in
            if let made = pages[page], now - made.renderedAt < LiveStatusCache.lifetime { return made.body }
            let text =
                switch page {
                case .status: JSON.object(StatusPage.json(snapshot, now: now)).text(.spaceAfterSeparators)
                case .metrics: Metrics.text(snapshot, now: now, writes: writes)
                }
            let made = CachedPage(body: Array(text.utf8), renderedAt: now)
            pages[page] = made
            return made.body
        }
    }
}
