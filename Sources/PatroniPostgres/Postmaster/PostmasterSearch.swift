// Identifies the postmaster of a data directory by its working directory and start time, never by its name alone.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The result of searching for the postmaster of a data directory.
package enum PostmasterSearch: Sendable {
    case found(Postmaster)
    /// No server in the directory accepts connections.
    case stopped
    /// A server might be running, so it must not be treated as stopped. The associated value explains why the search
    /// was inconclusive.
    case inconclusive(String)
}

extension Postmaster {
    /// Searches for the postmaster of the data directory, even if this agent did not start it (HA-017, HA-323).
    package static func find(
        dataDirectory: FilePath, binaries: PostgresBinaries, by deadline: Moment, time: any TimeSource = SystemClock()
    ) async -> PostmasterSearch {
        let timeoutMessage =
            "could not determine whether PostgreSQL is running: timed out reading data directory \"\(dataDirectory)\""
        // Give up if the deadline has already passed. Otherwise the outcome would depend on a race between a fast
        // search and the timeout.
        guard time.now < deadline else { return .inconclusive(timeoutMessage) }
        let name = binaries.serverBinaryName
        // Half of the time is reserved for searching the process table, which works even if the disk has failed.
        let fileDeadline = time.now + (deadline - time.now) / 2
        var owner = await offPool(by: fileDeadline, time: time) { () -> PIDStatus in
            do throws(FileError) {
                return try PostmasterFile.readIfPresent(dataDirectory)?.pidStatus(
                    in: dataDirectory, programName: name)
                    ?? .noProcess
            } catch { return .searchProcessTable(dataDirectory) }
        }
        if owner == nil {
            owner = await offPool(by: deadline, time: time) { PIDStatus.searchProcessTable(dataDirectory) }
        }
        switch owner {
        case .postmaster(let pid):
            let process = await offPool { ProcessHandle(pid: pid) }
            return process.map { .found(Postmaster(dataDirectory: dataDirectory, process: $0, time: time)) } ?? .stopped
        case .noProcess, .reusedByUnrelatedProcess: return .stopped
        case .inconclusive(let reason): return .inconclusive(reason)
        case nil: return .inconclusive(timeoutMessage)
        }
    }
}

/// What the PID recorded in postmaster.pid refers to now: the postmaster, an unrelated process or no process.
package enum PIDStatus: Sendable, Hashable {
    case postmaster(Int32)
    /// No process has the PID, or only a zombie does.
    case noProcess
    /// An unrelated process has reused the PID. `isElsewhere` is true if its working directory is not the data
    /// directory, which proves that it is not this server.
    case reusedByUnrelatedProcess(isElsewhere: Bool)
    case inconclusive(String)

    /// Searches the process table for a postmaster without reading postmaster.pid. This call blocks, but on the data
    /// volume only if that postmaster is in another mount namespace.
    static func searchProcessTable(_ dataDirectory: FilePath) -> PIDStatus {
        var hidden: Int32?
        let parents = Set(ProcessTable.all().filter { hasPostmasterChildTitle($0.pid) }.map(\.parentPID))
        // PID 1 and this agent are skipped, because they might have adopted the orphans of a dead server.
        for pid in parents.sorted() where pid > 1 && pid != SystemInfo.processID {
            let words = ProcessTable.commandLine(of: pid)
            let workingDirectory = ProcessTable.workingDirectory(of: pid)
            if workingDirectory == dataDirectory || dataDirectoryArgument(words) == dataDirectory.string {
                if ProcessTable.sharesFiles(at: dataDirectory, with: pid) { return .postmaster(pid) }
                continue
            }
            // A postmaster that has exited since the scan has no command line, but can be signalled until it is reaped.
            if words.isEmpty { continue }
            // If /proc does not reveal the working directory, consider the process only if the agent is allowed to
            // signal it. This server's postmaster runs as the owner of the data directory, so the agent can always
            // signal it.
            if workingDirectory == nil, dataDirectoryArgument(words) == nil, Glibc.kill(pid, 0) == 0 { hidden = pid }
        }
        return hidden.map {
            .inconclusive("could not determine the data directory of a running PostgreSQL server (PID \($0))")
        }
            ?? .noProcess
    }

    /// Returns whether the process title starts with `postgres: `. Every child of a postmaster has this prefix, even if
    /// the binary was renamed.
    static func hasPostmasterChildTitle(_ pid: Int32) -> Bool {
        ProcessTable.commandLine(of: pid).first?.hasPrefix("postgres: ") == true
    }

    static func hasServerExecutable(_ pid: Int32, _ programName: String) -> Bool {
        guard let name = ProcessTable.executable(of: pid)?.fileName else { return false }
        return name == programName || name.hasPrefix("postgres") || name.hasPrefix("postmaster")
    }

    /// Returns the value of `-D` in a postmaster's command line.
    fileprivate static func dataDirectoryArgument(_ words: [String]) -> String? {
        for (index, word) in words.enumerated().dropFirst() where word.hasPrefix("-D") {
            return word == "-D" ? words.dropFirst(index + 1).first : String(word.dropFirst(2))
        }
        return nil
    }
}

