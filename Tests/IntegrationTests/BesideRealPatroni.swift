// One cluster of both programs: this one and Patroni 4.1.6, as during a migration.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Beside real Patroni") struct BesideRealPatroni {
        @Test(arguments: StoreKind.shared)
        func `each follows the other, and leadership goes both ways`(store: StoreKind) async throws {
            let lab = try await Lab.shared.value
            let python = try await lab.realPatroni()
            try await TestCluster.with(store, members: [lab.ours, python, lab.ours]) { cluster in
                let (ours, theirs) = (cluster.members[0], cluster.members[1])
                #expect(try await cluster.waitForLeader() === ours)
                try await ours.sql("CREATE TABLE rows (t text)")
                try await cluster.write("INSERT INTO rows VALUES ('ours')")

                // Patroni's command hands the leader key from this program's member to Patroni's …
                let there = try await theirs.control("switchover batman --candidate \(theirs.name) --force")
                #expect(there.output.contains("Successfully switched over to \"\(theirs.name)\""), "\(there)")
                #expect(try await cluster.waitForLeader(otherThan: ours) === theirs)
                try await cluster.becomeHealthy()
                try await cluster.write("INSERT INTO rows VALUES ('theirs')")

                // … and this program's command brings it back.
                try await Self.bringBack(to: ours, scope: "batman")
                #expect(try await cluster.waitForLeader(otherThan: theirs) === ours)
                try await cluster.becomeHealthy()
                for member in cluster.members {
                    try await eventually("\(member.name) has both rows") {
                        try await member.sql("SELECT string_agg(t, ',') FROM rows") == "ours,theirs" ? true : nil
                    }
                }
                try await Self.compareLists(cluster, ours: lab.ours, python: python)
                // Patroni's command waits for this program's copy, and sees its end (CTL-045).
                let copied = try await theirs.control("reinit batman \(cluster.members[2].name) --force --wait")
                #expect(copied.output.contains("Reinitialize is completed on: \(cluster.members[2].name)"), "\(copied)")
            }
        }

        @Test(arguments: StoreKind.shared)
        func `each takes over when the other's node dies, and rejoins behind it`(store: StoreKind) async throws {
            let lab = try await Lab.shared.value
            let python = try await lab.realPatroni()
            try await TestCluster.with(store, members: [python, lab.ours]) { cluster in
                let (theirs, ours) = (cluster.members[0], cluster.members[1])
                #expect(try await cluster.waitForLeader() === theirs)
                try await theirs.sql("CREATE TABLE rows (t text)")
                for (dying, other) in [(theirs, ours), (ours, theirs)] {
                    try await Diverged.killWithDivergedHistory(dying, in: cluster)
                    #expect(try await cluster.waitForLeader(otherThan: dying, within: .seconds(50)) === other)
                    try await cluster.write("INSERT INTO rows VALUES ('under \(other.name)')")
                    try dying.start()
                    try await cluster.waitForStreaming(dying, within: .seconds(90))
                }
                #expect(try await theirs.sql("SELECT count(*) FROM rows WHERE t LIKE 'under%'") == "2")
            }
        }

        /// A Patroni that leads refuses when a member has not answered it within 2 s, which happens on a busy machine.
        static func bringBack(to ours: TestMember, scope: String) async throws {
            let result = try await eventually(
                "the leader accepts the switchover", within: .seconds(60), every: .seconds(1)
            ) {
                let back = try await ours.control("switchover \(scope) --candidate \(ours.name) --force")
                if back.output.contains("details: 412") { throw Refused(answer: back) }
                return back
            }
            try #require(result.output.contains("Successfully switched over to \"\(ours.name)\""), "\(result)")
        }

        /// Both commands print the same about the same cluster, to the letter.
        static func compareLists(
            _ cluster: TestCluster, ours: Implementation, python: Implementation
        ) async throws {
            // In Kubernetes real Patroni reads its own members' kubeconfig only: it can't read tokens from files.
            let member = cluster.members.first { $0.implementation == python } ?? cluster.members[0]
            for arguments in [
                "list batman", "list batman -f json", "list batman -f tsv", "topology batman", "show-config batman",
            ] {
                try await eventually("both print the same for \(arguments)", within: .seconds(20)) {
                    let left = try await member.control(arguments, with: ours)
                    let right = try await member.control(arguments, with: python)
                    guard left.output == right.output, left.succeeded else {
                        throw Differs(ours: left, theirs: right)
                    }
                    return true
                }
            }
        }

        struct Refused: Error, CustomStringConvertible {
            var answer: CommandResult
            var description: String { "\(answer)" }
        }

        struct Differs: Error, CustomStringConvertible {
            var ours: CommandResult
            var theirs: CommandResult
            var description: String { "ours: \(ours)\ntheirs: \(theirs)" }
        }
    }
}
