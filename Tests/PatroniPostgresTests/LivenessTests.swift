// A busy primary shows signs of life while the status query fails; a hung one does not.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite("Liveness", .fewAtATime) struct LivenessTests {
    /// Checks, with a status query that always fails, until `sign` is reported.
    private func expect(_ sign: SignOfLife, of postmaster: Postmaster, while work: () async throws -> Void = {})
        async throws
    {
        try await eventually("\(sign)") {
            let monitor = LivenessMonitor(time: time)
            _ = await monitor.checkLiveness(postmaster, by: soon()) { _ in false }
            try await work()
            guard case .seen(let seen, _) = await monitor.checkLiveness(postmaster, by: soon(), query: { _ in false })
            else {
                return false
            }
            return seen == sign
        }
    }

    private func connect(_ server: TestServer) async throws -> SQLConnection {
        try await SQLConnection.open(server.settings.localConnection(.patroni, statementTimeout: false), by: soon())
    }

    @Test func `a locked catalog is a sign of life, with and without a kept connection`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let inspection = ServerInspector(server.settings, .heartbeat)
            #expect(await inspection.status(of: postmaster, by: soon()).isPrimary)
            let client = try await connect(server)
            try await client.execute("VACUUM FULL pg_proc", by: soon())
            try await client.execute("BEGIN; LOCK TABLE pg_class IN ACCESS EXCLUSIVE MODE", by: soon())
            #expect(await inspection.status(of: postmaster, by: soon()).running == nil)
            #expect(await inspection.statusFailure == .lockTimeout)

            await inspection.close()
            for _ in 0..<5 { _ = await inspection.status(of: postmaster, by: time.now + .milliseconds(50)) }
            try await expect(.agentSessionWaitingForLock, of: postmaster)
            #expect(await postmaster.children().count { $0.title.contains("startup waiting") } == 1)
            try await client.execute("COMMIT", by: soon())
            #expect(await inspection.status(of: postmaster, by: soon()).isPrimary)
        }
    }

    @Test func `a login that takes longer than one status query finishes in the background`() async throws {
        try await withServer { server in
            let postmaster = try await server.start([("pre_auth_delay", "2")])
            let inspection = ServerInspector(server.settings, .heartbeat)
            func status() async -> ServerStatus {
                await inspection.status(of: postmaster, by: time.now + .milliseconds(300))
            }
            #expect(await status().running == nil)
            try await eventually("the login") { await status().isPrimary }
        }
    }

    @Test func `working sessions and WAL are signs of life, and a frozen server has none`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let client = try await connect(server)
            try await expect(.sessionsWorking, of: postmaster) { try await client.execute("SELECT 1", by: soon()) }
            try await expect(.walWritten, of: postmaster) {
                try await client.execute("SELECT pg_logical_emit_message(true, '', '')", by: soon())
            }
            await postmaster.suspend()
            let monitor = LivenessMonitor(time: time)
            // No sample can finish before this deadline.
            #expect(
                await monitor.checkLiveness(postmaster, by: time.now) { _ in false } == .unknown(lastSignOfLife: nil))
            _ = await monitor.checkLiveness(postmaster, by: soon()) { _ in false }
            for _ in 0..<3 {
                #expect(await monitor.checkLiveness(postmaster, by: soon()) { _ in false } == .noSignOfLife)
            }
            #expect(await postmaster.resume(before: nil))
            #expect(await monitor.checkLiveness(postmaster, by: soon()) { _ in true } != .noSignOfLife)
        }
    }

    private static let cgroupRoot = (["/sys/fs/cgroup/unified", "/sys/fs/cgroup"] as [String]).first { root in
        access(root + "/cgroup.controllers", F_OK) == 0 && access(root, W_OK) == 0
    }

    @Test(.enabled(if: cgroupRoot != nil))
    func `a signal to an idle session in a frozen cgroup is not a sign of life`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let client = try await connect(server)
            let row = try await client.query("SELECT pg_backend_pid() AS pid", by: soon()).first
            let pid = Int32(try #require(row?.int("pid")))
            let root = try #require(Self.cgroupRoot)
            let group = "\(root)/patroni-test-\(pid)"
            defer { _ = system("echo \(pid) > \(root)/cgroup.procs; rmdir \(group)") }
            try #require(
                system("mkdir \(group) && cd \(group) && echo 1 > cgroup.freeze && echo \(pid) > cgroup.procs") == 0)
            try await eventually("the session is frozen") {
                try FileReading.text(FilePath("\(group)/cgroup.events")).contains("frozen 1")
            }
            func sample() -> ActivitySample {
                ActivitySample(postmaster: postmaster.pid, walDirectory: FilePath(group), sampledAt: time.now)
            }
            let earlier = sample()
            try await eventually("a signal wakes the session") {
                kill(pid, SIGALRM)
                return sample().processes[pid]?.voluntaryContextSwitches
                    != earlier.processes[pid]?.voluntaryContextSwitches
            }
            try await eventually("the session sleeps again") { ProcessTable.entry(pid)?.state == "S" }
            #expect(sample().signOfLife(since: earlier, failure: .noResponse) == nil)
            await client.close()
        }
    }

    @Test func `a server that cannot flush WAL is not saved by answering queries`() async throws {
        try await withServer { server in
            let postmaster = try await server.start()
            let monitor = LivenessMonitor(time: time)
            await monitor.record(.storageFault, of: postmaster)
            await monitor.record(.noResponse, of: postmaster)
            // The server is healthy, so it might write WAL by itself.
            if case .seen(let sign, _) = await monitor.checkLiveness(postmaster, by: soon(), query: { _ in true }) {
                #expect(sign == .walWritten)
            }
        }
    }
}

