// Decides where PgBouncer routes its clients, and when they wait. Performs no I/O.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// What a member's REST API reports about its server.
enum ServerReport: Sendable, Equatable {
    /// The running server of the leader. In a standby cluster, that is the standby leader's.
    case leader(startTime: String, timeline: Int64)
    case primaryWithoutLock
    case replica
    case notRunning
    /// The host has refused the connection.
    case noAgent
    case unreachable
}

enum Route: Sendable, Equatable {
    /// No primary has ever been known.
    case undecided
    case serving(Endpoint)
    /// Running transactions continue, and new ones wait.
    case paused
    /// PgBouncer must not run, because libpq tries another host only after a refused connection.
    case stopped(reason: String)
}

struct Routing: Sendable {
    /// A status can be this much older than its response.
    private static let reportDelay = Duration.milliseconds(500)
    /// Only a recent report can move the clients to another server.
    private static let reportLifetime = Duration.seconds(3)

    private struct Pause {
        var start: Moment
        /// Before this time, a report of the same postmaster does not end the pause.
        var earliestEnd: Moment
    }

    private struct Candidate {
        var server: Endpoint
        var startTime: String
        var timeline: Int64
        var reportedAt: Moment
    }

    /// The server in PgBouncer's configuration, or the last one while PgBouncer is stopped.
    private(set) var target: Endpoint?
    /// When a member last confirmed the target, or when this process started.
    private(set) var confirmedAt: Moment
    /// Nil if no member has confirmed the target since the start, or since the last pause timed out.
    private var confirmation: Candidate?
    private var isTargetReachable: Bool?
    private var targetReachableSince: Moment?
    private var pause: Pause?
    private var stopReason: String?
    private var reports: [Endpoint: (report: ServerReport, at: Moment)] = [:]
    private var servers: Set<Endpoint> = []
    private var localServerSeenAt: Moment
    private var lacksLocalServer: Bool
    private let settings: PoolerSettings

    /// `isStopped` is true after a boot, when the last target might be a replica.
    init(_ settings: PoolerSettings, target: Endpoint?, isStopped: Bool, at now: Moment) {
        (self.settings, self.target, confirmedAt, localServerSeenAt) = (settings, target, now, now)
        lacksLocalServer = settings.hasLocalServer && isStopped
        stopReason = lacksLocalServer ? "no member has reported a primary yet" : nil
    }

    mutating func recordMembers(_ servers: Set<Endpoint>) {
        self.servers = servers
        reports = reports.filter { servers.contains($0.key) }
    }

    mutating func record(_ report: ServerReport, of server: Endpoint, at now: Moment) {
        reports[server] = (report, now)
        if server == target, report == .replica, confirmation != nil { beginPause(at: now, lastingAtLeast: .zero) }
    }

    /// Records the result of a connection attempt. A connection that the server has closed counts as a failed one.
    mutating func recordConnection(to server: Endpoint, isOpen: Bool, at now: Moment) {
        guard server == target else { return }
        if exchange(&isTargetReachable, with: isOpen) != isOpen { targetReachableSince = isOpen ? now : nil }
        // Without a pause, PgBouncer would return errors until it reaches a server again.
        if !isOpen, confirmation != nil { beginPause(at: now, lastingAtLeast: Self.reportDelay) }
    }

    /// Returns whether the clients are paused for the stop. No host other than the target's can make them wait.
    mutating func recordAnnouncedStop(on host: String, at now: Moment) -> Bool {
        guard stopReason == nil, target?.host == host else { return false }
        beginPause(at: now, lastingAtLeast: settings.announcementTimeout)
        return true
    }

    mutating func recordLocalServer(isRunning: Bool, at now: Moment) {
        if isRunning { localServerSeenAt = now }
        lacksLocalServer = !isRunning && (lacksLocalServer || now - localServerSeenAt > settings.maximumPause)
    }

