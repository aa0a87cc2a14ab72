// Asynchronous failovers under load: the rows that a client misses afterwards are those that `patronictl lost` names.
// PATRONI_ROUNDS says how many (`EDGE=Losses PATRONI_ROUNDS=50 make edges`).

import Glibc
import PatroniClusterModel
import PatroniSupport
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("What failovers lose", .edge) struct EdgeLosses {
        private static let rounds = Lab.variable("PATRONI_ROUNDS").flatMap { Int($0) } ?? 3

        private static var options: ClusterOptions {
            var options = ClusterOptions()
            options.dynamic = [
                "ttl: 20", "loop_wait: 2", "retry_timeout: 3", "maximum_lag_on_failover: 104857600",
                "sealed_failover: always", "sealed_failover_silence: 2",
            ]
            options.dynamicPostgres = ["use_pg_rewind: true", "parameters: {wal_keep_size: 64MB, wal_level: logical}"]
            // Row values are shown only behind a login.
            options.environment = ["PATRONI_RESTAPI_USERNAME": "admin", "PATRONI_RESTAPI_PASSWORD": "secret"]
            return options
        }

        /// Writes numbers from `first` on, until the server is gone. The file has those whose commits were confirmed.
        private func load(_ leader: TestMember, from first: Int, to file: String) async throws {
            let conninfo = TestMember.conninfo([leader.postgresPort])
            try await Shell.check(
                """
                { seq \(first) \(first + 999_999) |
                    sed "s/.*/INSERT INTO load VALUES (&, 'it''s row &') RETURNING n;/" |
                    setsid \(leader.lab.postgresPrograms)/psql -XAtq -v ON_ERROR_STOP=1 \(Shell.quoted(conninfo)) > \(file) 2> /dev/null; } \
                    > /dev/null 2>&1 &
                """)
        }

        private func numbers(in text: some StringProtocol) -> Set<Int> {
            Set(text.split(separator: "\n").compactMap { Int($0) })
        }

        /// The standbys hear nothing more, the client still gets its commits, and then the machine dies.
        private func die(_ leader: TestMember) async throws {
            let pid = try #require(await leader.postmasterPID())
            let senders = try await Shell.check("pgrep -P \(pid) -f 'walsender' | tr '\\n' ' '")
            try await Shell.check("kill -STOP \(senders)")
            try await Task.sleep(for: .milliseconds(300))
            try await leader.killNode()
            // A stopped one would hold on to the server's memory.
            try await Shell.check("kill -KILL \(senders) || true")
        }

        @Test func `without pg_rewind the advice is a new copy, with its size and time`() async throws {
            var options = Self.options
            options.dynamicPostgres = ["use_pg_rewind: false"]
            try await TestCluster.with(.etcd3, options: options) { cluster in
                try await cluster.write("CREATE TABLE load (n int PRIMARY KEY, t text)")
                let old = try await cluster.waitForLeader()
                try await load(old, from: 1, to: "\(cluster.folder)/confirmed")
                try await die(old)
                let leader = try await cluster.waitForLeader(otherThan: old, within: .seconds(60))
                try old.start()
                try await eventually("top advises a new copy", within: .seconds(60)) {
                    let said = try await leader.control("top").output.split(whereSeparator: \.isWhitespace).joined(
                        separator: " ")
                    let advice = #/use_pg_rewind, or reinitialize \S+ \(.*\)\. .*: [\d.]+ MB, about .+ at 100 MB\/s/#
                    if said.contains(advice) {
                        return true
                    }
                    throw Missing(what: "advice: \(said)")
                }
            }
        }

        @Test func `what the client misses is what patronictl lost names`() async throws {
            try await TestCluster.with(.etcd3, options: Self.options) { cluster in
                try await cluster.write("CREATE TABLE load (n int PRIMARY KEY, t text)")
                for round in 1...Self.rounds {
                    let old = try await cluster.waitForLeader()
                    let file = "\(cluster.folder)/confirmed-\(round)"
                    try await load(old, from: round * 1_000_000, to: file)
                    try await eventually("the client writes") {
                        try await Shell.check("wc -l < \(file)").split(separator: " ").first.flatMap { Int($0) } ?? 0
                            > 50
                            ? true : nil
                    }
                    try await die(old)
                    let leader = try await cluster.waitForLeader(otherThan: old, within: .seconds(60))
                    try old.start()
                    try await cluster.waitForStreaming(old, within: .seconds(90))

                    let confirmed = numbers(in: try await Shell.check("cat \(file)"))
                    let there = numbers(in: try await leader.sql("SELECT n FROM load WHERE n / 1000000 = \(round)"))
                    let shown = try await old.control("lost show -m \(old.name) -f json").output
                    let changes = (try JSON.parse(shown).array ?? []).compactMap { LostChanges(json: $0) }
                    let statements = changes.last?.transactions.flatMap(\.statements) ?? []
                    let named = Set(
                        statements.compactMap { text in
                            text.firstMatch(
                                of: #/^INSERT INTO public\.load \(n, t\) VALUES \((\d+), 'it''s row \d+'\);$/#
                            )
                            .flatMap { Int($0.1) }
                        })
                    let missed = confirmed.subtracting(there)
                    print("round \(round): \(confirmed.count) confirmed, \(missed.count) missed, \(named.count) named")
                    #expect(!missed.isEmpty)
                    #expect(missed.isSubset(of: named), "not named: \(missed.subtracting(named).sorted().prefix(5))")
                    #expect(named.isDisjoint(with: there))
                    // The last commit may have been on its way to the client.
                    #expect(named.subtracting(missed).count <= 1)
                    #expect(statements.count == named.count)
                    #expect(changes.last?.divergedWAL.lossSummary?.rowCount == named.count)
                    try await cluster.becomeHealthy()
                }
            }
        }
    }
}
