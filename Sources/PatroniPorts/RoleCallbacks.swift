// The operator's callback scripts, which run when this member's state or role changes (HA-301 to HA-311).

import PatroniClusterModel

/// Runs the commands configured under `callbacks`, `pre_promote` and `before_stop`.
package protocol RoleCallbacks: Sendable {
    func started(as role: MemberRole) async
    func stopped(as role: MemberRole) async
    func restarted(as role: MemberRole) async
    func reloaded(as role: MemberRole) async
    func roleChanged(to role: MemberRole) async
    /// Waits for callbacks that are still running.
    func drain() async
    /// Runs `pre_promote`. Returns nil if it succeeded or is not configured, and otherwise the reason to cancel the
    /// promotion.
    func runPrePromote() async -> String?
}
