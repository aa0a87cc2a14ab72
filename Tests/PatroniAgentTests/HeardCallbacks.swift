// Records the callbacks of an agent under test.

import PatroniClusterModel
import PatroniPorts
import Synchronization

/// Remembers what the operator's programs would have been told.
final class HeardCallbacks: RoleCallbacks {
    private let calls = Mutex<[String]>([])
    var heard: [String] { calls.withLock { $0 } }
    private func hear(_ action: String, _ role: MemberRole) {
        calls.withLock { $0.append("\(action) \(role.callbackName)") }
    }
    func didStart(as role: MemberRole) async { hear("on_start", role) }
    func didStop(as role: MemberRole) async { hear("on_stop", role) }
    func didRestart(as role: MemberRole) async { hear("on_restart", role) }
    func didReload(as role: MemberRole) async { hear("on_reload", role) }
    func didChangeRole(to role: MemberRole) async { hear("on_role_change", role) }
    func waitForCallbacks() async {}

    private let script = Mutex<(@Sendable () async -> String?)?>(nil)
    /// What stands in `pre_promote`: returns why not.
    func beforePromotion(_ script: @escaping @Sendable () async -> String?) { self.script.withLock { $0 = script } }
    func runPrePromote() async -> String? { await script.withLock { $0 }?() }
}
