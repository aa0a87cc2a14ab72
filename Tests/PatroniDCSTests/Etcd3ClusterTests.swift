// etcd as it really behaves: servers that die, hang, restart, forget their history, and want a password.
// Facts: DCS-076, DCS-080, DCS-084, DCS-105.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniDCSCore
@testable import PatroniSupport

@Suite(.fewAtATime) struct Etcd3ClusterTests {
    @Test(arguments: [SIGKILL, SIGSTOP]) func oneOfThreeServersMayFail(signal: Int32) async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 3)
        let servers = try #require(bench.etcd)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        _ = try await a.readCluster(by: bench.soon())
        _ = try await b.readCluster(by: bench.soon())
        let news = NewsReader(b)
        // Each server in turn, so that both members lose the one they use.
        for number in servers.servers.indices {
            servers.end(number, signal)
            #expect(await a.renewLeader(by: bench.briefly(8)).outcome == .held)
            #expect(try await a.readCluster(by: bench.briefly(8)).leader?.name == "a")
            #expect(await b.publishMember(["n": .int(Int64(number))], by: bench.briefly(8)).isWritten)
            #expect(try await b.readCluster(by: bench.briefly(8)).leader?.name == "a")
            news.clear()
            #expect(
                await a.writeFailover(FailoverRequest(leader: "a", candidate: nil), ifVersion: nil, by: bench.soon())
                    .isWritten)
            try await news.wait(for: .failoverKey)
            if signal == SIGKILL { try servers.start(number) } else { servers.end(number, SIGCONT) }
            try await servers.waitUntilHealthy(number)
            #expect(await a.renewLeader(by: bench.briefly(8)).outcome == .held)
        }
        await a.close()
        await b.close()
    }

    @Test func `a write that was forwarded to a failed leader is repeated on the same server`() async throws {
        let servers = try await EtcdServers(count: 3)
        let http = try HTTPTransport()
        var leaders: [Bool] = []
        for server in servers.servers {
            let request = HTTPRequest(.post, server.url + "/v3/maintenance/status", body: Array("{}".utf8))
            let status = try JSON.parse(try await http.send(request, by: SystemClock().now + .seconds(30)).body)
            leaders.append(status["leader"] == status["header"]?["member_id"])
        }
        let (leader, follower) = (
            try #require(leaders.firstIndex(of: true)), try #require(leaders.firstIndex(of: false))
        )
        let gateway = try EtcdGateway(
            settings: servers.settings, seed: follower, time: SystemClock(), logger: Logger(label: "test"))
        let put: JSONObject = ["key": "YQ==", "value": "Yg=="]
        _ = try await gateway.call("kv/put", put, by: SystemClock().now + .seconds(60))

        servers.end(leader, SIGSTOP)
        _ = try await gateway.call("kv/put", put, by: SystemClock().now + .seconds(60))
        #expect(await gateway.serverSwitchCount == 0)
        await gateway.close()
    }

    @Test func aClusterThatStartedWithoutOneOfItsServersIsUsable() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 3)
        let servers = try #require(bench.etcd)
        for number in servers.servers.indices { try await servers.killAndWait(number) }
        for number in 0..<2 {
            let data = servers.servers[number].directory + "/data"
            try #require(rename(data, data + ".old") == 0)
            try servers.start(number)
        }
        for number in 0..<2 { try await servers.waitUntilHealthy(number) }
        let a = try await bench.store("a")
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        await a.close()
    }

    @Test func withoutAMajorityNothingIsHeldAndNothingIsLost() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 3)
        let servers = try #require(bench.etcd)
        let a = try await bench.store("a")
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        _ = try await a.readCluster(by: bench.soon())
        servers.end(0, SIGSTOP)
        servers.end(1, SIGSTOP)
        // The last server may believe for one election timeout that it leads.
        await bench.pause(1.5)
        let outcome = await a.renewLeader(by: bench.soon(4))
        #expect(outcome.isUnknown, "\(outcome)")
        #expect(await a.writeConfiguration(["a": 1], ifVersion: nil, by: bench.soon(3)).isUnknown)
        servers.end(0, SIGCONT)
        servers.end(1, SIGCONT)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        await a.close()
    }

    @Test func aRestartedServerIsFoundAgainAndNewsGoOn() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let servers = try #require(bench.etcd)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        _ = try await b.readCluster(by: bench.soon())
        let news = NewsReader(b)
        servers.end(0, SIGKILL)
        await #expect(throws: DCSError.self) {
            // The first read after the break may still be answered from the copy.
            for _ in 0..<200 {
                _ = try await b.readCluster(by: bench.soon(0.5))
                await bench.pause(0.1)
            }
        }
        try servers.start(0)
        try await servers.waitUntilHealthy(0)
        #expect(try await b.readCluster(by: bench.soon()).leader?.name == "a")
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        #expect(await a.releaseLeader(position: nil, by: bench.soon()).isWritten)
        try await news.wait(for: .leader(nil))
        await a.close()
        await b.close()
    }

    @Test func aCompactedHistoryOnlyCostsAFreshRead() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let servers = try #require(bench.etcd)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        _ = try await b.readCluster(by: bench.soon())
        let news = try await bench.listen(to: b, and: a)
        let backend = try #require((b as? PathBasedDCSClient)?.backend as? SessionKeyBackend)
        // As if the connection had been away for long: the copy stays at its revision while history moves on.
        await backend.stopWatching()
        for number in 0..<5 {
            _ = await a.writeConfiguration(["n": .int(Int64(number))], ifVersion: nil, by: bench.soon())
        }
        let answer = try await servers.call("kv/range", EtcdRequest.key("/none"))
        let revision = try #require(EtcdHeader(answer["header"])?.revision)
        try await servers.call("kv/compaction", ["revision": .string(String(revision))])
        await backend.startWatch()
        try await news.wait(for: .eventsMissed)
        #expect(try await b.readCluster(by: bench.soon()).configuration?.values == ["n": 4])
        _ = await a.writeConfiguration(["n": 9], ifVersion: nil, by: bench.soon())
        try await news.wait(for: .configurationKey)
        await a.close()
        await b.close()
    }

    @Test func aPasswordIsUsedAndAWrongOneIsNamed() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let servers = try #require(bench.etcd)
        try await servers.call("auth/user/add", ["name": "root", "password": "secret"])
        try await servers.call("auth/role/add", ["name": "root"])
        try await servers.call("auth/user/grant", ["user": "root", "role": "root"])
        try await servers.call("auth/enable", [:])
        func store(_ credentials: Credentials?) async throws -> any DCSClient {
            var settings = servers.settings
            settings.credentials = credentials
            return try await bench.store("a", .etcd3(settings))
        }
        let good = try await store(Credentials(username: "root", password: "secret"))
        #expect(await good.acquireLeader(by: bench.soon()).outcome == .held)
        _ = try await good.readCluster(by: bench.soon())
        let news = try await bench.listen(to: good, and: good)
        #expect(
            await good.writeFailover(FailoverRequest(leader: "a", candidate: nil), ifVersion: nil, by: bench.soon())
                .isWritten)
        try await news.wait(for: .failoverKey)
        for credentials in [Credentials(username: "root", password: "wrong"), nil] {
            let bad = try await store(credentials)
            let deadline = bench.soon()
            let failure = await #expect(throws: DCSError.self) { _ = try await bad.readCluster(by: deadline) }
            #expect(failure?.kind == .denied)
            #expect(failure?.explanation.contains("etcd3.password") == true)
            // Said at once, not after all retries.
            #expect(bench.time.now < deadline - .seconds(20))
            await bad.close()
        }
        try await aNewPasswordCosts(nothing: good, servers, bench)
        await good.close()
    }

    /// CFG-143: the file may be changed before etcd or after it, and the leader key is kept all the time.
    private func aNewPasswordCosts(
        nothing leader: any DCSClient, _ servers: EtcdServers, _ bench: StoreBench
    ) async throws {
        func reload(_ password: String) async -> String? {
            var settings = servers.settings
            settings.credentials = Credentials(username: "root", password: password)
            return await DCSFactory.reloadCredentials(of: leader, .etcd3(settings), by: bench.soon())
        }
        func change(from old: String, to new: String) async throws {
            let token = try await servers.call("auth/authenticate", ["name": "root", "password": .string(old)])["token"]
            try await servers.call(
                "auth/user/changepw", ["name": "root", "password": .string(new)], token: token?.string)
        }
        #expect(await reload("second")?.contains("using the previous credentials") == true)
        #expect(await leader.renewLeader(by: bench.soon()).outcome == .held)
        try await change(from: "secret", to: "second")
        #expect(await leader.renewLeader(by: bench.soon()).outcome == .held)
        try await change(from: "second", to: "third")
        #expect(await reload("third") == nil)
        #expect(await leader.renewLeader(by: bench.soon()).outcome == .held)
    }

    @Test func certificatesAreShownAndChecked() async throws {
        let servers = try await EtcdServers(usesTLS: true)
        let bench = try await StoreBench(.etcd3)
        let good = try await bench.store("a", .etcd3(servers.settings))
        #expect(await good.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(try await good.readCluster(by: bench.soon()).leader?.name == "a")
        await good.close()
        var settings = servers.settings
        settings.tls.identity = nil
        let nameless = try await bench.store("b", .etcd3(settings))
        await #expect(throws: DCSError.self) { _ = try await nameless.readCluster(by: bench.soon(1)) }
        await nameless.close()
        // The server's certificate is not for this CA.
        settings = servers.settings
        let other = try temporaryDirectory("ca")
        defer { _ = try? DetachedProcess.start("/bin/rm", ["-rf", other], environment: [:]) }
        settings.tls.caFile = try await TestCertificates(in: other).clientSettings.caFile
        let suspicious = try await bench.store("b", .etcd3(settings))
        let failure = await #expect(throws: DCSError.self) {
            _ = try await suspicious.readCluster(by: bench.briefly(1))
        }
        #expect(failure?.explanation.contains("CERTIFICATE_VERIFY_FAILED") == true, "\(String(describing: failure))")
        await suspicious.close()
        settings.tls.caFile = "/nonexistent"
        let wrong = settings
        await #expect(throws: DCSError.self) { _ = try await bench.store("b", .etcd3(wrong)) }
    }

    @Test func nobodyThereIsSaidWithTheAddress() async throws {
        let port = TestPorts.next()
        let bench = try await StoreBench(.etcd3)
        let settings = Etcd3Settings(endpoints: [Endpoint(host: "127.0.0.1", port: port)])
        let a = try await bench.store("a", .etcd3(settings))
        let failure = await #expect(throws: DCSError.self) { _ = try await a.readCluster(by: bench.briefly(1)) }
        #expect(failure?.kind == .unreachable)
        #expect(failure?.explanation.contains("127.0.0.1:\(port)") == true)
        #expect(failure?.explanation.contains("Connection refused") == true)
        await a.close()
    }

    @Test func aStoreThatIsNoEtcdIsSaid() async throws {
        let servers = try await EtcdServers.shared.value
        let bench = try await StoreBench(.etcd3)
        // A peer port speaks HTTP, but is not the API.
        let port = try #require(servers.servers[0].peerURL.split(separator: ":").last.flatMap { Int($0) })
        let a = try await bench.store("a", .etcd3(Etcd3Settings(endpoints: [Endpoint(host: "127.0.0.1", port: port)])))
        await #expect(throws: DCSError.self) { _ = try await a.readCluster(by: bench.soon(1)) }
        await a.close()
    }

    @Test func theServersTellWhereTheOthersAre() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 3)
        let servers = try #require(bench.etcd)
        let first = Etcd3Settings(endpoints: [servers.servers[0].endpoint])
        let a = try await bench.store("a", .etcd3(first))
        _ = try await a.readCluster(by: bench.soon())
        await bench.pause(0.5)
        servers.end(0, SIGKILL)
        #expect(await a.acquireLeader(by: bench.briefly(8)).outcome == .held)
        await a.close()
    }
}
