// The server's other processes: clients' backends while it stops, and what a killed postmaster left behind.

import Glibc
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// One process below a postmaster.
struct ServerProcess: Sendable, Hashable {
    var pid: Int32
    /// The title, e.g. `postgres: c: alice shop 10.0.0.7(4711) idle`.
    var title: String
    /// SIGSTOP has stopped the process.
    var isFrozen = false

    var isReceiver: Bool { title.contains("walreceiver") }

    /// It streams to a standby.
    var isSender: Bool { title.contains("walsender ") }

    /// How far it has sent, when its title says so: `walsender replicator 10.0.0.7(4711) streaming 0/3000148`.
    var sentPosition: LSN? {
        title.firstRange(of: " streaming ").flatMap { LSN(String(title[$0.upperBound...].prefix { $0 != " " })) }
    }

    /// The WAL file that the archiver saves just now: `archiver archiving 000000010000000000000003`.
    var archivedFile: String? {
        title.firstRange(of: "archiver archiving ").map { String(title[$0.upperBound...].prefix { $0 != " " }) }
    }

    /// It serves a client; all others serve the server itself (HA-316). PostgreSQL 13 to 19.
    var isClientBackend: Bool {
        guard let colon = title.firstRange(of: "postgres: ") else { return false }
        let rest = title[colon.upperBound...]
        // A cluster_name stands before the process's own words.
        let words = rest.firstRange(of: ": ").map { rest[$0.upperBound...] } ?? rest
        return !Self.serverTitles.contains { rest.hasPrefix($0) || words.hasPrefix($0) }
    }

    private static let serverTitles = [
        "archiver", "startup", "autovacuum ", "checkpointer", "logger", "stats collector", "walreceiver", "walsender",
        "walwriter", "background writer", "logical replication ", "slotsync worker", "walsummarizer",
        "wal summarizer", "io worker", "bgworker:", "parallel worker", "syslogger", "REPACK decoding worker",
    ]
}

extension Postmaster {
    func children() async -> [ServerProcess] {
        let pid = pid
        return await offPool { () -> [ServerProcess] in
            ProcessTable.children(of: pid).map { child in
                ServerProcess(
                    pid: child.pid, title: ProcessTable.commandLine(of: child.pid).first ?? "",
                    isFrozen: child.isFrozen)
            }
        }
    }

    /// What a stop that takes long may be waiting for.
    func lookWhileStopping(_ control: ControlState?) async -> StopSupervision.Look {
        let children = await children()
        let pid = pid
        let isFrozen = await offPool { () -> Bool in ProcessTable.entry(pid)?.isFrozen == true }
        // A frozen session is ended by the postmaster in time; a frozen part of the server itself stops everything.
        let server = children.filter { !$0.isClientBackend && !$0.isSender }
        return StopSupervision.Look(
            control: control, clients: children.count(where: \.isClientBackend),
            senders: children.filter(\.isSender).map { .init(pid: $0.pid, position: $0.sentPosition) },
            isFrozen: isFrozen || server.contains(where: \.isFrozen),
            archiving: server.lazy.compactMap(\.archivedFile).first)
    }

    /// Tells WAL receivers to end; returns how many there still are.
    func endReceivers() async -> Int {
        let receivers = await children().filter(\.isReceiver).map(\.pid)
        await offPool { for pid in receivers { _ = try? ProcessHandle(pid: pid)?.send(SIGTERM) } }
        return receivers.count
    }

    /// Ends senders, and wakes those that are frozen so that they can. The rest of the server goes on.
    package func endSenders(_ pids: [Int32]) async {
        let pid = pid
        await offPool {
            // Only this postmaster's children: between two looks another process can get a pid.
            for child in ProcessTable.children(of: pid) where pids.contains(child.pid) {
                guard let handle = ProcessHandle(pid: child.pid), handle.startTicks == child.startTicks else {
                    continue
                }
                _ = try? handle.send(SIGTERM)
                _ = try? handle.send(SIGCONT)
            }
        }
    }

    /// Ends the processes that a killed postmaster left behind. A new one refuses to start while they hold the
    /// shared memory. True when none is left; nothing is touched while a postmaster lives.
    static func terminateLeftovers(
        dataDirectory: FilePath, programs: PostgresPrograms, by deadline: Moment, time: any TimeSource = SystemTime()
    ) async -> Bool {
        let name = programs.serverName
        // First the polite way, in which a process still cleans up.
        for (signal, patience) in [(SIGQUIT, Duration.milliseconds(300)), (SIGKILL, .seconds(60))] {
            let leftovers = await offPool { () -> [ProcessHandle]? in findLeftovers(dataDirectory, name) }
            guard let leftovers else { return false }
            if leftovers.isEmpty { return true }
            for process in leftovers { _ = try? process.send(signal) }
            let end = min(deadline, time.now + patience)
            for process in leftovers { _ = await process.waitForExit(by: end, time: time) }
        }
        return await offPool { () -> Bool in findLeftovers(dataDirectory, name)?.isEmpty ?? false }
    }

    /// PostgreSQL processes that live in the data directory without a postmaster (each backend leads a session of
    /// its own, so the directory is what they have in common); nil while there is a postmaster, or may be.
    private static func findLeftovers(_ dataDirectory: FilePath, _ programName: String) -> [ProcessHandle]? {
        guard let directory = FileReading.realPath(dataDirectory) else { return [] }
        if let file = PostmasterFile.read(dataDirectory) {
            if file.pid < 0, ProcessTable.entry(-file.pid)?.isAlive == true { return nil }
            switch file.owner(in: dataDirectory, programName: programName) {
            case .postmaster, .unclear: return nil
            case .nobody, .stranger: break
            }
        }
        return ProcessTable.all().filter { entry in
            guard let place = ProcessTable.workingDirectory(of: entry.pid) else {
                return PidOwner.isServerChild(entry.pid) && isOfThisUser(entry.pid) && hasLostItsPostmaster(entry)
            }
            return place == directory
                && (PidOwner.isServerChild(entry.pid) || PidOwner.isCalledLikeServer(entry.pid, programName))
        }.compactMap { ProcessHandle(pid: $0.pid) }
    }

    /// Other users' processes hide their working directories, too. They are of other servers, and can't be ended from here.
    private static func isOfThisUser(_ pid: Int32) -> Bool { Glibc.kill(pid, 0) == 0 }

    /// True for a process that hides its working directory and has no postmaster any more. A postmaster would hide that
    /// directory, too; the process that adopts orphans doesn't. An orphan has nothing left to do, whichever server it was of.
    private static func hasLostItsPostmaster(_ entry: ProcessEntry) -> Bool {
        entry.parent == 1 || entry.parent == Machine.processID
            || ProcessTable.workingDirectory(of: entry.parent) != nil
    }
}