@Suite("Activity samples") struct ActivitySampleTests {
    private struct Change {
        var activity: String
        var state: Character = "S"
        var wakeUps: UInt64 = 0
        var cpuTime = Duration.zero
    }

    private func sign(_ changes: Change..., failure: StatusFailure = .noResponse) -> SignOfLife? {
        var earlier = ActivitySample(sampledAt: Moment(nanoseconds: 0), processes: [:], walSegments: [:])
        var later = ActivitySample(sampledAt: earlier.sampledAt + .seconds(3), processes: [:], walSegments: [:])
        for (pid, change) in zip(Int32(1)..., changes) {
            var process = ActivitySample.Process(
                startTicks: 1, title: "postgres: shop: \(change.activity)", state: change.state,
                voluntaryContextSwitches: 0,
                cpuTime: .zero)
            earlier.processes[pid] = process
            (process.voluntaryContextSwitches, process.cpuTime) = (change.wakeUps, change.cpuTime)
            later.processes[pid] = process
        }
        return later.signOfLife(since: earlier, failure: failure)
    }

    @Test(arguments: [(0, 0, false), (10, 100, false), (150, 0, true), (0, 8000, true)] as [(UInt64, UInt64, Bool)])
    func `reads and writes can saturate a volume`(reads: UInt64, sectors: UInt64, isSaturated: Bool) {
        let blocked = ActivitySample.Process(
            startTicks: 1, title: "postgres: shop: checkpointer", state: "D", voluntaryContextSwitches: 0,
            cpuTime: .zero)
        let earlier = ActivitySample(
            sampledAt: Moment(nanoseconds: 0), processes: [1: blocked], walSegments: [:],
            device: .init(reads: 0, writtenSectors: 0))
        var later = earlier
        (later.sampledAt, later.device) = (
            earlier.sampledAt + .seconds(3), .init(reads: reads, writtenSectors: sectors)
        )
        #expect(later.isVolumeSaturated(since: earlier) == isSaturated)
    }

    private let reader = Change(activity: "app db [local] idle", wakeUps: 9)

