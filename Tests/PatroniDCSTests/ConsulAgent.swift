// A real Consul for tests, where there is one: `scripts/install-dependencies` fetches it.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

/// One agent that is its own server.
final class ConsulAgent: Sendable {
    static let program = SystemInfo.findExecutable("consul")
    /// The agent that tests share when they do it no harm.
    static let shared = Task { try await ConsulAgent() }

    let endpoint: Endpoint
    private let root: String
    private let process: StoreProcess

    /// `token`: the agent wants it from everybody.
    init(token: String? = nil) async throws {
        let program = try #require(Self.program, "consul is missing: scripts/install-dependencies fetches it")
        root = try temporaryDirectory("consul")
        process = StoreProcess(root: root, directory: root)
        let ports = (0..<3).map { _ in TestPorts.next() }
        endpoint = Endpoint(host: "127.0.0.1", port: ports[0])
        // Tests don't wait for ten seconds until a session ends.
        let settings = """
            session_ttl_min = "500ms" disable_update_check = true performance { raft_multiplier = 1 }
            ports { http = \(ports[0]) server = \(ports[1]) serf_lan = \(ports[2]) serf_wan = -1 dns = -1 grpc = -1 }
            \(token.map { "acl { enabled = true default_policy = \"deny\" tokens { master = \"\($0)\" } }" } ?? "")
            """
        try AtomicFile.write(FilePath("\(root)/settings.hcl"), settings + "\n", mode: 0o600)
        try process.start(
            """
            \(program) agent -server -bootstrap-expect 1 -data-dir \(root)/data -bind 127.0.0.1 -client 127.0.0.1 \
              -disable-host-node-id -config-file \(root)/settings.hcl
            """)
        let http = try HTTPTransport()
        var request = HTTPRequest(.put, "http://\(endpoint)/v1/kv/ready", body: Array("yes".utf8))
        if let token { request.headers.append(("X-Consul-Token", token)) }
        let log = FilePath("\(root)/log")
        try await eventually(
            "Consul is ready\n\((try? FileReading.text(log)) ?? "")", within: .seconds(100), every: .milliseconds(50)
        ) {
            try await http.send(request, by: SystemClock().now + .seconds(10)).status == 200
        }
    }

    deinit {
        close(open("\(root)/done", O_CREAT | O_WRONLY, 0o600))
        end(SIGKILL)
    }

    func end(_ signal: Int32) { process.end(signal) }

    var settings: ConsulSettings { ConsulSettings(endpoint: endpoint) }

    /// A question of Consul's own, past the code under test.
    func ask(_ path: String) async throws -> JSON {
        let answer = try await HTTPTransport().send(
            HTTPRequest(.get, "http://\(endpoint)/v1/\(path)"), by: SystemClock().now + .seconds(60))
        return try JSON.parse(answer.body)
    }
}
