// What systemd does to the agent, and so to PostgreSQL, when something beside them ends.

import Testing

@Suite("The service unit") struct ServiceUnitTests {
    private func lines() throws -> Set<Substring> {
        Set(try #require(SourceTree.file("deploy/systemd/patroni.service")).lines)
    }

    @Test func `a backend that is killed for memory is PostgreSQL's business`() throws {
        #expect(try lines().contains("OOMPolicy=continue"))
    }

    @Test func `the package brings the program that the unit reloads with`() throws {
        #expect(try lines().contains { $0.hasPrefix("ExecReload=/bin/kill") })
        let depends = try #require(SourceTree.file("deploy/debian/control")).lines.first { $0.hasPrefix("Depends:") }
        #expect(depends?.contains("procps") == true)
    }

    @Test func `a store on the same machine is there before the agent, and after it`() throws {
        let order = try lines().filter { $0.hasPrefix("After=") }.joined(separator: " ")
        for store in ["etcd.service", "consul.service", "zookeeper.service"] {
            #expect(order.contains(store), "\(store)")
        }
    }
}
