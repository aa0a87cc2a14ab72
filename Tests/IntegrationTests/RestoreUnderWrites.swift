// One real restore of a cluster from a pgBackRest repository, and its undo, under writes.

import TestSupport
import Testing

extension IntegrationTests {
    @Suite("A restore under writes") struct RestoreUnderWrites {
        @Test func `the cluster returns to the target, and the undo after a switchover brings the rest back`()
            async throws
        {
            try await run(on: .etcd3)
        }

        func run(on store: StoreKind) async throws {
            let ours = try await Lab.shared.value.ours
            var options = ClusterOptions()
            options.dynamicPostgres = ["parameters: {archive_mode: 'on'}"]
            let cluster = try await TestCluster.prepare(store, members: [ours, ours], options: options)
            try await cluster.run { cluster in
                let (first, second) = (cluster.members[0], cluster.members[1])
                try await UpgradeScenario.shell(on: first, "mkdir ../repo")
                try first.start()
                try await cluster.waitForLeader(within: .seconds(60))
                try await cluster.becomeHealthy()
                let writer = RowWriter(cluster)
                try await writer.start()
                do { try await restoreAndUndo(cluster, first, second, writer) } catch {
                    await writer.stop()
                    throw error
                }
            }
            await cluster.api?.stop()
            try await Janitor.release(cluster.folder)
        }

        private func restoreAndUndo(
            _ cluster: TestCluster, _ first: TestMember, _ second: TestMember, _ writer: RowWriter
        ) async throws {
            func control(_ arguments: String) async throws {
                let result = try await first.control(arguments, seconds: 300)
                try #require(result.succeeded, "\(result)")
            }
            func expectMarks(_ expected: String) async throws {
                try await cluster.becomeHealthy()
                for member in cluster.members {
                    #expect(try await member.sql("SELECT string_agg(name, ',' ORDER BY name) FROM marks") == expected)
                }
            }
            try await control("backup setup --force --repo \(cluster.folder)/repo")
            try await first.sql("CREATE TABLE marks AS SELECT 'before' AS name")
            try await first.sql(
                "CREATE SUBSCRIPTION feed CONNECTION 'host=\(cluster.folder)' PUBLICATION p WITH (connect = false); ALTER SUBSCRIPTION feed ENABLE"
            )
            let target = try await first.sql("SELECT clock_timestamp()")
            try await first.sql("INSERT INTO marks VALUES ('later')")

            let copy = "\(second.dataDirectory)/pg_hba.conf.bak"
            try await Shell.check("install -m 0 /dev/null \(copy)")
            let check = try await first.control("restore --check --to latest")
            #expect(!check.succeeded && check.output.contains(copy), "\(check)")
            try await Shell.check("rm -f \(copy)")

            try await control("restore --force --to '\(target)'")
            try await expectMarks("before")
            #expect(try await first.sql("SELECT subenabled FROM pg_subscription") == "f")
            let count = await writer.acknowledged.count
            try await eventually("writes continue") { await writer.hasWritten(after: count) ? true : nil }
            await writer.stop()
            let removed = Set(try await writer.lost(on: first))
            #expect(!removed.isEmpty)

            try await control("switchover --force --candidate \(second.name)")
            try await cluster.becomeHealthy()
            try await control("restore --force --undo")
            try await expectMarks("before,later")
            #expect(removed.isDisjoint(with: try await writer.lost(on: second)))
            #expect(try await second.timeline() == 4)
            for member in cluster.members {
                let kept = try await UpgradeScenario.shell(on: member, "echo data-timeline-*")
                #expect(kept == (member === first ? "data-timeline-1 data-timeline-3" : "data-timeline-3"))
            }
        }
    }
}
