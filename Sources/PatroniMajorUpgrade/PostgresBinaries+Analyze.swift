// Collects planner statistics after a major upgrade.

import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport

extension PostgresBinaries {
    /// Runs vacuumdb on all databases. pg_upgrade migrates no statistics before PostgreSQL 18, and only some of them in
    /// later versions.
    func analyze(_ login: ConnectionString, by deadline: Moment) async throws(JobFailure) {
        let version = await majorVersion(by: deadline) ?? 0
        var (login, environment) = (login, PgUpgrade.environment(version: version))
        (environment["PGPASSWORD"], login["password"], login["options"]) = (login["password"], nil, nil)
        var arguments = ["--all", "--analyze-in-stages", "--maintenance-db=\(login.text(version: version * 10000))"]
        if version >= 18 { arguments.append("--missing-stats-only") }
        do throws(ProgramError) {
            let result = try await run(path(.vacuum), arguments, environment: environment, by: deadline)
            if !result.isSuccess { throw ProgramError.notStarted(executable: "vacuumdb", reason: result.errorSummary) }
        } catch { throw JobFailure(error.description) }
    }
}
