// Running PostgreSQL's programs and the operator's scripts: bounded in time and output, killed with all they started.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// PostgreSQL's own programs, by the names they have unless `bin_name` says otherwise.
package enum PostgresProgram: String, Sendable, Hashable, CaseIterable {
    case postgres
    case initdb
    case controlCommand = "pg_ctl"
    case controlData = "pg_controldata"
    case baseBackup = "pg_basebackup"
    case isReady = "pg_isready"
    case rewind = "pg_rewind"
    case walDump = "pg_waldump"
}

/// Finds and runs programs.
package struct PostgresPrograms: Sendable, Hashable {
    /// Empty: found through PATH.
    package var binDirectory: FilePath
    /// Custom names, `pg_ctl` → `pg_ctl15` (`bin_name`).
    package var programNames: [String: String]
    /// Words before every command, e.g. `setpriv …`. Tests run as root, PostgreSQL refuses to.
    package var prefix: [String] = []
    /// Applies to a run that does not specify its output.
    var defaultOutput: ProgramOutput = .captured

    package init(binDirectory: FilePath, programNames: [String: String] = [:]) {
        self.binDirectory = binDirectory
        self.programNames = programNames
    }

    /// The program's path, or its bare name when it is to be found through PATH.
    package func path(_ program: PostgresProgram) -> String {
        let name = programNames[program.rawValue] ?? program.rawValue
        return binDirectory.appending(name).string
    }

    /// What the server's program is called, as its processes show it.
    var serverName: String { FilePath(path(.postgres)).fileName }

    /// Runs one of PostgreSQL's programs. `english`: messages are parsed, so the locale is `C` (HA-322).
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

    /// Runs any program as a ``ProgramRun``, with `prefix` and the default output mode.
    package func run(
        _ executable: String, _ arguments: [String], environment: [String: String] = [:], input: String? = nil,
        output: ProgramOutput? = nil, by deadline: Moment
    ) async throws(ProgramError) -> ProgramResult {
        let words = prefix + [executable] + arguments
        let run = ProgramRun(words, environment: environment, input: input, output: output ?? defaultOutput)
        return try await run.result(by: deadline)
    }
}
