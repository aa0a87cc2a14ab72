// The operator's callback scripts, which run when this member's state or role changes (HA-301 to HA-311).

import PatroniClusterModel

/// Runs the commands configured under `callbacks`, `pre_promote` and `before_stop`.
package protocol RoleCallbacks: Sendable {
    func didStart(as role: MemberRole) async
    func didStop(as role: MemberRole) async
    func didRestart(as role: MemberRole) async
    func didReload(as role: MemberRole) async
    func didChangeRole(to role: MemberRole) async
    /// Waits for callbacks that are still running.
    func waitForCallbacks() async
    /// Runs `pre_promote`. Returns nil if it succeeded or is not configured, and otherwise the reason to cancel the
    /// promotion.
    func runPrePromote() async -> String?
}
