// The machine's services, as systemd runs them.

import PatroniPlatform
import SystemPackage

struct Services: Sendable {
    static let agent = "patroni.service"
    static let etcd = "patroni-etcd.service"
    static let care = "patroni-care.service"
    static let door = "patroni-door.service"

    let tools: Tools

    /// The package brings the units; `init` and `join` only switch them on.
    func requireUnits() async throws(MachineFailure) {
        guard FileReading.exists("/run/systemd/system") else {
            throw MachineFailure("systemd does not run this machine: set the member up by hand (install.md)")
        }
        guard try await tools.succeeds(["systemctl", "cat", Self.agent, Self.etcd, Self.care, Self.door]) else {
            throw MachineFailure("units of systemd are missing: install the package patroni-swift, which brings them")
        }
    }

    /// Starts it now and at every boot. It returns at once: the caller waits for what the service is to achieve.
    func switchOn(_ unit: String) async throws(MachineFailure) {
        try await enable(unit)
        try await tools.run(["systemctl", "start", "--no-block", unit])
    }

    func enable(_ unit: String) async throws(MachineFailure) {
        try await tools.run(["systemctl", "enable", unit])
        // systemd does not flush its links, and a voter that stays away after a power cut can cost the majority.
        try await tools.run(["sync", "/etc/systemd/system", "/etc/systemd/system/multi-user.target.wants"])
        // A unit that has failed too often refuses to start.
        _ = try await tools.succeeds(["systemctl", "reset-failed", unit])
    }

    func switchOff(_ unit: String) async throws(MachineFailure) {
        try await tools.run(["systemctl", "disable", unit])
        try await stop(unit)
    }

    func stop(_ unit: String) async throws(MachineFailure) {
        try await tools.run(["systemctl", "stop", unit], within: .seconds(900))
    }

    /// Returns when the service says that it is ready.
    func restart(_ unit: String) async throws(MachineFailure) {
        guard try await tools.succeeds(["systemctl", "restart", unit]) else {
            throw MachineFailure("\(unit) does not start: journalctl -u \(unit) tells why")
        }
    }

    func reloadIfRunning(_ unit: String) async throws(MachineFailure) {
        if try await isRunning(unit) { try await tools.run(["systemctl", "reload", unit]) }
    }

    func isRunning(_ unit: String) async throws(MachineFailure) -> Bool {
        try await tools.succeeds(["systemctl", "is-active", "--quiet", unit])
    }

    func mainProcess(of unit: String) async throws(MachineFailure) -> Int32? {
        let text = try await tools.run(["systemctl", "show", "--property=MainPID", "--value", unit])
        return Int32(text.filter(\.isNumber)).flatMap { $0 > 0 ? $0 : nil }
    }
}
