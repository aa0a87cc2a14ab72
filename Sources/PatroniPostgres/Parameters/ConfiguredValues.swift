// What PostgreSQL's own program says about settings, with the server running or not.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// How files of WAL get into the archive.
enum WalArchive: Sendable, Hashable {
    case off
    case command(String)
    /// By `archive_library`, which only a running server can use, or by nothing so far.
    case library
    /// PostgreSQL's program did not tell.
    case unknown
}

package struct ConfiguredValues: Sendable {
    let files: ServerFiles
    let programs: PostgresPrograms

    /// The value a setting would have after a restart; nil when it can't be found out (CFG-278).
    func value(_ name: String, by deadline: Moment) async -> String? {
        let result = try? await programs.run(
            .postgres, ["-D", files.data.string, "-C", name, "--config-file=\(files.configuration)"], by: deadline)
        guard let result, result.isSuccess else { return nil }
        return result.output.hasSuffix("\n") ? String(result.output.dropLast()) : result.output
    }

    /// How files of WAL get into the archive. A machine that is busy may take its time to tell.
    func archive(by deadline: Moment) async -> WalArchive {
        guard let mode = await value("archive_mode", by: deadline) else { return .unknown }
        if mode == "off" { return .off }
        guard let command = await value("archive_command", by: deadline) else { return .unknown }
        return command.isEmpty ? .library : .command(command)
    }

    /// The archive command, if archiving is on.
    func archiveCommand(by deadline: Moment) async -> String? {
        if case .command(let command) = await archive(by: deadline) { command } else { nil }
    }

    /// All settings this PostgreSQL has, lower case, for ``ServerConfiguration``: the rules may not know a newer or a
    /// custom build's. Empty when it can't be found out.
    package static func known(_ programs: PostgresPrograms, by deadline: Moment) async -> Set<String> {
        let result = try? await programs.run(
            .postgres, ["--describe-config"], output: .captured(limit: 1 << 20), by: deadline)
        guard let result, result.isSuccess else { return [] }
        let names = result.output.split(separator: "\n").compactMap { $0.split(separator: "\t").first?.lowercased() }
        return Set(names)
    }
}
