// A cluster of an older PostgreSQL version, a client that keeps writing to it, and the command that upgrades it.

import PatroniClusterModel
import TestSupport
import Testing

struct UpgradeScenario: Sendable {
    let cluster: TestCluster
    let writer: RowWriter
    let oldVersion: Int
    let version: Int
    let programs: String

    /// The binaries of a major version. A version that cannot be installed fails the test.
    static func programs(_ version: Int) async throws -> String {
        let installed = try await Lab.shared.value.postgresPrograms
        if try await Shell.check("\(installed)/postgres --version").contains("(PostgreSQL) \(version).") {
            return installed
        }
        let folder = Lab.variable("FOLDER") ?? "/var/tmp/postgres-versions"
        return try await Shell.check(
            "\(Lab.root)/scripts/install-postgres \(version) \(folder)/\(version)", seconds: 600)
    }

    /// `configure` can change the members' files before the first agent starts.
    static func with(
        from old: Int = 15, to new: Int = 17, members count: Int = 3, store: StoreKind = .etcd3,
        options: ClusterOptions = .init(),
        configure: (TestCluster) async throws -> Void = { _ in }, _ body: (UpgradeScenario) async throws -> Void
    ) async throws {
        var options = options
        options.postgresPrograms = try await programs(old)
        let (target, ours) = (try await programs(new), try await Lab.shared.value.ours)
        let cluster = try await TestCluster.prepare(
            store, members: Array(repeating: ours, count: count), options: options)
        let scenario = UpgradeScenario(
            cluster: cluster, writer: RowWriter(cluster), oldVersion: old, version: new, programs: target)
        try await cluster.run { cluster in
            try await configure(cluster)
            try cluster.members[0].start()
            try await cluster.waitForLeader(within: .seconds(60))
            try await cluster.becomeHealthy()
            try await scenario.writer.start()
            do { try await body(scenario) } catch {
                await scenario.writer.stop()
                throw error
            }
            await scenario.writer.stop()
        }
        await cluster.api?.stop()
        try await Janitor.release(cluster.folder)
    }

    func upgrade(_ option: String = "--force") async throws -> CommandResult {
        try await cluster.members[0].control("upgrade \(version) --bin-dir \(programs) \(option)", seconds: 400)
    }

    /// Runs a script in the member's directory, as the owner of its data.
    @discardableResult
    static func shell(on member: TestMember, _ script: String) async throws -> String {
        try await Shell.check(
            "cd \(member.folder) && \(member.lab.asUser.joined(separator: " ")) sh -ec \(Shell.quoted(script))")
    }

    /// Replaces a line of the section `postgresql` in the member's configuration file, or adds one after `data_dir`.
    static func configure(_ member: TestMember, _ key: String, _ value: String) async throws {
        let edit = key == "data_dir" ? "c" : "a"
        try await shell(on: member, "sed -i \(Shell.quoted("/^  data_dir:/\(edit)\\  \(key): \(value)")) patroni.yml")
    }

    func wait(for step: MajorUpgrade.Step) async throws {
        try await eventually("step \(step)", within: .seconds(240), every: .milliseconds(20)) {
            let plan = MajorUpgrade(stored: try await cluster.key("upgrade"))
            return plan?.step == step && plan?.leader != nil ? true : nil
        }
    }

    func waitUntil(_ member: TestMember, runs version: Int) async throws {
        try await eventually("PostgreSQL \(version) on \(member.name)", within: .seconds(120)) {
            try await member.sql("SHOW server_version_num").hasPrefix("\(version)0") ? true : nil
        }
    }

    /// All members run `version`, one of them is the primary, and it has every acknowledged row. Stops the client.
    func expectAllRows(on version: Int) async throws {
        for member in cluster.members { try await waitUntil(member, runs: version) }
        try await cluster.becomeHealthy()
        let count = await writer.acknowledged.count
        try await eventually("writes continue") { await writer.hasWritten(after: count) ? true : nil }
        await writer.stop()
        #expect(try await writer.lost(on: cluster.waitForLeader()) == [])
        var primaries = 0
        for member in cluster.members where await member.isWritable { primaries += 1 }
        #expect(primaries == 1)
    }

    /// The inode and the creation time of a table's file, which stay the same if the member links its files.
    func tableFileIdentity(on member: TestMember) async throws -> String {
        try await cluster.waitForLeader().sql("CREATE TABLE IF NOT EXISTS kept AS SELECT 1 AS n")
        let path = try await eventually("the table is replicated") {
            try await member.sql("SELECT pg_relation_filepath('kept')")
        }
        return try await Self.shell(on: member, "stat -c '%i %w' data/\(path)")
    }

    /// The entries beside the member's data directory that an upgrade has created.
    func leftovers(on member: TestMember) async throws -> Set<String> {
        let names = try await Self.shell(on: member, "ls").split(separator: "\n").map(String.init)
        return Set(names.filter { $0.hasPrefix("data.upgrade") || $0.hasPrefix("data-old") })
    }
}
