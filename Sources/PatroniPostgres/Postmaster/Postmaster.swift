// The postmaster: found or started, watched to its end, signalled. It outlives the agent (HA-016).

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Starting a server that did not come about.
package struct PostmasterError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

/// How a start went.
enum StartOutcome: Sendable, Hashable {
    /// Accepts connections, or is a standby that will never (hot_standby off).
    case ready
    /// It ended; the server's log says why. The wait status is nil unless the postmaster is a child of this agent.
    case exited(status: Int32?)
    /// Alive at the deadline, but still recovering.
    case stillStarting
}

/// How a stop went.
package enum StopOutcome: Sendable, Hashable {
    case stopped
    case stillRunning
    /// The signal could not be sent.
    case failed(String)
}

/// What a start needs to know.
package struct PostmasterLaunch: Sendable {
    package var dataDirectory: FilePath
    var configurationFile: FilePath
    /// GUCs for the command line, in order: `--name=value`.
    package var options: [(name: String, value: String)] = []
    /// The agent's environment unless given.
    package var environment = EnvironmentVariables.current
    /// Makes process 1 the postmaster's parent, as with Patroni and pg_ctl: sidecar containers find the postmaster that way.
    /// The exit status is then unknown.
    var isOrphan = false

    var arguments: [String] {
        ["-D", dataDirectory.string, "--config-file=\(configurationFile)"] + options.map { "--\($0.name)=\($0.value)" }
    }

    /// What PostgreSQL must not see (HA-313): the agent's settings, systemd's socket, through which it would answer in the
    /// agent's name (CFG-514 to CFG-517), and a pid to ignore that the agent itself was started with.
    var cleanEnvironment: [String: String] {
        var clean = environment.filter { name, _ in
            !name.hasPrefix("PATRONI_") && !name.hasPrefix("KUBERNETES_") && name != "NOTIFY_SOCKET"
                && name != "PG_GRANDPARENT_PID"
        }
        if let arenas = clean.removeValue(forKey: "PG_MALLOC_ARENA_MAX") { clean["MALLOC_ARENA_MAX"] = arenas }
        return clean
    }
}

/// One running postmaster of one data directory.
package struct Postmaster: Sendable {
    package let dataDirectory: FilePath
    package let process: ProcessHandle
    let time: any TimeSource

    package var pid: Int32 { process.pid }
    package var hasExited: Bool { process.hasExited }

    /// Starts a postmaster in a session of its own; it uses the agent's standard output and error until its log collector
    /// takes over (HA-312). Returns as soon as the process exists. `asPrimary`: fails when the lease of a primary is over.
    package static func start(
        _ launch: PostmasterLaunch, asPrimary: Bool = false, programs: PostgresPrograms,
        time: any TimeSource = SystemTime()
    ) async throws(PostmasterError) -> Postmaster {
        let words = programs.prefix + [programs.path(.postgres)] + launch.arguments
        let permission = Permission.current
        let process = try await offPool { () throws(PostmasterError) -> ProcessHandle in
            guard let executable = Machine.findProgram(words[0]) else {
                throw PostmasterError("there is no program \(words[0]); is postgresql.bin_dir right?")
            }
            let (directory, name) = (launch.dataDirectory, programs.serverName)
            switch PostmasterFile.read(directory)?.owner(in: directory, programName: name) {
            case .postmaster(let pid): throw PostmasterError("PostgreSQL is running already (pid \(pid))")
            case .unclear(let why): throw PostmasterError("PostgreSQL was not started: \(why)")
            case .nobody, .stranger, nil: break
            }
            let environment = launch.cleanEnvironment.merging(ignoringStalePid(in: directory, programName: name)) { $1 }
            if let refusal = permission.refusal(at: time.now, asPrimary: asPrimary) {
                throw PostmasterError("PostgreSQL was not started: \(refusal)")
            }
            do throws(SpawnError) {
                let arguments = Array(words.dropFirst())
                return launch.isOrphan
                    ? try DetachedProcess.startOrphan(executable, arguments, environment: environment)
                    : try DetachedProcess.start(executable, arguments, environment: environment)
            } catch { throw PostmasterError(error.description) }
        }
        return Postmaster(dataDirectory: launch.dataDirectory, process: process, time: time)
    }

    /// The environment in which PostgreSQL starts though the pid in a left over postmaster.pid still exists: as another
    /// program's by now, or as a zombie that has not been reaped yet. Removing the file would race with other starters;
    /// PostgreSQL ignores the pid that this variable names. So it never names a process that works in the data directory,
    /// or may: PostgreSQL's own lock decides about those. Blocking.
    static func ignoringStalePid(in dataDirectory: FilePath, programName: String) -> [String: String] {
        guard let file = PostmasterFile.read(dataDirectory), let entry = ProcessTable.entry(abs(file.pid)) else {
            return [:]
        }
        switch file.owner(in: dataDirectory, programName: programName) {
        case .nobody, .stranger(isElsewhere: true): return ["PG_GRANDPARENT_PID": String(entry.pid)]
        case .postmaster, .stranger(isElsewhere: false), .unclear: return [:]
        }
    }

    /// Returns when the postmaster has exited, or early when the task is cancelled.
    package func waitForExit() async { await process.waitForExit() }

    /// Waits until the server accepts connections, has ended, or the deadline has come (HA-314); for a primary no longer
    /// than its lease allows.
    func waitUntilReady(by deadline: Moment, asPrimary: Bool = false) async -> StartOutcome {
        while true {
            if hasExited { return .exited(status: process.exitStatus) }
            switch await status(by: deadline) {
            case .ready, .standby: return .ready
            case .starting, .stopping, nil: break
            }
            let isUnwanted = Permission.current.refusal(at: time.now, asPrimary: asPrimary) != nil
            if time.now >= deadline || Task.isCancelled || isUnwanted { return .stillStarting }
            // Ends early when the process does.
            _ = await process.waitForExit(by: min(deadline, time.now + .milliseconds(15)), time: time)
        }
    }

    /// True once the server accepts connections, as it says itself in postmaster.pid; costs no connection.
    package func isReady(by deadline: Moment) async -> Bool {
        let status = await status(by: deadline)
        return status == .ready || status == .standby
    }

    func status(by deadline: Moment) async -> PostmasterFile.Status? { await file(by: deadline)?.status }

    /// What postmaster.pid says, if it is this postmaster's.
    func file(by deadline: Moment) async -> PostmasterFile? {
        let file = await offPool(by: deadline) { PostmasterFile.read(dataDirectory) } ?? nil
        return file?.pid == pid ? file : nil
    }
}
