// The guard that ends PostgreSQL when the lease is over, even if this agent can't.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Enforces the lease: after its end PostgreSQL accepts no writes here. No call but `obstacle` waits.
package protocol LeaseGuard: Sendable {
    /// PostgreSQL may accept writes until `end`; nil: without a limit.
    func allowWrites(until end: Moment?)
    /// As ``allowWrites(until:)``, for a guard that can only reset the machine. It is also told of a primary that no other
    /// member could replace, and gets nil as soon as no write is possible here.
    func leads(until end: Moment?)
    /// From `moment` on the agent suspends PostgreSQL, unless it gives another moment before. A machine that slept through
    /// that moment must not go on writing when it wakes up.
    func holdsWrites(from moment: Moment?)
    /// A process of its own ends PostgreSQL at the moment that ``allowWrites(until:)`` names.
    var hasFencer: Bool { get }
    /// Why no promotion may happen here; nil: it may. Asked right before a promotion, and may take a moment.
    var obstacle: String? { get async }
    /// Why not even a running primary may go on here; nil: it may.
    var defect: String? { get }
    /// The strike since the last call; nil: there was none.
    func newStrike() -> GuardStrike?
    /// A few words for operators; nil: there is nothing to report.
    var summary: String? { get }
    func follow(_ watchdog: WatchdogSettings, _ settings: ClusterSettings)
}

package enum Fencing {
    /// The fencer strikes this long before the lease ends: on a busy machine it comes late, clocks differ, and another member
    /// may lead from the end on. By then the agent has done what it can.
    package static let margin: Duration = .milliseconds(500)
}

/// The guard has ended PostgreSQL.
package struct GuardStrike: Sendable, Hashable {
    package var at: Moment
    package var processes: Int

    package init(at: Moment, processes: Int) {
        self.at = at
        self.processes = processes
    }
}

/// No guard: only the agent itself watches the lease.
package struct Unguarded: LeaseGuard {
    package init() {}
    package func allowWrites(until end: Moment?) {}
    package var obstacle: String? { nil }
    package func newStrike() -> GuardStrike? { nil }
    package func leads(until end: Moment?) {}
    package func holdsWrites(from moment: Moment?) {}
    package var hasFencer: Bool { false }
    package var defect: String? { nil }
    package var summary: String? { nil }
    package func follow(_ watchdog: WatchdogSettings, _ settings: ClusterSettings) {}
}