    @Test(arguments: [(true, 0, true), (true, 1, false), (false, 0, false)] as [(Bool, UInt64, Bool)])
    func `a process is stuck if it has not woken from a lightweight lock`(waits: Bool, wakeUps: UInt64, isStuck: Bool) {
        var process = ActivitySample.Process(
            startTicks: 1, title: "postgres: shop: app db [local] SELECT", state: "S", voluntaryContextSwitches: 0,
            cpuTime: .zero, isWaitingForLWLock: waits)
        let earlier = ActivitySample(sampledAt: Moment(nanoseconds: 0), processes: [1: process], walSegments: [:])
        process.voluntaryContextSwitches = wakeUps
        let later = ActivitySample(
            sampledAt: earlier.sampledAt + .seconds(3), processes: [1: process], walSegments: [:])
        #expect(later.hasStuckProcess(since: earlier) == isStuck)
    }

    @Test(arguments: [true, false]) func `a full server is unresponsive only after an unanswered query`(hangs: Bool)
        async throws
    {
        let member = try TestMember("full") {
            $0.hbaLines = ["local all all trust", "host all all 127.0.0.1/32 trust"]
        }
        try await withMembers(member) {
            try await member.bootstrap()
            let monitor = try await member.database().server.monitor
            #expect(await monitor.observe(leaderTimeline: nil, by: soon()).status.isPrimary)
            let agents = "FROM pg_stat_activity WHERE application_name LIKE 'Patroni%' AND pid <> pg_backend_pid()"
            let signal = hangs ? "string_agg(pid::text, ',')" : "count(pg_terminate_backend(pid)) * 0"
            let pids = try await member.value("SELECT \(signal) \(agents)")?.split(separator: ",").compactMap {
                Int32($0)
            }
            let stopped = hangs ? pids ?? [] : []
            for pid in stopped { kill(pid, SIGSTOP) }
            defer { for pid in stopped { kill(pid, SIGCONT) } }
            await time.sleep(until: time.now + .milliseconds(500))
            var clients: [SQLConnection] = []
            while let client = try? await SQLConnection.open(member.superuser, by: soon()) { clients.append(client) }
            _ = await monitor.observe(leaderTimeline: nil, by: time.now + .seconds(1))
            #expect(
                await monitor.observe(leaderTimeline: nil, by: time.now + .seconds(hangs ? 2 : 60)).status.isPrimary
                    == !hangs)
            for pid in stopped { kill(pid, SIGCONT) }
            #expect(await monitor.observe(leaderTimeline: nil, by: soon()).status.isPrimary)
            for client in clients { await client.close() }
        }
    }

    @Test func `finished commands, long queries and logins count`() {
        #expect(sign(reader) == .sessionsWorking)
        #expect(sign(Change(activity: "app db 10.0.0.7(4711)", wakeUps: 9)) == .sessionsWorking)
        #expect(sign(Change(activity: "app db [local] SELECT", cpuTime: .seconds(1))) == .sessionsWorking)
        #expect(sign(Change(activity: "app db [local] authentication")) == .loginInProgress)
    }

    @Test func `idle, stuck and auxiliary processes do not count`() {
        #expect(sign(Change(activity: "app db [local] idle")) == nil)
        #expect(sign(Change(activity: "app db [local] COMMIT", wakeUps: 150, cpuTime: .milliseconds(10))) == nil)
        #expect(sign(Change(activity: "app db [local] UPDATE waiting")) == nil)
        #expect(sign(Change(activity: "app db [local] startup waiting", state: "T")) == nil)
        #expect(sign(Change(activity: "walwriter", wakeUps: 15, cpuTime: .seconds(1))) == nil)
    }

    @Test func `sessions do not count when storage has failed`() {
        #expect(sign(reader, failure: .storageFault) == nil)
        #expect(sign(reader, Change(activity: "walwriter", state: "D"), failure: .lockTimeout) == nil)
        #expect(sign(reader, Change(activity: "walwriter", state: "D", wakeUps: 4)) == .sessionsWorking)
    }
}
