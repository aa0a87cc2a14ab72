// Exhibitor can't be had any more, so a small server says what it would: ZooKeeper behind it is real.
// Facts: CFG-164, DCS-143.

import Logging
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import Synchronization
import TestSupport
import Testing

@testable import PatroniConfiguration
@testable import PatroniDCS
@testable import PatroniSupport

/// Answers the one question that Exhibitor is asked.
private final class ExhibitorStandIn: Sendable {
    private final class Handler: RequestHandler {
        let ports = Mutex<[Int]>([])
        let questions = Mutex(0)

        func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }

        func respond(_ request: ServerRequest) async -> ServerResponse {
            questions.withLock { $0 += 1 }
            guard request.path == "/exhibitor/v1/cluster/list", let port = ports.withLock({ $0.first }) else {
                return .text(503, "not now")
            }
            return .text(200, #"{"servers": ["127.0.0.1"], "port": \#(port)}"#)
        }
    }

    private let handler = Handler()
    private let server: HTTPServer
    let port: Int

    init(naming zookeeper: Int?) async throws {
        server = HTTPServer(handler: handler, log: Logger(label: "exhibitor"))
        try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: 0)))
        port = await server.port ?? 0
        name(zookeeper)
    }

    /// Nil: it answers nothing of use.
    func name(_ port: Int?) { handler.ports.withLock { $0 = port.map { [$0] } ?? [] } }
    var questions: Int { handler.questions.withLock { $0 } }
    func stop() async { await server.stop(by: SystemClock().now + .seconds(1)) }
}

@Suite(.fewAtATime, .enabled(if: ZooKeeperServers.java != nil, "ZooKeeper is not installed")) struct ExhibitorTests {
    @Test func `servers are found through Exhibitor, and remembered without it`() async throws {
        let zookeeper = try await ZooKeeperServers.shared.value
        let exhibitor = try await ExhibitorStandIn(naming: nil)
        let bench = try await StoreBench(.zookeeper)
        // The first of them is nobody.
        let settings = ZooKeeperSettings(
            servers: .exhibitor(
                ExhibitorSettings(
                    hosts: ["127.0.0.2", "127.0.0.1"], port: exhibitor.port, pollInterval: .milliseconds(200))))
        let store = try await bench.store("a", .zookeeper(settings))
        guard case .unknown(let failure) = await store.acquireLeader(by: bench.briefly(0.5)) else {
            Issue.record("a leader without a server")
            return
        }
        #expect(failure.explanation.contains("exhibitor.hosts"))

        exhibitor.name(zookeeper.endpoints[0].port)
        #expect(await store.acquireLeader(by: bench.soon()).outcome == .held)
        let direct = try await bench.store("b")
        #expect(try await direct.readLatestCluster(by: bench.soon()).leader?.name == "a")

        // It has nothing to say, and is asked all the same.
        exhibitor.name(nil)
        let questions = exhibitor.questions
        try await eventually("two more requests to Exhibitor", every: .milliseconds(50)) { () -> Bool in
            #expect(await store.renewLeader(by: bench.soon()).outcome == .held)
            return exhibitor.questions >= questions + 2
        }
        await exhibitor.stop()
        #expect(await store.renewLeader(by: bench.soon()).outcome == .held)
        for store in [store, direct] { await store.close() }
    }

    @Test func `other servers are used when Exhibitor names them`() async throws {
        let (first, second) = (try await ZooKeeperServers.shared.value, try await ZooKeeperServers())
        let exhibitor = try await ExhibitorStandIn(naming: first.endpoints[0].port)
        let bench = try await StoreBench(.zookeeper)
        let settings = ZooKeeperSettings(
            servers: .exhibitor(
                ExhibitorSettings(hosts: ["127.0.0.1"], port: exhibitor.port, pollInterval: .milliseconds(200))))
        let store = try await bench.store("a", .zookeeper(settings))
        #expect(await store.writeConfiguration(["a": 1], ifVersion: nil, by: bench.soon()).isWritten)
        exhibitor.name(second.endpoints[0].port)
        let there = try await bench.store("b", .zookeeper(second.settings))
        var isThere = false
        while !isThere {
            _ = await store.writeConfiguration(["a": 2], ifVersion: nil, by: bench.soon())
            isThere = try await there.readLatestCluster(by: bench.soon()).configuration != nil
        }
        await exhibitor.stop()
        for store in [store, there] { await store.close() }
    }
}
