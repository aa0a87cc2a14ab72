// A real Consul that is its own server, on free ports.

import PatroniPlatform
import SystemPackage
import TestSupport

struct Consul: Sendable {
    /// Nil where `scripts/install-dependencies` could not fetch it.
    static let program = SystemInfo.findExecutable("consul")

    let port: Int
    let daemon: Daemon

    static func start(in folder: String, lab: Lab) async throws -> Consul {
        let ports = (0..<3).map { _ in TestPorts.next() }
        let settings =
            "ports { http = \(ports[0]) server = \(ports[1]) serf_lan = \(ports[2]) serf_wan = -1 dns = -1 grpc = -1 }"
            + " performance { raft_multiplier = 1 } disable_update_check = true"
        try await Shell.check("printf '%s\\n' \(Shell.quoted(settings)) > \(folder)/consul.hcl")
        let daemon = try Daemon(
            "consul",
            command: lab.asUser + [
                program?.string ?? "consul", "agent", "-server", "-bootstrap-expect=1", "-data-dir=\(folder)/consul",
                "-bind=127.0.0.1", "-client=127.0.0.1", "-disable-host-node-id", "-config-file=\(folder)/consul.hcl",
            ], logFile: "\(folder)/consul.log")
        try await eventually("consul answers") {
            let answer = try await Shell.run("curl -sf -m 2 -X PUT -d yes http://127.0.0.1:\(ports[0])/v1/kv/ready")
            return answer.output.contains("true") ? true : nil
        }
        return Consul(port: ports[0], daemon: daemon)
    }
}
