// Real etcd servers for tests: on free ports, in temporary directories, gone with the test process.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

/// One etcd cluster of one or three servers.
final class EtcdServers: @unchecked Sendable {
    // Set by init only.
    struct Server: Sendable {
        var endpoint: Endpoint
        var peerURL: String
        var directory: String
        var scheme = "http"
        var url: String { "\(scheme)://\(endpoint)" }
    }

    private(set) var servers: [Server] = []
    private let root: String

    /// The server that tests share when they do it no harm.
    static let shared = Task { try await EtcdServers() }

    private let certificates: TestCertificates?

    /// With `usesTLS` the servers want a certificate of the client too.
    init(count: Int = 1, usesTLS: Bool = false) async throws {
        root = try temporaryDirectory("etcd")
        certificates = usesTLS ? try await TestCertificates(in: root) : nil
        // A free port may be taken by somebody else before etcd gets it: then once more, with others.
        for attempt in 1...3 {
            servers = (0..<count).map { number in
                Server(
                    endpoint: Endpoint(host: "127.0.0.1", port: TestPorts.next()),
                    peerURL: "http://127.0.0.1:\(TestPorts.next())", directory: "\(root)/s\(attempt)-\(number)",
                    scheme: usesTLS ? "https" : "http")
            }
            do {
                for number in servers.indices { try start(number) }
                for number in servers.indices { try await waitUntilHealthy(number) }
                return
            } catch {
                for number in servers.indices { end(number, SIGKILL) }
                if attempt == 3 { throw error }
            }
        }
    }

    deinit {
        close(open("\(root)/done", O_CREAT | O_WRONLY, 0o600))
        for number in servers.indices { end(number, SIGKILL) }
    }

    /// Also a server that was stopped before: its data are kept.
    func start(_ number: Int) throws {
        let server = servers[number]
        let etcd = try #require(SystemInfo.findExecutable("etcd"), "etcd is missing: apt-get install etcd-server")
        let all = servers.enumerated().map { "s\($0.offset)=\($0.element.peerURL)" }.joined(separator: ",")
        mkdir(server.directory, 0o700)
        try StoreProcess(root: root, directory: server.directory).start(
            """
            \(etcd) --name s\(number) --data-dir \(server.directory)/data \
              --listen-client-urls \(server.url) --advertise-client-urls \(server.url) \
              --listen-peer-urls \(server.peerURL) --initial-advertise-peer-urls \(server.peerURL) \
              --initial-cluster \(all) --heartbeat-interval 50 --election-timeout 500 --enable-v2 \(certificates?.etcdOptions ?? "")
            """)
    }

    /// SIGKILL, SIGSTOP or SIGCONT. Returns when a stop has reached every thread: until then a server may still answer.
    func end(_ number: Int, _ signal: Int32) {
        StoreProcess(root: root, directory: servers[number].directory).end(signal)
    }

    /// Kills a server, and returns when its ports are free. A request to it fails only after its sockets are closed.
    func killAndWait(_ number: Int) async throws {
        end(number, SIGKILL)
        let (http, request) = (try HTTPTransport(), HTTPRequest(.get, servers[number].url + "/version"))
        while (try? await http.send(request, by: SystemClock().now + .seconds(30))) != nil {}
    }

    func waitUntilHealthy(_ number: Int) async throws {
        let http = try HTTPTransport(tls: settings.tls)
        let log = FilePath("\(servers[number].directory)/log")
        try await eventually(
            "etcd is healthy\n\((try? FileReading.text(log)) ?? "")", within: .seconds(100), every: .milliseconds(50)
        ) {
            try await http.send(
                HTTPRequest(.get, servers[number].url + "/health"), by: SystemClock().now + .seconds(10)
            ).text.contains("true")
        }
    }

    /// A call of etcd's own, past the code under test.
    @discardableResult
    func call(_ path: String, _ body: JSONObject, token: String? = nil) async throws -> JSON {
        let http = try HTTPTransport()
        var request = HTTPRequest(.post, "\(servers[0].url)/v3/\(path)", body: Array(body.text().utf8))
        if let token { request.headers.append(("Authorization", token)) }
        let answer = try await http.send(request, by: SystemClock().now + .seconds(60))
        return try JSON.parse(answer.body)
    }

    var settings: Etcd3Settings {
        var settings = Etcd3Settings(endpoints: servers.map(\.endpoint))
        if let certificates {
            settings.usesTLS = true
            settings.tls = certificates.clientSettings
        }
        return settings
    }
}