extension PostmasterFile {
    /// Determines whether the PID in this postmaster.pid still belongs to the postmaster. This call blocks.
    package func pidStatus(in dataDirectory: FilePath, programName: String) -> PIDStatus {
        let number = abs(pid)
        if number == SystemInfo.processID || number == SystemInfo.parentProcessID {
            return .reusedByUnrelatedProcess(isElsewhere: true)
        }
        guard let entry = ProcessTable.entry(number) else {
            // The `hidepid` mount option of /proc can hide processes. Signal 0 still detects those of this user.
            return kill(number, 0) == 0
                ? .inconclusive("process \(number) might be PostgreSQL, but is not visible in /proc") : .noProcess
        }
        guard entry.isAlive else { return .noProcess }
        // A single-user backend cannot be distinguished from an unrelated process, and accepts no connections.
        if pid < 0 { return .reusedByUnrelatedProcess(isElsewhere: false) }
        guard let workingDirectory = ProcessTable.workingDirectory(of: pid) else {
            return statusOfHiddenProcess(entry, dataDirectory)
        }
        guard
            workingDirectory == dataDirectory && ProcessTable.sharesFiles(at: dataDirectory, with: pid)
                || FileReading.areSameFile(FilePath("/proc/\(pid)/cwd"), dataDirectory)
        else {
            return .reusedByUnrelatedProcess(isElsewhere: true)
        }
        // The process is the postmaster if it started no later than the start time in postmaster.pid. Because the
        // system clock might have changed, a PostgreSQL executable or PostgreSQL child processes also count as proof.
        let isPostmaster =
            secondsFromRecordedToActualStart(of: entry).map { $0 <= Self.startTimeToleranceSeconds } == true
            || PIDStatus.hasServerExecutable(pid, programName)
            || hasServerChildren
        return isPostmaster ? .postmaster(pid) : .reusedByUnrelatedProcess(isElsewhere: false)
    }

    /// Determines whether a process is the postmaster when /proc does not reveal its executable and working directory.
    /// /proc hides both for other users' processes and for binaries with file capabilities.
    private func statusOfHiddenProcess(_ entry: ProcessEntry, _ dataDirectory: FilePath) -> PIDStatus {
        if let lead = secondsFromRecordedToActualStart(of: entry), abs(lead) <= Self.startTimeToleranceSeconds {
            return .postmaster(pid)
        }
        guard hasServerChildren else { return .reusedByUnrelatedProcess(isElsewhere: false) }
        switch PIDStatus.dataDirectoryArgument(ProcessTable.commandLine(of: pid)) {
        case dataDirectory.string: return .postmaster(pid)
        case nil:
            return .inconclusive("could not determine the data directory of a running PostgreSQL server (PID \(pid))")
        case .some: return .reusedByUnrelatedProcess(isElsewhere: false)
        }
    }

    private var hasServerChildren: Bool {
        ProcessTable.children(of: pid).contains { PIDStatus.hasPostmasterChildTitle($0.pid) }
    }

    /// Returns the number of seconds between the start time in postmaster.pid and the actual start of the process. If
    /// the process started more than a few seconds later, it is not the postmaster that wrote the file.
    private func secondsFromRecordedToActualStart(of entry: ProcessEntry) -> Int64? {
        guard let startTime, let started = ProcessTable.startTime(of: entry) else { return nil }
        return started.secondsSince1970 - startTime
    }

    private static let startTimeToleranceSeconds: Int64 = 3
}
