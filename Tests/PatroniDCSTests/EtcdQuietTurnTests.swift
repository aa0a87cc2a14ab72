// What a quiet cluster asks of a real etcd, and that the watched copy is never believed for longer than it is right.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniDCSCore

@Suite(.fewAtATime) struct EtcdQuietTurnTests {
    /// A leader and a replica who have seen each other, and their watches stand.
    private struct Pair {
        var bench: StoreBench
        var servers: EtcdServers
        var (leader, replica): (any DCSClient, any DCSClient)

        init(loopWait: Duration = .seconds(1)) async throws {
            bench = try await StoreBench(.etcd3, ownServers: 1)
            servers = try #require(bench.etcd)
            leader = try await bench.store("a", loopWait: loopWait)
            replica = try await bench.store("b", loopWait: loopWait)
            #expect(await leader.acquireLeader(by: bench.soon()).outcome == .held)
            for store in [leader, replica] {
                _ = try await store.readCluster(by: bench.soon())
                let backend = try #require((store as? PathBasedDCSClient)?.backend as? SessionKeyBackend)
                try await eventually("the watch is open", within: .seconds(60), every: .milliseconds(10)) {
                    await backend.isWatchOpen
                }
            }
            // The first turns write what is new.
            for _ in 0..<2 { try await turn() }
        }

        /// What the agents of both ask in a turn in which nothing happens.
        func turn() async throws {
            #expect(try await leader.readCluster(by: bench.soon()).leader?.name == "a")
            #expect(await leader.renewLeader(by: bench.soon()).outcome == .held)
            #expect(await leader.publishMember(["n": "a"], by: bench.soon()).isWritten)
            #expect(await leader.writeStatus(ClusterStatus(leaderLSN: LSN(7)), by: bench.soon()).isWritten)
            #expect(try await replica.readCluster(by: bench.soon()).leader?.name == "a")
            #expect(await replica.publishMember(["n": "b"], by: bench.soon()).isWritten)
        }

        func close() async {
            await leader.close()
            await replica.close()
        }
    }

    /// What the leader asks the majority for after each renewal is saved by those who follow: they renew at every second
    /// turn.
    @Test func aQuietTurnRenewsTheLeaseAndAsksWhetherThereAreNews() async throws {
        let pair = try await Pair()
        await pair.bench.pause(2)
        try await pair.turn()
        let before = try await pair.servers.requests()
        for _ in 0..<4 {
            await pair.bench.pause(1)
            try await pair.turn()
        }
        let after = try await pair.servers.requests()
        #expect(after.filter { $0.value != before[$0.key] }.keys.sorted() == ["LeaseKeepAlive", "Range"])
        #expect(after["Range", default: 0] - before["Range", default: 0] == 4)
        // A crowded machine is late, and then each turn is the second.
        #expect((6...8).contains(after["LeaseKeepAlive", default: 0] - before["LeaseKeepAlive", default: 0]))
        await pair.close()
    }

    @Test func othersInTheSameEtcdCostASmallQuestionAndNoRead() async throws {
        let pair = try await Pair()
        let backend = try #require((pair.replica as? PathBasedDCSClient)?.backend as? SessionKeyBackend)
        for _ in 0..<3 {
            try await pair.servers.call("kv/put", EtcdRequest.put("/somebody/else", value: "x", lease: nil))
            await pair.bench.pause(2)
            let before = try await pair.servers.requests()
            _ = try await pair.replica.readCluster(by: pair.bench.soon())
            let after = try await pair.servers.requests()
            #expect(after["Range", default: 0] - before["Range", default: 0] == 1)
            #expect(await backend.cache.isFresh(pair.bench.time.now, within: .seconds(1)))
        }
        await pair.close()
    }

