// etcd's servers are found by the SRV records of a domain: a real name server, and a real etcd.
// Facts: DCS-074, DCS-078, CFG-140, CFG-141.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniConfiguration
@testable import PatroniDCS

@Suite("etcd by SRV records", .fewAtATime) struct EtcdDiscoveryTests {
    /// A name server that has these records, by name.
    private func withNames(
        _ records: [(name: String, port: Int)], _ body: (@escaping EtcdDiscovery.Resolver) async throws -> Void
    ) async throws {
        let found = ["/usr/sbin/dnsmasq", "dnsmasq"].compactMap { SystemInfo.findExecutable($0)?.string }
        let program = try #require(found.first, "dnsmasq is missing: apt-get install dnsmasq-base")
        let folder = try temporaryDirectory("names")
        let server = StoreProcess(root: folder, directory: folder)
        let port = UInt16(TestPorts.next())
        let hosts = (records + [(name: "_ready._tcp.here", port: 1)]).map {
            "--srv-host=\($0.name),localhost,\($0.port)"
        }
        try server.start(
            "\(program) --keep-in-foreground --conf-file=/dev/null --pid-file= --port=\(port) --no-resolv --no-hosts"
                + " --listen-address=127.0.0.1 --bind-interfaces --user= " + hosts.joined(separator: " "))
        defer { server.end(9) }
        let find: EtcdDiscovery.Resolver = { SRVRecord.find($0, nameServerPort: port) }
        try await eventually("dnsmasq responds", within: .seconds(60), every: .milliseconds(20)) {
            !find("_ready._tcp.here").isEmpty
        }
        try await body(find)
    }

    private func settings(_ suffix: String? = nil) -> Etcd3Settings {
        var settings = Etcd3Settings(endpoints: [Endpoint(host: "127.0.0.1", port: 1)])
        settings.srvDiscoveryDomain = SRVDiscoveryDomain(name: "here", suffix: suffix)
        return settings
    }

    @Test func `the records for clients count first, with the suffix if there is one`() async throws {
        let records = [
            ("_etcd-client._tcp.here", 1001), ("_etcd._tcp.here", 1002), ("_etcd-ssl-blue._tcp.here", 1003),
            ("_etcd-blue._tcp.here", 1004),
        ].map { (name: $0.0, port: $0.1) }
        try await withNames(records) { find in
            func found(_ suffix: String?) async -> [String] {
                await EtcdDiscovery(settings(suffix), time: SystemClock(), resolver: find)?
                    .servers(by: SystemClock().now + .seconds(20)) ?? []
            }
            #expect(await found(nil) == ["http://localhost:1001"])
            #expect(await found("blue") == ["https://localhost:1003"])
            #expect(await found("green") == [])
        }
    }

    @Test(arguments: [false, true])
    func `a store answers whose servers only DNS knows`(byTheirOwnRecords: Bool) async throws {
        let etcd = try await EtcdServers.shared.value
        let server = etcd.servers[0]
        let peerPort = try #require(server.peerURL.split(separator: ":").last.flatMap { Int($0) })
        let record =
            byTheirOwnRecords
            ? (name: "_etcd-server._tcp.here", port: peerPort)
            : (name: "_etcd-client._tcp.here", port: server.endpoint.port)
        try await withNames([record]) { find in
            let time = SystemClock()
            let gateway = try EtcdGateway(
                settings: settings(), seed: 1, time: time, logger: Logger(label: "test"),
                discovery: EtcdDiscovery(settings(), time: time, resolver: find))
            _ = try await gateway.call("kv/range", ["key": "eA=="], by: time.now + .seconds(30))
            #expect(await gateway.hosts.currentURL.hasSuffix(":\(server.endpoint.port)"))
            await gateway.close()
        }
    }
}
