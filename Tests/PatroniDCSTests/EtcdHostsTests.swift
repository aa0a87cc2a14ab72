// Which of etcd's servers is asked next.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniDCS

@Suite struct EtcdHostsTests {
    private func hosts(_ names: String...) -> EtcdHosts {
        EtcdHosts(Etcd3SettingsForTests.settings(names), startingAt: 0)
    }

    @Test func `the client switches to the server on its own node`() async throws {
        let port = try await EtcdServers.shared.value.servers[0].endpoint.port
        var settings = Etcd3Settings(endpoints: ["localhost", "127.0.0.1"].map { Endpoint(host: $0, port: port) })
        settings.usesOnlyConfiguredEndpoints = true
        let time = SystemClock()
        let gateway = try EtcdGateway(
            settings: settings, seed: 0, time: time, logger: Logger(label: "test"), localHost: "127.0.0.1")
        for _ in 0..<300 where await gateway.serverSwitchCount == 0 {
            _ = try await gateway.call("kv/range", ["key": "eA=="], by: time.now + .seconds(30))
            await time.sleep(until: time.now + .milliseconds(100))
        }
        #expect(await gateway.hosts.currentURL == "http://127.0.0.1:\(port)")
        await gateway.close()
    }

    @Test func `an idle client returns to the server on its own node once that has recovered`() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 3)
        let etcd = try #require(bench.etcd)
        let endpoints = zip(["localhost", "127.0.0.1"], etcd.servers).map { Endpoint(host: $0, port: $1.endpoint.port) }
        var settings = Etcd3Settings(endpoints: endpoints)
        settings.usesOnlyConfiguredEndpoints = true
        let time = SystemClock()
        let gateway = try EtcdGateway(
            settings: settings, seed: 0, time: time, logger: Logger(label: "test"), localHost: "127.0.0.1")
        try await etcd.killAndWait(1)
        _ = try await gateway.call("kv/range", ["key": "eA=="], by: time.now + .seconds(60))
        try etcd.start(1)
        let local = "http://127.0.0.1:\(endpoints[1].port)"
        try await eventually("the local server is selected", within: .seconds(60), every: .milliseconds(100)) {
            await gateway.hosts.currentURL == local
        }
        await gateway.close()
    }

    @Test func theOneThatWorksIsAskedFirst() {
        var hosts = hosts("a", "b", "c")
        #expect(hosts.urlsStartingWithCurrent == ["http://a:1", "http://b:1", "http://c:1"])
        hosts.prefer("http://b:1")
        #expect(hosts.urlsStartingWithCurrent == ["http://b:1", "http://c:1", "http://a:1"])
        #expect(hosts.serverSwitchCount == 1)
        hosts.prefer("http://b:1")
        #expect(hosts.serverSwitchCount == 1)
    }

    @Test func `what DNS names takes the place of what was configured, not of what the servers announced`() {
        var hosts = hosts("a")
        hosts.useDiscoveredURLs(["http://x:1", "http://y:1"])
        #expect(hosts.urlsStartingWithCurrent == ["http://x:1", "http://y:1"])
        hosts.useAdvertisedURLs(["http://z:1"])
        hosts.useDiscoveredURLs(["http://w:1"])
        #expect(Set(hosts.urlsStartingWithCurrent) == ["http://w:1", "http://z:1"])
        hosts.useDiscoveredURLs([])
        #expect(Set(hosts.urlsStartingWithCurrent) == ["http://w:1", "http://z:1"])
    }

    @Test func announcedServersReplaceTheListAndTheConfiguredComeBackInNeed() {
        var hosts = hosts("a")
        hosts.useAdvertisedURLs(["http://x:1/", "http://y:1", "unix://z", "http://x:1"])
        #expect(hosts.urlsStartingWithCurrent == ["http://a:1", "http://x:1", "http://y:1"])
        hosts.prefer("http://y:1")
        hosts.useAdvertisedURLs(["http://x:1", "http://y:1"])
        #expect(hosts.urlsStartingWithCurrent == ["http://y:1", "http://x:1"])
        hosts.useAdvertisedURLs([])
        #expect(hosts.urlsStartingWithCurrent.count == 2)
        hosts.scheduleRediscovery()
        #expect(Set(hosts.urlsStartingWithCurrent) == ["http://a:1", "http://x:1", "http://y:1"])
    }
}
