// The interface of the guards that fence PostgreSQL when the lease expires, even if the agent cannot.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Ensures that PostgreSQL accepts no writes after the lease expires. Only `obstacle` can block.
package protocol LeaseGuard: Sendable {
    /// Allows PostgreSQL to accept writes until `end`, or indefinitely if it is nil.
    func allowWrites(until end: Moment?)
    /// Sets the deadline for a guard that can only reset the host. Unlike ``allowWrites(until:)``, it also applies to a
    /// primary that no other member could replace, and it is nil as soon as no write is possible.
    func setWatchdogDeadline(_ end: Moment?)
    /// Announces when the agent will suspend PostgreSQL unless it sets a later time first. A host that is frozen past
    /// that time must not continue to write when it resumes.
    func setSuspensionDeadline(_ moment: Moment?)
    /// Whether a separate process terminates PostgreSQL at the deadline set by ``allowWrites(until:)``.
    var hasFencer: Bool { get }
    /// Why this member must not be promoted, or nil if it can be. It is checked just before a promotion and can block
    /// briefly.
    var promotionObstacle: String? { get async }
    /// Why even a running primary must step down, or nil if it can continue.
    var stepDownReason: String? { get }
    /// Returns the fencing event since the last call, or nil if there was none.
    func takeFencingEvent() -> FencingEvent?
    /// A short status for operators, or nil if there is nothing to report.
    var summary: String? { get }
    func apply(_ watchdog: WatchdogSettings, _ settings: ClusterSettings)
}

package enum Fencing {
    /// How long before the lease expires the fencer acts. It can be late on a busy host, clocks drift, and another
    /// member can be promoted as soon as the lease expires. The agent has had its own chance to stop PostgreSQL by
    /// then.
    package static let margin: Duration = .milliseconds(500)
}

/// Records that a guard terminated PostgreSQL.
package struct FencingEvent: Sendable, Hashable {
    package var at: Moment
    package var terminatedProcessCount: Int

    package init(at: Moment, terminatedProcessCount: Int) {
        self.at = at
        self.terminatedProcessCount = terminatedProcessCount
    }
}

/// A guard that does nothing, so that only the agent enforces the lease.
package struct NoLeaseGuard: LeaseGuard {
    package init() {}
    package func allowWrites(until end: Moment?) {}
    package var promotionObstacle: String? { nil }
    package func takeFencingEvent() -> FencingEvent? { nil }
    package func setWatchdogDeadline(_ end: Moment?) {}
    package func setSuspensionDeadline(_ moment: Moment?) {}
    package var hasFencer: Bool { false }
    package var stepDownReason: String? { nil }
    package var summary: String? { nil }
    package func apply(_ watchdog: WatchdogSettings, _ settings: ClusterSettings) {}
}