    /// An operator can name another primary while PgBouncer is stopped.
    mutating func replaceLastTarget(with server: Endpoint) {
        guard stopReason != nil, server != target else { return }
        (target, isTargetReachable) = (server, nil)
    }

    /// Call it after each event, and periodically.
    mutating func route(at now: Moment) -> Route {
        if lacksLocalServer {
            (confirmation, pause) = (nil, nil)
            stopReason = "the local PostgreSQL is not running"
        } else if let best = bestCandidate(at: now) {
            if best.server != target { isTargetReachable = nil }
            (target, confirmation, confirmedAt, pause, stopReason) = (best.server, best, best.reportedAt, nil, nil)
        } else {
            if let pause, hasExpired(pause, at: now) { (self.pause, confirmation) = (nil, nil) }
            if settings.hasLocalServer, confirmation == nil, pause == nil { judgeUnconfirmedTarget() }
        }
        if let stopReason { return .stopped(reason: stopReason) }
        return pause != nil ? .paused : target.map(Route.serving) ?? .undecided
    }

    private mutating func beginPause(at now: Moment, lastingAtLeast duration: Duration) {
        pause = Pause(start: pause?.start ?? now, earliestEnd: max(pause?.earliestEnd ?? now, now + duration))
    }

    /// A former leader can report itself until its lease ends, so the highest timeline wins.
    private func bestCandidate(at now: Moment) -> Candidate? {
        let candidates = reports.compactMap { server, entry -> Candidate? in
            guard case .leader(let startTime, let timeline) = entry.report else { return nil }
            return Candidate(server: server, startTime: startTime, timeline: timeline, reportedAt: entry.at)
        }
        func rank(_ candidate: Candidate) -> (Int64, Int, Moment) {
            (candidate.timeline, candidate.server == target ? 1 : 0, candidate.reportedAt)
        }
        return candidates.filter { isUsable($0, at: now) }.max { rank($0) < rank($1) }
    }

    private func isUsable(_ candidate: Candidate, at now: Moment) -> Bool {
        guard candidate.server == target else {
            // A restore can return to a lower timeline.
            let hasWaited = pause.map { now - $0.start > settings.announcementTimeout } == true
            return now - candidate.reportedAt < Self.reportLifetime
                && (hasWaited || candidate.timeline >= confirmation?.timeline ?? 0)
        }
        if isTargetReachable == false { return false }
        guard let pause else { return true }
        let hasRestarted = confirmation.map { $0.startTime != candidate.startTime } == true
        return candidate.reportedAt > (hasRestarted ? pause.start : pause.earliestEnd)
    }

    /// An isolated node gives its clients up early, because they can reach the primary through another one.
    private func hasExpired(_ pause: Pause, at now: Moment) -> Bool {
        if now - pause.start > settings.maximumPause { return true }
        guard settings.hasLocalServer, now - pause.start > settings.announcementTimeout, unusableTargetReason != nil
        else {
            return false
        }
        let responding = reports.values.count {
            $0.report != .unreachable && now - $0.at < settings.announcementTimeout
        }
        return 2 * responding < servers.count
    }

    private var unusableTargetReason: String? {
        guard let target else { return nil }
        if isTargetReachable == false { return "no member reports a primary, and \(target.host) is unreachable" }
        return reports[target]?.report == .replica
            ? "no member reports a primary, and \(target.host) is a replica" : nil
    }

    /// PostgreSQL can be a working primary without its agent. A server that has just started might instead be a replica
    /// that its agent has not reported yet.
    private mutating func judgeUnconfirmedTarget() {
        if let unusableTargetReason { return stopReason = unusableTargetReason }
        guard isTargetReachable == true, let since = targetReachableSince, let entry = target.flatMap({ reports[$0] }),
            entry.at - since >= Self.reportLifetime
        else { return }
        if entry.report == .noAgent || entry.report == .primaryWithoutLock { stopReason = nil }
    }
}
