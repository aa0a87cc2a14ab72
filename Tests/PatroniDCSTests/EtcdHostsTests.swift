// Which of etcd's servers is asked next.

import Testing

@testable import PatroniDCS

@Suite struct EtcdHostsTests {
    private func hosts(_ names: String...) -> EtcdHosts {
        EtcdHosts(Etcd3SettingsForTests.settings(names), startingAt: 0)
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
