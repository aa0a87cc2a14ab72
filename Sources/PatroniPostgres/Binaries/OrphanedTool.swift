// Finds a tool that is still writing to the data directory after the agent that started it has died.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A tool (pg_basebackup, pg_rewind or initdb) that is still running after its agent was killed. It survives because it
/// has its own session.
///
/// The restarted agent waits for the tool to exit. Starting PostgreSQL on files that are being written would corrupt
/// them, and terminating a base backup would leave partial data that only an operator is allowed to discard.
struct OrphanedTool: Sendable, Hashable, CustomStringConvertible {
    var name: String
    var pid: Int32

    var description: String {
        """
        waiting for \(name) (PID \(pid)) to exit: it was started by a previous agent and is still using the data \
        directory
        """
    }

    /// The arguments with which `/bin/sh` runs a tool that reports its progress. Without its agent, such a tool would be killed
    /// by SIGPIPE at the next report.
    static func shellArguments(running executable: String, _ arguments: [String]) -> [String] {
        ["-c", #"trap '' PIPE; exec "$0" "$@""#, executable] + arguments
    }

    /// Returns a pg_basebackup, pg_rewind or initdb process that is working on the data directory, or nil if there is
    /// none. Call this only before the current agent process has started any of these tools.
    static func find(
        workingOn dataDirectory: FilePath, _ binaries: PostgresBinaries, by deadline: Moment
    ) async -> OrphanedTool? {
        let names = Set([.baseBackup, .rewind, .initdb].map { FilePath(binaries.path($0)).fileName })
        return await offPool(by: deadline) { () -> OrphanedTool? in
            for process in ProcessTable.all() where process.pid != SystemInfo.processID {
                let words = ProcessTable.commandLine(of: process.pid)
                guard let program = words.first, let name = names.first(where: { "/\(program)".hasSuffix("/\($0)") })
                else { continue }
                guard ProcessTable.commandLine(words, containsAnyOf: [dataDirectory.string]),
                    ProcessTable.sharesFiles(at: dataDirectory, with: process.pid)
                else { continue }
                if !isOrphanedWALStreamer(process) { return OrphanedTool(name: name, pid: process.pid) }
                kill(process.pid, SIGKILL)
            }
            return nil
        } ?? nil
    }

    /// Returns whether the process is a WAL streamer whose parent pg_basebackup, the session leader, has exited. Such a
    /// streamer would run indefinitely.
    private static func isOrphanedWALStreamer(_ process: ProcessEntry) -> Bool {
        process.sessionID != process.pid && ProcessTable.entry(process.sessionID)?.isAlive != true
    }
}
