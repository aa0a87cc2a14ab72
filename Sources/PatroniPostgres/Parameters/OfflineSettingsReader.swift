// Reads configured settings with the `postgres` binary, whether or not the server is running.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The method by which WAL segments are archived.
enum ArchiveMethod: Sendable, Hashable {
    case off
    case command(String)
    /// Either the server uses `archive_library`, which works only while the server is running, or no archive is configured yet.
    case libraryOrUnconfigured
    /// The `postgres` binary did not report the settings.
    case unknown
}

package struct OfflineSettingsReader: Sendable {
    let files: ServerFiles
    let binaries: PostgresBinaries
    /// The options of the next start, which take precedence over every file.
    var commandLineOptions: [(name: String, value: String)] = []

    /// Returns the value that a setting would have after a restart, or nil if it cannot be determined (CFG-278).
    /// If `file` is given, it is read instead of postgresql.conf.
    func value(_ name: String, in file: FilePath? = nil, by deadline: Moment) async -> String? {
        let result = try? await binaries.run(
            .postgres,
            ["-D", files.dataDirectory.string, "-C", name, "--config-file=\(file ?? files.mainConfigurationFile)"]
                + commandLineOptions.map { "--\($0.name)=\($0.value)" },
            by: deadline)
        guard let result, result.isSuccess else { return nil }
        return result.output.hasSuffix("\n") ? String(result.output.dropLast()) : result.output
    }

    /// Returns how WAL is archived. This runs the `postgres` binary, which can be slow on a busy host.
    func archiveMethod(by deadline: Moment) async -> ArchiveMethod {
        guard let mode = await value("archive_mode", by: deadline) else { return .unknown }
        if mode == "off" { return .off }
        guard let command = await value("archive_command", by: deadline) else { return .unknown }
        // The library takes precedence. Before PostgreSQL 15, the setting does not exist.
        let library = command.isEmpty ? nil : await value("archive_library", by: deadline)
        return command.isEmpty || library?.isEmpty == false ? .libraryOrUnconfigured : .command(command)
    }

    /// Returns the archive command if archiving is on.
    func archiveCommand(by deadline: Moment) async -> String? {
        if case .command(let command) = await archiveMethod(by: deadline) { command } else { nil }
    }

    /// Returns the lower-case names of all settings that the installed PostgreSQL supports, or an empty set on failure.
    /// ``ServerConfiguration`` needs the names because its built-in validation rules might not cover a newer or custom
    /// build.
    package static func supportedSettings(_ binaries: PostgresBinaries, by deadline: Moment) async -> Set<String> {
        let result = try? await binaries.run(
            .postgres, ["--describe-config"], output: .captured(limit: 1 << 20), by: deadline)
        guard let result, result.isSuccess else { return [] }
        let names = result.output.split(separator: "\n").compactMap { $0.split(separator: "\t").first?.lowercased() }
        return Set(names)
    }
}