    /// A firewall that has forgotten the connection, a proxy that hangs: nobody tells.
    @Test func aWatchThatDiesSilentlyIsNoticedAtTheNextRenewal() async throws {
        let pair = try await Pair()
        let bench = pair.bench
        let backend = try #require((pair.replica as? PathBasedDCSClient)?.backend as? SessionKeyBackend)
        await backend.deafen()
        let news = NewsReader(pair.replica)
        #expect(await pair.leader.writeConfiguration(["n": 1], ifVersion: nil, by: bench.soon()).isWritten)
        await bench.pause(2)
        #expect(try await pair.replica.readCluster(by: bench.soon()).configuration?.values == ["n": 1])
        // And the stream is made anew.
        let request = FailoverRequest(leader: "a", candidate: nil)
        #expect(await pair.leader.writeFailover(request, ifVersion: nil, by: bench.soon()).isWritten)
        try await news.wait(for: .failoverKey)
        // Whatever decides who leads doesn't wait for that.
        await backend.deafen()
        #expect(await pair.leader.writeConfiguration(["n": 2], ifVersion: nil, by: bench.soon()).isWritten)
        #expect(try await pair.replica.readLatestCluster(by: bench.soon()).configuration?.values == ["n": 2])
        await pair.close()
    }

    @Test(arguments: [true, false]) func aLeaderWhoseKeyIsGoneLearnsItFromItsRenewal(isDeaf: Bool) async throws {
        let pair = try await Pair()
        let backend = try #require((pair.leader as? PathBasedDCSClient)?.backend as? SessionKeyBackend)
        if isDeaf { await backend.deafen() }
        try await pair.servers.call(
            "kv/deleterange", EtcdRequest.key("/service/\(pair.bench.scope)/leader"))
        #expect(await pair.leader.renewLeader(by: pair.bench.soon()).outcome == .lostTo(nil))
        await pair.close()
    }

    @Test func afterAStandstillTheCopyIsNotBelieved() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let servers = try #require(bench.etcd)
        let other = try await bench.store("a")
        let time = JumpingTime()
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let gateway = try EtcdGateway(settings: servers.settings, seed: 0, time: time, logger: logger)
        let path = ClusterPath(ClusterID(namespace: "service", scope: bench.scope))
        let backend = SessionKeyBackend(
            EtcdServer(gateway: gateway, path: path, logger: logger), timings: DCSTimings(), time: time,
            logger: logger)
        let store = PathBasedDCSClient(backend, member: "b")
        _ = try await store.readCluster(by: time.now + .seconds(60))
        try await eventually("the watch is open", within: .seconds(60), every: .milliseconds(10)) {
            await backend.isWatchOpen
        }
        _ = try await store.readCluster(by: time.now + .seconds(60))
        await backend.deafen()
        #expect(await other.writeConfiguration(["n": 1], ifVersion: nil, by: bench.soon()).isWritten)
        // Nothing tells that the copy is old.
        #expect(try await store.readCluster(by: time.now + .seconds(60)).configuration == nil)
        time.jump(.seconds(15))
        #expect(try await store.readCluster(by: time.now + .seconds(60)).configuration?.values == ["n": 1])
        await store.close()
        await other.close()
    }
}

extension SessionKeyBackend {
    /// The stream says nothing any more, and nobody knows.
    func deafen() {
        watchTask?.cancel()
        watchStreamNumber += 1
    }
}

extension EtcdServers {
    /// How many requests of each kind the first server has had.
    func requests() async throws -> [String: Int] {
        let answer = try await HTTPTransport().send(
            HTTPRequest(.get, "\(servers[0].url)/metrics"), by: SystemClock().now + .seconds(60))
        var counts: [String: Int] = [:]
        for line in answer.text.split(separator: "\n") where line.hasPrefix("grpc_server_started_total{") {
            let method = line.split(separator: "grpc_method=\"").last?.prefix { $0 != "\"" }
            guard let method, let count = line.split(separator: " ").last.flatMap({ Double($0) }) else { continue }
            counts[String(method), default: 0] += Int(count)
        }
        return counts
    }
}

/// The machine's clock, and what it has slept.
private final class JumpingTime: TimeSource {
    private let slept = Mutex(Duration.zero)
    private let system = SystemClock()

    func jump(_ duration: Duration) { slept.withLock { $0 += duration } }
    var now: Moment { system.now + slept.withLock { $0 } }
    var wallTime: WallTime { system.wallTime }
    func sleep(until deadline: Moment) async { await system.sleep(until: system.now + (deadline - now)) }
}
