// Where PostgreSQL's programs are: those of a server that the agent has not started, and those that are installed.

import PatroniPlatform
import SystemPackage

package enum ServerPrograms {
    /// Nil when no server runs there, or its process belongs to another user. Blocking.
    package static func folder(ofServerIn dataDirectory: FilePath) -> FilePath? {
        guard let file = PostmasterFile.read(dataDirectory),
            case .postmaster(let pid) = file.owner(in: dataDirectory, programName: PostgresProgram.postgres.rawValue)
        else { return nil }
        // A server that hides its program's file shows by which path it was started.
        let program = ProcessTable.executable(of: pid) ?? ProcessTable.commandLine(of: pid).first.map { FilePath($0) }
        guard let program, program.isAbsolute else { return nil }
        return program.parent
    }

    /// The folder of the newest programs; empty when PATH leads to them, nil when there are none. Debian and the packages
    /// for RHEL keep every version in a folder of its own, outside of PATH. Blocking.
    package static func installedFolder() -> FilePath? {
        if hasAll("") { return "" }
        let folders = [(FilePath("/usr/lib/postgresql"), ""), ("/usr", "pgsql-")].flatMap { parent, prefix in
            ((try? FileReading.names(in: parent)) ?? []).compactMap { name -> (version: Int, path: FilePath)? in
                guard name.hasPrefix(prefix), let version = Int(name.dropFirst(prefix.count)) else { return nil }
                return (version, parent.appending("\(name)/bin"))
            }
        }
        return folders.filter { hasAll($0.path) }.max { $0.version < $1.version }?.path
    }

    /// A few of them in PATH are of no use: often only psql and its like are linked there.
    private static func hasAll(_ folder: FilePath) -> Bool {
        let needed = [PostgresProgram.postgres, .initdb, .controlCommand, .controlData, .baseBackup, .isReady]
        return needed.allSatisfy { Machine.findProgram(folder.appending($0.rawValue).string) != nil }
    }
}
