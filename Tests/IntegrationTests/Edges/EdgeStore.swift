// One of three etcd servers has a disk that hangs. It goes on answering: it renews leases and shows keys as they were.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A store whose server hangs", .edge, .serialized, .enabled(if: HangingDisk.isPossible, "needs root"))
    struct EdgeStore {
        private static let ttl: Duration = .seconds(20)

        /// Two members; pg0 leads. `user` is the member that uses the etcd server that will hang.
        private static func cluster(
            ledByHanging leads: Bool, user: Int, _ body: (TestCluster, ThreeEtcds) async throws -> Void
        ) async throws {
            let lab = try await Lab.shared.value
            let stores = try await ThreeEtcds.start(lab: lab)
            try await stores.lead(stores.servers[leads ? 0 : 1])
            var options = ClusterOptions()
            options.etcd = stores.servers[0]
            let cluster = try await TestCluster.prepare(.etcd3, members: [lab.ours, lab.ours], options: options)
            for (number, member) in cluster.members.enumerated() where number != user {
                let (own, other) = (stores.servers[0].port, stores.servers[1].port)
                try await Shell.check("sed -i 's/127.0.0.1:\(own)/127.0.0.1:\(other)/' \(member.configurationFile)")
            }
            // A standby leaves a primary alone whose REST API answers, whatever the store says: so pg0 gets a dead address.
            let port = cluster.members[0].restPort
            try await Shell.check(
                "sed -i \"s/connect_address: '127.0.0.1:\(port)'/connect_address: '127.0.0.1:9'/\" "
                    + cluster.members[0].configurationFile)
            do {
                try await cluster.run { cluster in
                    try cluster.members[0].start()
                    try await cluster.waitForLeader(within: .seconds(60))
                    try cluster.members[1].start()
                    try await cluster.waitForStreaming(cluster.members[1])
                    try await quiet(cluster.members[0])
                    try await body(cluster, stores)
                }
            } catch {
                try await stores.end()
                throw error
            }
            try await Janitor.release(cluster.folder)
            try await stores.end()
        }

        /// Waits until the database writes no more WAL: a leader that has something to write into the store notices by itself
        /// that its server hangs.
        private static func quiet(_ member: TestMember) async throws {
            let end = ContinuousClock.now + .seconds(180)
            var (last, since) = ("", ContinuousClock.now)
            while ContinuousClock.now - since < .seconds(25), ContinuousClock.now < end {
                let position = try await member.sql("SELECT pg_current_wal_insert_lsn(), pg_is_in_recovery()")
                if position != last { (last, since) = (position, .now) }
                try await Task.sleep(for: .seconds(1))
            }
        }

        /// The members that accept writes.
        private static func writable(_ cluster: TestCluster) async -> [String] {
            var names: [String] = []
            for member in cluster.members {
                if await member.isWritable { names.append(member.name) }
            }
            return names
        }

        @Test(arguments: [true, false])
        func `the primary that uses it goes on with another, and stays the only one`(_ ledTheOthers: Bool) async throws
        {
            try await Self.cluster(ledByHanging: ledTheOthers, user: 0) { cluster, stores in
                try await stores.disk.hang()
                // By then the other etcd servers have ended all leases that were not renewed with them.
                try await steadily("only pg0 takes writes", for: Self.ttl * 2 + .seconds(10)) {
                    await Self.writable(cluster) == ["pg0"]
                }
                #expect(try await stores.servers[1].get("/service/batman/leader") == "pg0")
            }
        }

        @Test func `the primary that uses it learns that its key is gone`() async throws {
            try await Self.cluster(ledByHanging: false, user: 0) { cluster, stores in
                try await stores.disk.hang()
                let old = try await stores.servers[1].get("/service/batman/leader")
                #expect(old == "pg0")
                // The key changes as by an operator, or by a member that has sealed.
                try await stores.servers[1].put("/service/batman/leader", "pg1")
                try await eventually("pg0 gives way") { await cluster.members[0].isWritable ? nil : true }
            }
        }

        @Test func `a standby that uses it takes over when the primary dies`() async throws {
            try await Self.cluster(ledByHanging: false, user: 1) { cluster, stores in
                try await stores.disk.hang()
                try await cluster.members[0].killNode()
                try await eventually("pg1 leads", within: Self.ttl + .seconds(30)) {
                    await cluster.members[1].isWritable ? true : nil
                }
            }
        }
    }
}

/// An etcd cluster whose first server writes to a disk that can hang. `PATRONI_TEST_ETCD` is another version's program.
struct ThreeEtcds: Sendable {
    let disk: HangingDisk
    let servers: [Etcd]

    static func start(lab: Lab) async throws -> ThreeEtcds {
        let owner = lab.user ?? "root"
        let folder = try await Shell.check("mktemp -d \(lab.folder)/e.XXXXXX")
        try await Shell.check("chown \(owner): \(folder)")
        let disk = try await HangingDisk.make(owner: owner)
        let program = try await Shell.check("command -v \(Lab.variable("PATRONI_TEST_ETCD") ?? "etcd")")
        let ports = (0..<3).map { _ in (client: TestPorts.next(), peer: TestPorts.next()) }
        let all = ports.enumerated().map { "s\($0)=http://127.0.0.1:\($1.peer)" }.joined(separator: ",")
        let servers = try ports.enumerated().map { number, ports -> Etcd in
            let daemon = try Daemon(
                "etcd \(number)",
                command: lab.asUser + [
                    program, "--name=s\(number)", "--data-dir=\(folder)/s\(number)",
                    "--wal-dir=\(number == 0 ? disk.folder : folder)/wal\(number)",
                    "--listen-client-urls=http://127.0.0.1:\(ports.client)",
                    "--advertise-client-urls=http://127.0.0.1:\(ports.client)",
                    "--listen-peer-urls=http://127.0.0.1:\(ports.peer)",
                    "--initial-advertise-peer-urls=http://127.0.0.1:\(ports.peer)", "--initial-cluster=\(all)",
                ], logFile: "\(folder)/etcd\(number).log")
            return Etcd(port: ports.client, daemon: daemon)
        }
        for server in servers {
            try await eventually("etcd answers") {
                try await Shell.run("curl -sf -m 2 http://127.0.0.1:\(server.port)/health").succeeded ? true : nil
            }
        }
        return ThreeEtcds(disk: disk, servers: servers)
    }

    /// Makes this server the leader of the etcd cluster.
    func lead(_ server: Etcd) async throws {
        let all = servers.map { "127.0.0.1:\($0.port)" }.joined(separator: ",")
        try await eventually("etcd at \(server.port) leads") { () async throws -> Bool? in
            // Fields: endpoint, member, version, size, is leader.
            let table = try await Shell.check("ETCDCTL_API=3 etcdctl --endpoints=\(all) endpoint status")
                .split(separator: "\n").map { $0.split(separator: ",").map { $0.trimmed } }
            guard let wanted = table.first(where: { $0[0].hasSuffix(":\(server.port)") }),
                let leader = table.first(where: { $0[4] == "true" })
            else { return nil }
            if wanted[4] == "true" { return true }
            try await Shell.check("ETCDCTL_API=3 etcdctl --endpoints=\(leader[0]) move-leader \(wanted[1])")
            return nil
        }
    }

    func end() async throws {
        // A process that waits for a hung disk can't be killed.
        await disk.workAgain()
        for server in servers { try await server.daemon.end(SIGKILL) }
        try await disk.remove()
    }
}
