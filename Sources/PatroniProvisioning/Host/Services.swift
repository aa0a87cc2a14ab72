// Controls the node's systemd services.

import PatroniPlatform
import SystemPackage

struct Services: Sendable {
    static let agent = "patroni.service"
    static let etcd = "patroni-etcd.service"
    static let maintenance = "patroni-care.service"
    static let joinService = "patroni-door.service"
    static let virtualIP = "patroni-vip.service"
    static let pooler = "patroni-pooler.service"
    static let pgBouncer = "pgbouncer.service"

    let tools: ToolRunner

    /// Throws unless systemd is running and the package's units are installed. `init` and `join` enable the units but
    /// do not install them.
    func requireSystemdUnitsInstalled() async throws(NodeError) {
        guard FileReading.exists("/run/systemd/system") else {
            throw NodeError(
                """
                systemd is not running on this node
                HINT: Configure the member manually. See "Manual setup" in install.md.
                """)
        }
        guard try await tools.succeeds(["systemctl", "cat", Self.agent, Self.etcd, Self.maintenance, Self.joinService])
        else {
            throw NodeError("the patroni systemd units are not installed\nHINT: Install the patroni-swift package.")
        }
    }

    /// Enables and starts a unit. Returns without waiting for the unit to become ready.
    func enableAndStart(_ unit: String) async throws(NodeError) {
        try await enable(unit)
        try await tools.run(["systemctl", "start", "--no-block", unit])
    }

    func enable(_ unit: String) async throws(NodeError) {
        try await tools.run(["systemctl", "enable", unit])
        // Flush the unit's symbolic links to disk, because systemd does not. An etcd voter that does not start after a
        // power failure can cost etcd its quorum.
        try await tools.run(["sync", "/etc/systemd/system", "/etc/systemd/system/multi-user.target.wants"])
        // Reset the failure count, because systemd refuses to start a unit that has failed too often.
        _ = try await tools.succeeds(["systemctl", "reset-failed", unit])
    }

    func disableAndStop(_ unit: String) async throws(NodeError) {
        try await tools.run(["systemctl", "disable", unit])
        try await stop(unit)
    }

    func stop(_ unit: String) async throws(NodeError) {
        try await tools.run(["systemctl", "stop", unit], within: .seconds(900))
    }

    /// Restarts a unit and waits until it reports that it is ready.
    func restart(_ unit: String) async throws(NodeError) {
        guard try await tools.succeeds(["systemctl", "restart", unit]) else {
            throw NodeError("could not start \(unit). HINT: Check \"journalctl -u \(unit)\".")
        }
    }

    /// Restarts etcd, and kills the old process unless it exits promptly. etcd 3.4 can hang during its shutdown, after it
    /// has stopped voting. A kill is safe, because etcd flushes each entry before it acknowledges it.
    func restartEtcdPromptly() async throws(NodeError) {
        let old = try await mainProcess(of: Self.etcd)
        try await tools.run(["systemctl", "restart", "--no-block", Self.etcd])
        do throws(NodeError) {
            try await retrying(within: .seconds(2)) { () throws(NodeError) in
                if old != nil, try await mainProcess(of: Self.etcd) == old { throw NodeError("etcd has not exited") }
            }
        } catch { try await tools.run(["systemctl", "kill", "--signal=KILL", Self.etcd]) }
        try await tools.run(["systemctl", "start", Self.etcd])
    }

    func reloadIfRunning(_ unit: String) async throws(NodeError) {
        if try await isRunning(unit) { try await tools.run(["systemctl", "reload", unit]) }
    }

    func isRunning(_ unit: String) async throws(NodeError) -> Bool {
        try await tools.succeeds(["systemctl", "is-active", "--quiet", unit])
    }

    func mainProcess(of unit: String) async throws(NodeError) -> Int32? {
        let text = try await tools.run(["systemctl", "show", "--property=MainPID", "--value", unit])
        return Int32(text.filter(\.isNumber)).flatMap { $0 > 0 ? $0 : nil }
    }
}
