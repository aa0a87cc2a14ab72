// Starts and monitors the postmaster, which keeps running if the agent dies (HA-016).

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A failure to start or control the postmaster.
package struct PostmasterError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

/// The result of waiting for the server to start.
enum StartOutcome: Sendable, Hashable {
    /// The server accepts connections, or is running as a replica with `hot_standby` off.
    case ready
    /// The postmaster exited, and the server log contains the reason. The wait status is nil unless the postmaster is a
    /// child of this agent.
    case exited(status: Int32?)
    /// The server was still starting or recovering at the deadline.
    case stillStarting
}

/// The result of stopping the server.
package enum StopOutcome: Sendable, Hashable {
    case stopped
    case stillRunning
    /// The signal could not be sent.
    case failed(String)
}

/// The arguments and environment for starting a postmaster.
package struct PostmasterLaunch: Sendable {
    package var dataDirectory: FilePath
    var configurationFile: FilePath
    /// The parameters to pass on the command line as `--name=value`, in order.
    package var options: [(name: String, value: String)] = []
    /// The environment variables, which default to the agent's.
    package var environment = EnvironmentVariables.current
    /// Whether the postmaster is reparented to PID 1, as with Patroni and pg_ctl. Sidecar containers rely on that to
    /// find the postmaster. The agent cannot obtain the exit status of a reparented postmaster.
    var reparentsToInit = false

    var arguments: [String] {
        ["-D", dataDirectory.string, "--config-file=\(configurationFile)"] + options.map { "--\($0.name)=\($0.value)" }
    }

    /// The postmaster's environment, without the variables that PostgreSQL must not inherit (HA-313, CFG-514 to
    /// CFG-517): `PATRONI_*`, `KUBERNETES_*`, `PG_GRANDPARENT_PID` and `NOTIFY_SOCKET`. With `NOTIFY_SOCKET`,
    /// PostgreSQL would send systemd notifications on the agent's behalf.
    var environmentWithoutAgentVariables: [String: String] {
        var clean = environment.filter { name, _ in
            !name.hasPrefix("PATRONI_") && !name.hasPrefix("KUBERNETES_") && name != "NOTIFY_SOCKET"
                && name != "PG_GRANDPARENT_PID"
        }
        if let arenas = clean.removeValue(forKey: "PG_MALLOC_ARENA_MAX") { clean["MALLOC_ARENA_MAX"] = arenas }
        return clean
    }
}

/// The running postmaster of a data directory.
package struct Postmaster: Sendable {
    package let dataDirectory: FilePath
    package let process: ProcessHandle
    let time: any TimeSource

    package var pid: Int32 { process.pid }
    package var hasExited: Bool { process.hasExited }

    /// Starts a postmaster in its own session and returns as soon as the process exists. The postmaster uses the
    /// agent's standard output and error until its logging collector starts (HA-312). If `asPrimary` is true and the
    /// leader's lease has expired, this method throws instead.
    package static func start(
        _ launch: PostmasterLaunch, asPrimary: Bool = false, binaries: PostgresBinaries,
        time: any TimeSource = SystemClock()
    ) async throws(PostmasterError) -> Postmaster {
        let words = binaries.commandPrefix + [binaries.path(.postgres)] + launch.arguments
        let permission = JobToken.current
        let process = try await offPool { () throws(PostmasterError) -> ProcessHandle in
            guard let executable = SystemInfo.findExecutable(words[0]) else {
                throw PostmasterError(
                    "could not find executable \"\(words[0])\". HINT: Check the setting \"postgresql.bin_dir\".")
            }
            let (directory, name) = (launch.dataDirectory, binaries.serverBinaryName)
            switch PostmasterFile.read(directory)?.pidStatus(in: directory, programName: name) {
            case .postmaster(let pid): throw PostmasterError("PostgreSQL is already running (PID \(pid))")
            case .inconclusive(let reason): throw PostmasterError("not starting PostgreSQL: \(reason)")
            case .noProcess, .reusedByUnrelatedProcess, nil: break
            }
            let environment = launch.environmentWithoutAgentVariables.merging(
                environmentToIgnoreStalePID(in: directory, programName: name)
            ) {
                $1
            }
            if let refusal = permission.reasonToAbort(at: time.now, asPrimary: asPrimary) {
                throw PostmasterError("not starting PostgreSQL: \(refusal)")
            }
            do throws(SpawnError) {
                let arguments = Array(words.dropFirst())
                return launch.reparentsToInit
                    ? try DetachedProcess.startOrphan(executable, arguments, environment: environment)
                    : try DetachedProcess.start(executable, arguments, environment: environment)
            } catch { throw PostmasterError(error.description) }
        }
        return Postmaster(dataDirectory: launch.dataDirectory, process: process, time: time)
    }

    /// Returns the environment variables that let PostgreSQL start if the PID in a stale postmaster.pid now belongs to
    /// an unrelated process or a zombie. This call blocks.
    ///
    /// Removing the file would race with concurrent starts, so `PG_GRANDPARENT_PID` makes PostgreSQL ignore the PID
    /// instead. The variable is never set to a process that is or might be running in the data directory, so
    /// PostgreSQL's lock file still prevents a second server there.
    static func environmentToIgnoreStalePID(in dataDirectory: FilePath, programName: String) -> [String: String] {
        guard let file = PostmasterFile.read(dataDirectory), let entry = ProcessTable.entry(abs(file.pid)) else {
            return [:]
        }
        switch file.pidStatus(in: dataDirectory, programName: programName) {
        case .noProcess, .reusedByUnrelatedProcess(isElsewhere: true): return ["PG_GRANDPARENT_PID": String(entry.pid)]
        case .postmaster, .reusedByUnrelatedProcess(isElsewhere: false), .inconclusive: return [:]
        }
    }

    /// Returns when the postmaster has exited, or early when the task is cancelled.
    package func waitForExit() async { await process.waitForExit() }

    /// Waits until the server accepts connections or exits, or until the deadline (HA-314). For a primary, the wait
    /// also ends when the lease expires.
    func waitUntilReady(by deadline: Moment, asPrimary: Bool = false) async -> StartOutcome {
        while true {
            if hasExited { return .exited(status: process.waitStatus) }
            switch await status(by: deadline) {
            case .ready, .recoveringWithoutHotStandby: return .ready
            case .starting, .stopping, nil: break
            }
            let isRevoked = JobToken.current.reasonToAbort(at: time.now, asPrimary: asPrimary) != nil
            if time.now >= deadline || Task.isCancelled || isRevoked { return .stillStarting }
            // The wait ends early if the process exits.
            _ = await process.waitForExit(by: min(deadline, time.now + .milliseconds(15)), time: time)
        }
    }

    /// Returns whether postmaster.pid reports that startup is complete. No connection is opened.
    package func isReady(by deadline: Moment) async -> Bool {
        let status = await status(by: deadline)
        return status == .ready || status == .recoveringWithoutHotStandby
    }

    func status(by deadline: Moment) async -> PostmasterFile.Status? { await pidFile(by: deadline)?.status }

    /// Returns the contents of postmaster.pid if the file belongs to this postmaster.
    func pidFile(by deadline: Moment) async -> PostmasterFile? {
        let file = await offPool(by: deadline) { PostmasterFile.read(dataDirectory) } ?? nil
        return file?.pid == pid ? file : nil
    }
}
