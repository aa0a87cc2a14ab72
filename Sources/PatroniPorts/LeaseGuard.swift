// The interface of the fencer and the watchdog, which stop PostgreSQL when the lease expires, even if the agent cannot.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Ensures that PostgreSQL accepts no writes after the lease expires. Except for reading `promotionObstacle`, no call
/// blocks.
package protocol LeaseGuard: Sendable {
    /// Allows PostgreSQL to accept writes until `end`, or indefinitely if it is nil.
    func allowWrites(until end: Moment?)
    /// Sets the time by which the watchdog resets the host. This deadline differs from that of ``allowWrites(until:)``
    /// in two ways. It applies even if no other member could replace the primary, and it is cleared as soon as
    /// PostgreSQL cannot accept writes.
    func setWatchdogDeadline(_ end: Moment?)
    /// Sets the time at which the agent plans to suspend PostgreSQL. The agent can postpone it with another call. If
    /// the host is frozen past that time, PostgreSQL must not accept writes when the host resumes.
    func setSuspensionDeadline(_ moment: Moment?)
    /// Sets how long a running primary is only suspended after the time set by ``allowWrites(until:)``. It is killed after
    /// that delay, or when this agent process dies.
    func setKillDelay(_ delay: Duration)
    /// Returns true once after the fencer has suspended PostgreSQL. Only the agent resumes it.
    func takeSuspension() -> Bool
    /// Whether a separate process terminates PostgreSQL at the deadline set by ``allowWrites(until:)``.
    var hasFencer: Bool { get }
    /// When the fencer terminates PostgreSQL. The deadline of the previous agent process applies until this one sets its own.
    var fencerDeadline: Moment? { get }
    /// Why this member must not be promoted, or nil if it can be promoted. The property is read just before a promotion
    /// and can block briefly.
    var promotionObstacle: String? { get async }
    /// Why even a running primary must step down, or nil if it can continue.
    var stepDownReason: String? { get }
    /// Returns and clears the record that the fencer has terminated PostgreSQL, or returns nil if it has not.
    func takeFencingEvent() -> FencingEvent?
    /// A short status for operators, or nil if there is nothing to report.
    var statusSummary: String? { get }
    func apply(_ watchdog: WatchdogSettings, _ settings: ClusterSettings)
}

package enum Fencing {
    /// How long before the lease expires the fencer terminates PostgreSQL. The margin allows for delays on a busy host
    /// and for clock drift, because another member can be promoted as soon as the lease expires. By then the agent has
    /// already had time to stop PostgreSQL itself.
    package static let marginBeforeLeaseExpiry: Duration = .milliseconds(500)
}

/// Records that the fencer terminated PostgreSQL.
package struct FencingEvent: Sendable, Hashable {
    package var at: Moment
    package var terminatedProcessCount: Int

    package init(at: Moment, terminatedProcessCount: Int) {
        self.at = at
        self.terminatedProcessCount = terminatedProcessCount
    }
}

/// A `LeaseGuard` that does nothing, so that only the agent itself enforces the lease.
package struct NoLeaseGuard: LeaseGuard {
    package init() {}
    package func allowWrites(until end: Moment?) {}
    package var promotionObstacle: String? { nil }
    package func takeFencingEvent() -> FencingEvent? { nil }
    package func setWatchdogDeadline(_ end: Moment?) {}
    package func setSuspensionDeadline(_ moment: Moment?) {}
    package func setKillDelay(_ delay: Duration) {}
    package func takeSuspension() -> Bool { false }
    package var hasFencer: Bool { false }
    package var fencerDeadline: Moment? { nil }
    package var stepDownReason: String? { nil }
    package var statusSummary: String? { nil }
    package func apply(_ watchdog: WatchdogSettings, _ settings: ClusterSettings) {}
}
