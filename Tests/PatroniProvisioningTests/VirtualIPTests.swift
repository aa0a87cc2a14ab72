// The settings, the network checks, the deadlines and the certificate of the virtual IP. `scripts/test-machines vip`
// tests the service on real nodes.

import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniProvisioning

@Suite("Virtual IP") struct VirtualIPTests {
    @Test(arguments: [
        ("db.example.com", "expected an IP address"), ("10.0.0.10/33", "expected an IP address"),
        ("fd00::10%eth0", "expected an IP address"), ("127.0.0.2", "loopback"), ("::1", "loopback"),
        ("fe80::1/64", "link-local"), ("224.0.0.1", "multicast"), ("10.0.0.1/24", "own address"),
        ("10.0.0.10,10.0.0.11", "at most one IPv4 address"),
    ])
    func `an invalid address is rejected`(_ text: String, _ reason: String) async {
        let tree: JSONObject = [
            "postgresql": ["connect_address": "10.0.0.1:5432"], "virtual_ip": ["address": .string(text)],
        ]
        #expect(await complaint { _ = try VirtualIPSettings.read(tree) }.contains(reason))
    }

    @Test(arguments: [
        ("10.0.0.10/24", "eth1"), ("10.0.0.10", "eth1"), ("fd00::10/64", "eth1"), ("192.168.7.255/16", "eth0"),
        ("10.0.1.10/24", "not in the subnet"), ("172.16.0.2/24", "not in the subnet"),
        ("10.0.0.10/16", "is 24, not 16"), ("10.0.0.0/24", "network address"), ("10.0.0.255/24", "broadcast address"),
    ])
    func `the subnet determines the interface`(_ text: String, _ expected: String) throws {
        let assigned = [
            ("eth0", "192.168.0.1", 16), ("eth1", "10.0.0.1", 24), ("eth1", "fd00::1", 64), ("tun0", "172.16.0.1", 24),
        ]
        let network = VirtualIPNetwork(
            interfaces: ["eth0", "eth1"].map { EthernetInterface(name: $0, index: 1, macAddress: []) },
            addresses: try assigned.map {
                InterfaceAddress(interface: $0, address: try #require(IPAddress($1)), prefixLength: $2)
            })
        let virtualIP = try #require(IPNetwork(text))
        do throws(NodeError) {
            let interface = try network.interface(for: virtualIP, named: nil)
            #expect(interface.name == expected)
        } catch {
            #expect(!expected.hasPrefix("eth") && error.description.contains(expected))
        }
    }

    @Test func `the address ends with the lease or the postmaster, except during a handover`() {
        let start = Moment(nanoseconds: 0)
        let deadline = start + .seconds(30)
        func tenure(_ action: VirtualIPClaim.Action, exited: Bool, after seconds: Int) -> VirtualIPTenure {
            VirtualIPTenure(
                VirtualIPClaim(member: "shop/pg1", action: action, deadline: deadline),
                postmasterExitedAt: exited ? start : nil, at: start + .seconds(seconds))
        }
        #expect(tenure(.hold, exited: false, after: 29) == .hold(until: deadline))
        #expect(tenure(.handOver, exited: false, after: 29) == .handOver(until: deadline))
        #expect(tenure(.handOver, exited: true, after: 4) == .handOver(until: start + .seconds(5)))
        let ended = [
            tenure(.hold, exited: false, after: 30), tenure(.hold, exited: true, after: 0),
            tenure(.handOver, exited: true, after: 5), tenure(.release, exited: false, after: 0),
        ]
        #expect(ended.allSatisfy { $0.expiry == nil })
    }

    @Test func `a truncated neighbor advertisement is ignored`() throws {
        let address = try #require(IPAddress("fd00::10"))
        let mac: [UInt8] = [2, 0, 0, 0, 0, 9]
        let packet = Array([[136, 0, 0, 0, 0x20, 0, 0, 0], address.bytes, [2, 1], mac].joined())
        #expect(NeighborSocket.macAddress(using: address, in: packet) == mac)
        for count in packet.indices {
            #expect(NeighborSocket.macAddress(using: address, in: Array(packet[..<count])) == nil)
        }
    }

    @Test(
        arguments: [
            ("*:5432", []), ("0.0.0.0,:::5432", []), ("0.0.0.0:5432", ["fd00::10"]),
            ("localhost, 10.0.0.10", ["fd00::10"]),
            ("10.0.0.1,127.0.0.1:5432", ["10.0.0.10", "fd00::10"]),
        ] as [(String, [String])])
    func `an address on which PostgreSQL does not listen is detected`(listen: String, missing: [String]) throws {
        let settings = try VirtualIPSettings(local: [
            "postgresql": ["listen": .string(listen)], "virtual_ip": ["address": ["10.0.0.10/24", "fd00::10/64"]],
        ])
        #expect(settings?.addressesWithoutListener.map(\.description) == missing)
    }

    @Test func `the summary reports the holder, conflicts and gaps`() {
        var (cluster, leader) = (Cluster(), Member(name: "pg1"))
        leader.state = .running
        (cluster.members, cluster.leader) = ([leader], Leader(name: "pg1"))
        let service = VirtualIPServiceStatus(updatedAt: Moment(nanoseconds: 1))
        let idle = VirtualIPReport(configured: ["10.0.0.10"], assigned: [], service: service)
        var (holding, contested, stopped) = (idle, idle, idle)
        (holding.assigned, contested.assigned, stopped.service) = (idle.configured, idle.configured, nil)
        contested.service?.conflicts = ["10.0.0.10": "02:00:00:00:00:09"]
        var unserved = idle
        unserved.notListening = idle.configured
        #expect(VirtualIPReport(contested.json) == contested)
        func summary(_ first: VirtualIPReport?, _ second: VirtualIPReport?) -> VirtualIPSummary {
            VirtualIPSummary(reports: ["pg1": first, "pg2": second], cluster: cluster)
        }
        #expect(summary(nil, nil).holders.isEmpty && summary(nil, nil).problems.isEmpty)
        #expect(summary(holding, idle).holders == ["Virtual IP 10.0.0.10 is on pg1."])
        #expect(summary(holding, idle).problems.isEmpty)
        #expect(summary(nil, idle).problems.first?.text.hasSuffix("Set virtual_ip.address on pg1.") == true)
        for (found, text) in [
            (summary(contested, holding), "more than one node (pg1, pg2)"),
            (summary(contested, idle), "02:00:00:00:00:09"),
            (summary(holding, nil), "not configured on pg2"),
            (summary(holding, stopped), "not running on pg2"),
            (summary(holding, VirtualIPReport(unserved.json)), "pg2 does not listen"),
        ] {
            #expect(found.problems.count == 1 && found.problems.allSatisfy { $0.text.contains(text) })
        }
        let missing = summary(idle, idle).problems
        #expect(missing.count == 2 && missing[0].text.hasPrefix("The leader pg1 does not hold"))
        #expect(missing.last?.text.hasPrefix("The leader switches over after 10 s") == true)
        #expect(summary(idle, stopped).problems.last?.text.contains("no other member can serve") == true)
        cluster.sync = SyncState(leader: "pg1", standbys: ["pg3"])
        #expect(summary(idle, idle).problems.last?.text.contains("no synchronous standby can serve") == true)
    }

    @Test(.fewAtATime, .enabled(if: SystemInfo.isSuperuser))
    func `the last trusted settings apply if the file is no longer trusted`() async throws {
        let node = try await TestMachine(1)
        defer { withExtendedLifetime(node) {} }
        let (file, saved) = (
            node.layout.configurationDirectory.appending("vip.yml"), node.layout.stateDirectory.appending("saved.json")
        )
        try AtomicFile.write(file, "scope: shop\nname: pg1\nvirtual_ip: {address: 10.0.0.10/24}\n", mode: 0o644)
        let trusted = try VirtualIPConfiguration(path: file, orSaved: saved)
        try trusted.save(to: saved)
        try AtomicFile.write(file, "virtual_ip: {address: 10.0.0.1/24}\n", mode: 0o664)
        let fallback = try VirtualIPConfiguration(path: file, orSaved: saved)
        #expect(fallback.settings == trusted.settings && fallback.member == "shop/pg1")
        #expect(trusted.warning == nil && fallback.warning != nil)
    }

    @Test func `a node without a carrier does not serve the address`() throws {
        var status = VirtualIPServiceStatus(updatedAt: Moment(nanoseconds: 0))
        func outage(assigned: [String]) -> String? {
            VirtualIPReport(VirtualIPReport(configured: ["10.0.0.10"], assigned: assigned, service: status).json)?
                .outage
        }
        #expect(outage(assigned: ["10.0.0.10"]) == nil && outage(assigned: []) != nil)
        status.isLinkDown = true
        #expect(outage(assigned: ["10.0.0.10"])?.contains("carrier") == true)
    }

    @Test(.fewAtATime) func `a new address is added to the certificate, and a writable file is not trusted`()
        async throws
    {
        let node = try await TestMachine(1)
        let file = node.layout.configurationDirectory.appending("virtual-ip.yml")
        try AtomicFile.write(file, "virtual_ip: {address: [10.0.0.10/24, 'fd00::10']}\n", mode: 0o664)
        #expect(await complaint { _ = try VirtualIPConfiguration(path: file) }.contains("Ignored: \"\(file)\""))
        #expect(try node.certificates().isRenewalDue())
        try await node.certificates().renew()
        #expect(try !node.certificates().isRenewalDue())
        for address in ["10.0.0.10", "fd00::10"] {
            try await node.host.tools.run([
                "openssl", "verify", "-CAfile", node.layout.caCertificate.string, "-verify_ip", address,
                node.layout.memberCertificateAndKeyFile.string,
            ])
        }
    }
}
