// Checks that the installed pgBackRest can archive the WAL of the new major version.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

enum PgBackRestCompatibility {
    /// The first release for each major version of PostgreSQL, according to pgBackRest's release notes.
    private static let firstReleases = [14: "2.34", 15: "2.39", 16: "2.46", 17: "2.53.1", 18: "2.55", 19: "2.59"]

    /// Returns nil unless `installed`, the output of `pgbackrest version`, is known to be too old.
    static func problem(installed: String, postgresVersion: Int) -> String? {
        func numbers(_ text: String) -> [Int] { text.split { !$0.isNumber }.compactMap { Int($0) } }
        guard let first = firstReleases[postgresVersion], !numbers(installed).isEmpty,
            numbers(installed).lexicographicallyPrecedes(numbers(first))
        else { return nil }
        return """
            \(installed.trimmed) does not support PostgreSQL \(postgresVersion), so WAL archiving and backups would fail. \
            HINT: Install pgBackRest \(first) or later on every node.
            """
    }
}

extension UpgradeContext {
    /// The problem is only a notice if the operator maintains the configuration, which can override pgBackRest's check.
    func checkPgBackRest(_ report: inout PrecheckReport, by deadline: Moment) async {
        guard facts.isArchiving, let command = facts.archiveCommand,
            command.hasPrefix("pgbackrest ") || command.contains(MemberBackupSettings.ownerCheckPrefix),
            let result = try? await ProgramRun(["pgbackrest", "version"], output: .captured(limit: 1024)).result(
                by: deadline),
            let problem = PgBackRestCompatibility.problem(installed: result.output, postgresVersion: newVersion)
        else { return }
        let managed = MemberBackupSettings(dataDirectory: configuration.server.settings.dataDirectory).configurationFile
        report.addFinding(command.contains(managed.string) ? .blocking : .notice, problem)
    }
}
