// Determines whether the promotion of a standby cluster loses commits.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct SourceCheck {
    /// How long a source that is being demoted can take to confirm that.
    private static let confirmationTimeout = Duration.seconds(3)

    private var report: SourceReport?
    private var failure = "the cluster has no leader"
    private let isDelayed: Bool

    /// The end of the source's WAL, if the standby leader has all of it.
    var target: PromotionTarget? {
        guard let report, report.isPromotionLossless else { return nil }
        return report.timeline.flatMap(Timeline.init(number:)).map {
            PromotionTarget(timeline: $0, lsn: report.received)
        }
    }

    /// Whether both clusters would apply the same subscriptions. Each change would then reach only one of them.
    var wouldShareSubscriptions: Bool { report?.subscriptions ?? 0 > 0 }

    /// One line for each host that could not be queried, with a line break before it.
    var hostErrors: String { (report?.errors ?? []).map { "\n  " + $0.escapedForDisplay }.joined() }

    /// What a promotion might lose, or nil if it loses nothing.
    var risk: String? {
        guard let report else { return "Could not check the source, so a promotion might lose commits: \(failure)." }
        let hint = isDelayed && report.lag != .zero ? " HINT: recovery_min_apply_delay can keep WAL from arriving." : ""
        return report.promotionRisk.map { $0 + hint + hostErrors }
    }

    /// Queries the standby leader once.
    init(of view: ClusterView, _ session: ControlSession) async {
        isDelayed = view.settings.standbyCluster?.recoveryMinApplyDelay != nil
        guard let leader = view.cluster.leaderMember else { return }
        do throws(HTTPFailure) {
            let response = try await session.send(.get, "source", to: leader, within: .seconds(15))
            report = SourceReport(json: response.json)
            // An agent without the route responds with its status.
            failure =
                response.json?["state"] == nil
                ? "member \"\(leader.name)\" responded with status \(response.status) (\(response.text))"
                : "member \"\(leader.name)\" runs Patroni or an older release"
        } catch { failure = "could not query member \"\(leader.name)\": \(error)" }
    }

    /// Waits for the WAL of a source without a primary. If the source is demoted, the wait lasts for as long as the standby
    /// leader makes progress towards the LSN that the source has reported first.
    static func afterCatchingUp(in view: ClusterView, _ session: ControlSession) async -> SourceCheck {
        // The agent changes the host from which it streams at most once in `loop_wait`.
        let stallTimeout = view.settings.loopWait * 2 + .seconds(5)
        var target: (state: SourceReport.State, lsn: Int64)?
        var previous: SourceReport?
        var (progressAt, nextMessageAt) = (session.time.now, session.time.now)
        while true {
            let check = await SourceCheck(of: view, session)
            guard let report = check.report, !report.isPromotionLossless, report.state != .writable,
                let lag = report.lag
            else { return check }
            let now = session.time.now
            if target == nil || target?.state == .readOnly && report.state == .demoted {
                target = (report.state, report.received.number + lag.bytes)
            }
            let isBehind = report.received.number < target?.lsn ?? 0
            let hasAdvanced =
                report.received != previous?.received || !check.isDelayed && report.replayed != previous?.replayed
            if isBehind, hasAdvanced, report.state == .demoted { progressAt = now }
            if now - progressAt > (isBehind ? stallTimeout : confirmationTimeout) { return check }
            if isBehind, now >= nextMessageAt {
                session.printTimestamped("waiting for \(lag.humanReadable) of WAL from the source", digits: 0)
                nextMessageAt = now + .seconds(5)
            }
            previous = report
            await session.time.sleep(until: now + .milliseconds(250))
        }
    }
}
