// Real ZooKeeper servers for tests: on free ports, in temporary directories, gone with the test process.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS

/// One server alone, or several that elect a leader.
final class ZooKeeperServers: Sendable {
    /// The server that tests share when they do it no harm.
    static let shared = Task { try await ZooKeeperServers() }

    static let library = "/usr/share/java/zookeeper.jar"
    /// Nil where Debian's package isn't installed.
    static let java = FileReading.exists(FilePath(library)) ? SystemInfo.findExecutable("java") : nil

    let endpoints: [Endpoint]
    let certificates: TestCertificates?
    private let root: String
    /// How long servers don't miss each other, in ticks of a tenth of a second.
    private static let patience = 20

    /// With `usesTLS` the servers want a certificate of the client too.
    init(count: Int = 1, usesTLS: Bool = false) async throws {
        root = try temporaryDirectory("zookeeper")
        certificates = usesTLS ? try await TestCertificates(in: root) : nil
        endpoints = (0..<count).map { _ in Endpoint(host: "127.0.0.1", port: TestPorts.next()) }
        let peers = (0..<count).map { "server.\($0 + 1)=127.0.0.1:\(TestPorts.next()):\(TestPorts.next())" }
        for (number, endpoint) in endpoints.enumerated() {
            let directory = directory(number)
            mkdir(directory, 0o700)
            try AtomicFile.write(FilePath("\(directory)/myid"), "\(number + 1)\n", mode: 0o600)
            try AtomicFile.write(
                FilePath("\(directory)/settings.cfg"),
                """
                tickTime=100
                initLimit=300
                syncLimit=\(Self.patience)
                dataDir=\(directory)
                minSessionTimeout=200
                maxSessionTimeout=900000
                maxClientCnxns=0
                admin.enableServer=false
                \(count == 1 ? "" : peers.joined(separator: "\n"))
                \(try port(endpoint))

                """, mode: 0o600)
            try start(number)
        }
        for endpoint in endpoints { try await waitUntilServing(endpoint) }
    }

    private func port(_ endpoint: Endpoint) throws -> String {
        guard let certificates else { return "clientPort=\(endpoint.port)\nclientPortAddress=127.0.0.1" }
        let folder = certificates.directory
        let both = try ["server.crt", "server.key"].map { try FileReading.text(FilePath("\(folder)/\($0)")) }.joined()
        try AtomicFile.write(FilePath("\(folder)/server.pem"), both, mode: 0o600)
        return """
            secureClientPort=\(endpoint.port)
            secureClientPortAddress=127.0.0.1
            serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
            ssl.keyStore.location=\(folder)/server.pem
            ssl.keyStore.type=PEM
            ssl.trustStore.location=\(folder)/ca.crt
            ssl.trustStore.type=PEM
            authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider
            """
    }

    deinit {
        close(open("\(root)/done", O_CREAT | O_WRONLY, 0o600))
        for number in endpoints.indices { end(number, SIGKILL) }
    }

    private func directory(_ number: Int) -> String { "\(root)/s\(number)" }

    /// Also a server that was stopped before: its data are kept.
    func start(_ number: Int) throws {
        let java = try #require(Self.java, "ZooKeeper is missing: scripts/install-zookeeper installs it")
        // Debian's package knows all but these by itself; they are for TLS.
        let libraries = [
            "netty-codec", "netty-resolver", "netty-transport-native-unix-common", "slf4j-simple",
        ].map { ":/usr/share/java/\($0).jar" }
        try StoreProcess(root: root, directory: directory(number)).start(
            """
            \(java) -Xmx96m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp \(Self.library)\(libraries.joined()) \
              org.apache.zookeeper.server.quorum.QuorumPeerMain \(directory(number))/settings.cfg
            """)
    }

    /// SIGKILL, SIGSTOP or SIGCONT. Returns when a stop has reached every thread: until then a server may still answer.
    func end(_ number: Int, _ signal: Int32) {
        StoreProcess(root: root, directory: directory(number)).end(signal)
    }

    func waitUntilServing(_ endpoint: Endpoint) async throws {
        let time = SystemClock()
        let connector = try MessageConnector(tls: certificates?.clientSettings)
        let log = FilePath("\(root)/s0/log")
        try await eventually("ZooKeeper serves\n\((try? FileReading.text(log)) ?? "")", within: .seconds(100)) {
            () -> Bool in
            let soon = time.now + .seconds(10)
            let channel = try await ZooKeeperChannel.open(to: endpoint, connector, by: soon, time: time)
            let connection = try await ZooKeeperConnection.open(channel, nil, ttl: .seconds(10), settings, by: soon)
            await connection?.closeSession(by: soon)
            return connection != nil
        }
    }

    var settings: ZooKeeperSettings {
        var settings = ZooKeeperSettings(servers: .listed(endpoints))
        if let certificates {
            settings.usesTLS = true
            settings.tls = certificates.clientSettings
        }
        return settings
    }
}
