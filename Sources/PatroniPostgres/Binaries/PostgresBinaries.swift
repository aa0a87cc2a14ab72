// Runs PostgreSQL binaries and operator scripts with limits on time and output. If a program is killed, its descendants
// are killed too.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The PostgreSQL binaries with their default names, which `bin_name` can override.
package enum PostgresProgram: String, Sendable, Hashable, CaseIterable {
    case postgres
    case initdb
    case pgCtl = "pg_ctl"
    case controlData = "pg_controldata"
    case baseBackup = "pg_basebackup"
    case isReady = "pg_isready"
    case rewind = "pg_rewind"
    case walDump = "pg_waldump"
}

/// Locates and runs PostgreSQL binaries and other executables.
package struct PostgresBinaries: Sendable, Hashable {
    /// The directory of the binaries, or an empty string to search PATH.
    package var binDirectory: FilePath
    /// Custom binary names from `bin_name`, such as `pg_ctl15` for `pg_ctl`.
    package var programNames: [String: String]
    /// Arguments that precede every command, such as `setpriv …`. Tests use them to switch to another user, because
    /// tests run as root and PostgreSQL refuses to run as root.
    package var commandPrefix: [String] = []
    /// How a program's output is handled if the caller of `run` passes no `output`.
    var defaultOutput: ProgramOutput = .captured

    package init(binDirectory: FilePath, programNames: [String: String] = [:]) {
        self.binDirectory = binDirectory
        self.programNames = programNames
    }

    /// Returns the path of the binary, or only its name if PATH is searched.
    package func path(_ program: PostgresProgram) -> String {
        let name = programNames[program.rawValue] ?? program.rawValue
        return binDirectory.appending(name).string
    }

    /// The file name of the server binary, as it appears in the process table.
    package var serverBinaryName: String { FilePath(path(.postgres)).fileName }

    /// Runs a PostgreSQL binary. Set `english` to use the `C` locale if the output is parsed (HA-322).
    package func run(
        _ program: PostgresProgram, _ arguments: [String], environment: [String: String] = [:], english: Bool = false,
        input: String? = nil, output: ProgramOutput? = nil, by deadline: Moment
    ) async throws(ProgramError) -> ProgramResult {
        var environment = environment
        if english {
            environment["LANG"] = "C"
            environment["LC_ALL"] = "C"
        }
        return try await run(
            path(program), arguments, environment: environment, input: input, output: output, by: deadline)
    }

    /// Runs any executable as a ``ProgramRun``. The command is preceded by `commandPrefix`, and the default output mode
    /// applies if `output` is nil.
    package func run(
        _ executable: String, _ arguments: [String], environment: [String: String] = [:], input: String? = nil,
        output: ProgramOutput? = nil, by deadline: Moment,
        isUnsafeToInterrupt: (@Sendable (Int32) async -> Bool)? = nil
    ) async throws(ProgramError) -> ProgramResult {
        let words = commandPrefix + [executable] + arguments
        var run = ProgramRun(words, environment: environment, input: input, output: output ?? defaultOutput)
        run.isUnsafeToInterrupt = isUnsafeToInterrupt
        return try await run.result(by: deadline)
    }
}
