// The scenario with real servers.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

final class RealCluster: Sendable {
    private let members: [String: TestMember]
    private let commits = Mutex(0)
    private let acknowledged = Mutex<Set<Int>>([])
    private let frozen = Mutex<[String: [Int32]]>([:])
    private let waiting = Mutex<[Task<Void, Never>]>([])

    init() throws {
        var members: [String: TestMember] = [:]
        for name in ["a", "b", "c"] {
            members[name] = try TestMember(MemberName(name)) { settings in
                // The model has no background writes, and a frozen server stays connected for the rest of a scenario.
                settings.parameters["autovacuum"] = false
                settings.parameters["wal_sender_timeout"] = "1h"
                settings.parameters["wal_receiver_timeout"] = "1h"
            }
        }
        self.members = members
    }

    func remove() async {
        for name in members.keys { thaw(name) }
        for member in members.values { await member.remove() }
        for task in waiting.withLock({ $0 }) { await task.value }
    }

    private func member(_ name: String) throws -> TestMember { try #require(members[name]) }

    func take(_ step: Step) async throws -> String? {
        switch step {
        case .create(let name):
            try await member(name).bootstrap()
            try await member(name).value("CREATE TABLE commits (number int)")
            try await member(name).stop()
        case .copy(let name, let source): try await member(name).clone(from: try member(source))
        case .startPrimary(let name): try await member(name).startAsPrimary()
        case .startStandby(let name, let upstream): try await member(name).startFollowing(try member(upstream))
        case .stop(let name, let mode): try await member(name).stop(mode)
        case .beginStop(let name):
            let postmaster = try await member(name).postmaster()
            let task = Task { _ = await postmaster.stop(.fast, by: soon(120)) }
            waiting.withLock { $0.append(task) }
        case .kill(let name):
            await waitUntilSent(from: name)
            try await member(name).crash()
        case .promote(let name): try await promote(try member(name))
        case .promoteTo(let name, let timeline):
            let (member, own) = (try member(name), Timeline(1))
            let skipped = ((own.rawValue + 1)..<timeline.rawValue).map { Timeline($0) }
            let wal = member.server.files.walDirectory
            try SkippedTimelines.writePlaceholders(for: skipped, parentTimeline: own, in: wal)
            // As root, tests write what PostgreSQL's user must read.
            let owner = try #require(try FileOwnership.of(wal))
            for timeline in skipped {
                _ = chown(HistoryFile.path(of: timeline, in: wal).string, owner.userID, owner.groupID)
            }
            try await promote(member)
        case .follow(let name, let upstream): try await follow(try member(name), try member(upstream))
        case .names(let names, let name):
            try await member(name).value("ALTER SYSTEM SET synchronous_standby_names = '\(names)'")
            try await member(name).value("SELECT pg_reload_conf()")
            try await eventually("the reload") {
                try await member(name).value("SHOW synchronous_standby_names") == names
            }
            // Commits start to wait only after the checkpointer has processed the reload.
            try await member(name).value("CHECKPOINT")
        case .commit(let name): try commit(on: try member(name))
        case .freeze(let name): try await freeze(name)
        case .thaw(let name): thaw(name)
        case .checkpoint(let name): try await member(name).value("CHECKPOINT")
        case .compare(let name, let leader): return try await compare(try member(name), try member(leader))
        case .rewind(let name, let leader):
            return
                "\(await (try member(name)).rewind.run(from: ServerAddress(try member(leader).endpoint), by: soon(60)))"
        }
        return nil
    }

    private func promote(_ member: TestMember) async throws {
        try await member.postmaster().promote()
        try await eventually("the promotion") { try await member.value("SELECT pg_is_in_recovery()") == "f" }
    }

    private func follow(_ member: TestMember, _ upstream: TestMember) async throws {
        let recovery = RecoveryConfiguration.following(upstream.endpoint, member.server, useSlots: false)
        let wanted = DesiredConfiguration(parameters: member.parameters, recovery: recovery)
        _ = try await member.configuration.apply(wanted)
        try (try await member.postmaster()).reload()
    }

    /// Its client waits as long as the server lets it.
    private func commit(on member: TestMember) throws {
        let number = commits.withLock { last in
            defer { last += 1 }
            return last
        }
        let task = Task {
            guard let connection = try? await SQLConnection.openAsApplication(member.superuser, by: soon()) else {
                return
            }
            if (try? await connection.execute("INSERT INTO commits VALUES (\(number))", by: soon(600))) != nil {
                _ = self.acknowledged.withLock { $0.insert(number) }
            }
            await connection.close()
        }
        waiting.withLock { $0.append(task) }
    }

    /// Waits until all WAL, including that of background processes, is sent to the frozen standbys and flushed by the others.
    func waitUntilSent(from name: String) async {
        let question = """
            SELECT bool_and(pg_current_wal_flush_lsn() <= CASE
                WHEN application_name = ANY ('{\(frozen.withLock { $0.keys.joined(separator: ",") })}') THEN sent_lsn
                ELSE flush_lsn END) IS NOT FALSE
              FROM pg_stat_replication
            """
        let end = soon()
        while let answer = try? await members[name]?.value(question), answer != "t", time.now < end {
            await time.sleep(until: time.now + .milliseconds(50))
        }
    }

    // MARK: standing still

    private func freeze(_ name: String) async throws {
        let postmaster = try await member(name).postmaster()
        let pids = [postmaster.pid] + ProcessTable.children(of: postmaster.pid).map(\.pid)
        for pid in pids { Glibc.kill(pid, SIGSTOP) }
        frozen.withLock { $0[name] = pids }
    }

    private func thaw(_ name: String) {
        let pids = frozen.withLock { $0.removeValue(forKey: name) }
        for pid in pids ?? [] { Glibc.kill(pid, SIGCONT) }
    }

    // MARK: divergence, as the agent finds it out

    private func compare(_ member: TestMember, _ leader: TestMember) async throws -> String {
        guard let position = try await position(of: member) else { return "unknown" }
        switch await member.rewind.checkDivergence(position, against: ServerAddress(leader.endpoint), by: soon()) {
        case .notDiverged: return "none"
        case .diverged: return "diverged"
        case .conflictingTimeline: return "forked"
        case .unknown: return "unknown"
        }
    }

    private func position(of member: TestMember) async throws -> LocalWALEnd? {
        let inspection = ServerInspector(member.server.settings, .heartbeat)
        if let running = try? await inspection.queryRunningServer(by: soon()) { return LocalWALEnd(running) }
        let control = try await member.control.read(by: soon())
        if let position = LocalWALEnd(control) { return position }
        guard let checkpoint = control.checkpoint, let timeline = control.timeline else { return nil }
        return UnreplayedWALScanner.findLastRecord(in: member.server.files.walDirectory, from: checkpoint, on: timeline)
            .map { .formerPrimary($0.timeline, end: $0.end) }
    }

    // MARK: looking

    /// Returns the state as soon as it equals `wanted`, or else the last one. A single observation can time out.
    func seen(waitingFor wanted: SeenCluster) async -> SeenCluster? {
        let end = soon()
        while true {
            let seen = try? await seen()
            if seen == wanted || time.now >= end { return seen }
            await time.sleep(until: time.now + .milliseconds(100))
        }
    }

    private func seen() async throws -> SeenCluster {
        var cluster = SeenCluster(acknowledged: acknowledged.withLock { $0 })
        for (name, member) in members { cluster.servers[name] = try await seen(member) }
        return cluster
    }

    private func seen(_ member: TestMember) async throws -> SeenServer {
        var server = SeenServer()
        guard FileReading.exists(member.server.files.dataDirectory.appending("PG_VERSION")) else { return server }
        let postmaster = await Postmaster.attach(
            dataDirectory: member.server.files.dataDirectory.string, programs: member.programs, by: soon())
        let inspection = ServerInspector(member.server.settings, .heartbeat)
        let status = await inspection.status(of: postmaster, by: soon(2))
        server.state = status.word
        server.control = try await member.control.read(by: soon()).state.rawValue
        guard let running = status.running else { return server }
        server.timeline = running.timeline?.rawValue
        server.upstream = running.standby?.upstream.flatMap { endpoint in
            members.first { $0.value.endpoint.port == endpoint.port }?.key
        }
        // Looking opens a replication connection of its own now and then.
        for sender in try await inspection.walSenders(by: soon()) where members[sender.applicationName] != nil {
            server.standbys[sender.applicationName] = sender.syncState
        }
        let rows = try await member.value("SELECT string_agg(number::text, ',') FROM commits") ?? ""
        server.rows = Set(rows.split(separator: ",").compactMap { Int($0) })
        return server
    }
}
