// A program that works on the data directory though the agent that started it is gone.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Programs have sessions of their own, so they outlive an agent that was killed. Starting PostgreSQL on files that one of
/// them is still writing would damage them; and ending a copy would leave half of one, which only an operator may throw
/// away. So the agent waits for the program's end.
struct StrayProgram: Sendable, Hashable, CustomStringConvertible {
    var name: String
    var pid: Int32

    var description: String {
        "\(name) (pid \(pid)) of an agent that is gone still works on the data directory; waiting for its end"
    }

    /// Nil when there is none. For an agent that has not started such a program itself yet.
    static func find(
        workingOn dataDirectory: FilePath, _ programs: PostgresPrograms, by deadline: Moment
    ) async -> StrayProgram? {
        let names = Set([.baseBackup, .rewind, .initdb].map { FilePath(programs.path($0)).fileName })
        return await offPool(by: deadline) { () -> StrayProgram? in
            for process in ProcessTable.all() where process.pid != Machine.processID {
                let words = ProcessTable.commandLine(of: process.pid)
                guard let name = words.first.map({ FilePath($0).fileName }), names.contains(name) else { continue }
                guard words.contains(where: { $0 == dataDirectory.string || $0.hasSuffix("=\(dataDirectory)") }) else {
                    continue
                }
                if !isOrphanedHelper(process) { return StrayProgram(name: name, pid: process.pid) }
                kill(process.pid, SIGKILL)
            }
            return nil
        } ?? nil
    }

    /// pg_basebackup receives WAL in a second process. Without the first, which leads their session, that one would go on
    /// for ever to no purpose.
    private static func isOrphanedHelper(_ process: ProcessEntry) -> Bool {
        process.session != process.pid && ProcessTable.entry(process.session)?.isAlive != true
    }
}
