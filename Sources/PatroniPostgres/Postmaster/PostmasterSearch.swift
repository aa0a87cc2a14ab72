// Which process is the postmaster of a data directory? Its working directory and its start time tell, never its name alone.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// What a look for the postmaster of a data directory has found.
package enum PostmasterSearch: Sendable {
    case found(Postmaster)
    /// Nothing accepts connections there.
    case stopped
    /// There may be a server, so it must not be taken for stopped. The text says what keeps it from being known.
    case unclear(String)
}

extension Postmaster {
    /// Looks for the postmaster that runs on the data directory, also one that this agent has not started (HA-017, HA-323).
    package static func find(
        dataDirectory: FilePath, programs: PostgresPrograms, by deadline: Moment, time: any TimeSource = SystemTime()
    ) async -> PostmasterSearch {
        let silence = "\(dataDirectory) did not answer in time, so whether PostgreSQL runs is not known"
        // A quick answer could otherwise win against a deadline that is over.
        guard time.now < deadline else { return .unclear(silence) }
        let name = programs.serverName
        // The other half of the time is for the process table, which a dead disk doesn't hold up.
        let patience = time.now + (deadline - time.now) / 2
        var owner = await offPool(by: patience, time: time) { () -> PidOwner in
            do throws(FileError) {
                return try PostmasterFile.find(dataDirectory)?.owner(in: dataDirectory, programName: name) ?? .nobody
            } catch { return .search(dataDirectory) }
        }
        if owner == nil { owner = await offPool(by: deadline, time: time) { PidOwner.search(dataDirectory) } }
        switch owner {
        case .postmaster(let pid):
            let process = await offPool { ProcessHandle(pid: pid) }
            return process.map { .found(Postmaster(dataDirectory: dataDirectory, process: $0, time: time)) } ?? .stopped
        case .nobody, .stranger: return .stopped
        case .unclear(let why): return .unclear(why)
        case nil: return .unclear(silence)
        }
    }
}

/// Which process has the pid now that a postmaster has left in its file.
package enum PidOwner: Sendable, Hashable {
    case postmaster(Int32)
    /// None, or a dead one that has not been reaped yet.
    case nobody
    /// Another program has the pid by now. `isElsewhere`: it works in another place, so it is no server of this directory.
    case stranger(isElsewhere: Bool)
    case unclear(String)

    /// Looks for a postmaster without reading its file. Blocking, but never on the data directory's disk.
    static func search(_ dataDirectory: FilePath) -> PidOwner {
        var hidden: Int32?
        let parents = Set(ProcessTable.all().filter { isServerChild($0.pid) }.map(\.parent))
        // This agent may have adopted a dead server's orphans, as the first process does.
        for pid in parents.sorted() where pid > 1 && pid != Machine.processID {
            let words = ProcessTable.commandLine(of: pid)
            let place = ProcessTable.workingDirectory(of: pid)
            if place == dataDirectory || directoryArgument(words) == dataDirectory.string { return .postmaster(pid) }
            // The data are this user's, and so is their postmaster.
            if place == nil, directoryArgument(words) == nil, Glibc.kill(pid, 0) == 0 { hidden = pid }
        }
        return hidden.map { .unclear("a PostgreSQL server (pid \($0)) hides in which directory it works") } ?? .nobody
    }

    /// A postmaster gives this title to every process that it starts, whatever the program's file is called.
    static func isServerChild(_ pid: Int32) -> Bool {
        ProcessTable.commandLine(of: pid).first?.hasPrefix("postgres: ") == true
    }

    static func isCalledLikeServer(_ pid: Int32, _ programName: String) -> Bool {
        guard let name = ProcessTable.executable(of: pid)?.fileName else { return false }
        return name == programName || name.hasPrefix("postgres") || name.hasPrefix("postmaster")
    }

    /// What `-D` says on a postmaster's command line.
    fileprivate static func directoryArgument(_ words: [String]) -> String? {
        for (index, word) in words.enumerated().dropFirst() where word.hasPrefix("-D") {
            return word == "-D" ? words.dropFirst(index + 1).first : String(word.dropFirst(2))
        }
        return nil
    }
}

extension PostmasterFile {
    /// Blocking.
    package func owner(in dataDirectory: FilePath, programName: String) -> PidOwner {
        let number = abs(pid)
        if number == Machine.processID || number == Machine.parentProcessID { return .stranger(isElsewhere: true) }
        guard let entry = ProcessTable.entry(number) else {
            // A mount option of /proc hides processes. Those of this user can be asked for all the same.
            return kill(number, 0) == 0 ? .unclear("/proc hides process \(number), which may be PostgreSQL") : .nobody
        }
        guard entry.isAlive else { return .nobody }
        // A single-user server can't be told from a stranger, and accepts no connections.
        if pid < 0 { return .stranger(isElsewhere: false) }
        guard let place = ProcessTable.workingDirectory(of: pid) else { return ownerInHiding(entry, dataDirectory) }
        guard place == dataDirectory || FileReading.areSame(FilePath("/proc/\(pid)/cwd"), dataDirectory) else {
            return .stranger(isElsewhere: true)
        }
        // A process that began before the file was written is the postmaster that wrote it. The clock may have been set
        // since; then the process's name tells, or its children.
        let isPostmaster =
            lead(of: entry).map { $0 <= Self.tolerance } == true || PidOwner.isCalledLikeServer(pid, programName)
            || hasServerChildren
        return isPostmaster ? .postmaster(pid) : .stranger(isElsewhere: false)
    }

    /// A program with capabilities of its own hides its file and where it works, even from its own user. So do the processes
    /// of other users.
    private func ownerInHiding(_ entry: ProcessEntry, _ dataDirectory: FilePath) -> PidOwner {
        if let lead = lead(of: entry), abs(lead) <= Self.tolerance { return .postmaster(pid) }
        guard hasServerChildren else { return .stranger(isElsewhere: false) }
        switch PidOwner.directoryArgument(ProcessTable.commandLine(of: pid)) {
        case dataDirectory.string: return .postmaster(pid)
        case nil: return .unclear("a PostgreSQL server (pid \(pid)) hides in which directory it works")
        case .some: return .stranger(isElsewhere: false)
        }
    }

    private var hasServerChildren: Bool {
        ProcessTable.children(of: pid).contains { PidOwner.isServerChild($0.pid) }
    }

    /// Seconds by which the process began after the server had; with more than a few it is another process.
    private func lead(of entry: ProcessEntry) -> Int64? {
        guard let startTime, let started = ProcessTable.startTime(of: entry) else { return nil }
        return started.secondsSince1970 - startTime
    }

    private static let tolerance: Int64 = 3
}
