// Locates the PostgreSQL binaries of a running server or of an installation.

import PatroniPlatform
import SystemPackage

package enum BinDirectoryLocator {
    /// Returns the binary directory of the server that runs in `dataDirectory`, or nil if none runs or it belongs to
    /// another user. This call blocks.
    package static func directory(ofServerIn dataDirectory: FilePath) -> FilePath? {
        guard let file = PostmasterFile.read(dataDirectory),
            case .postmaster(let pid) = file.pidStatus(
                in: dataDirectory, programName: PostgresProgram.postgres.rawValue)
        else { return nil }
        // If `/proc/PID/exe` cannot be read, take the executable's path from the command line.
        let program = ProcessTable.executable(of: pid) ?? ProcessTable.commandLine(of: pid).first.map { FilePath($0) }
        guard let program, program.isAbsolute else { return nil }
        return program.parent
    }

    /// Returns the directory of the newest installed binaries, an empty string if they are on PATH, or nil if there are
    /// none. Debian and RHEL packages install each version in its own directory outside PATH. This call blocks.
    package static func installedDirectory() -> FilePath? {
        if hasRequiredBinaries("") { return "" }
        let directories = [(FilePath("/usr/lib/postgresql"), ""), ("/usr", "pgsql-")].flatMap { parent, prefix in
            ((try? FileReading.entryNames(in: parent)) ?? []).compactMap { name -> (version: Int, path: FilePath)? in
                guard name.hasPrefix(prefix), let version = Int(name.dropFirst(prefix.count)) else { return nil }
                return (version, parent.appending("\(name)/bin"))
            }
        }
        return directories.filter { hasRequiredBinaries($0.path) }.max { $0.version < $1.version }?.path
    }

    /// Returns whether all required binaries are present. Often only client tools such as psql are on PATH.
    private static func hasRequiredBinaries(_ directory: FilePath) -> Bool {
        let needed = [PostgresProgram.postgres, .initdb, .pgCtl, .controlData, .baseBackup, .isReady]
        return needed.allSatisfy { SystemInfo.findExecutable(directory.appending($0.rawValue).string) != nil }
    }
}
