// Builds and checks the command line of pg_rewind (NEXT-066, NEXT-067).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension Rewind {
    /// Returns an error message if pg_rewind rejects `postgresql.rewind`. With valid options and no other arguments,
    /// pg_rewind gets as far as reporting the missing source.
    func optionError() async -> String? {
        guard
            let result = try? await binaries.run(
                .rewind, configuredOptions.arguments, english: true, by: time.now + .seconds(10)),
            !result.errorOutput.contains("no source specified")
        else { return nil }
        return "invalid value for setting \"postgresql.rewind\": \(result.errorOutput.prefix { !$0.isNewline })"
    }

    /// Returns the `restore_command` that pg_rewind will find, or an empty string. A former primary's configuration lacks
    /// the recovery settings, so the command is appended to it. The next start rewrites the file.
    func prepareRestoreCommand(by deadline: Moment) async -> String {
        let found = await settingsReader.value("restore_command", by: deadline) ?? ""
        // pg_rewind reads the WAL of this server, which a former primary might have archived only at its own site.
        let own = ServerParameters.recoveryConfiguration(server)["restore_command"] ?? ""
        var commands: [String] = []
        for command in server.standbyCluster == nil && !found.isEmpty ? [found] : [own, server.restoreCommand ?? found]
        where !command.isEmpty && !commands.contains(command) {
            commands.append(command)
        }
        if let repository = server.settings.backup?.restoreCommandForRewind,
            !commands.contains(where: { $0.contains(repository) })
        {
            commands.append(repository)
        }
        let command =
            commands.count > 1 ? commands.map { "(\($0))" }.joined(separator: " || ") : commands.first ?? found
        guard command != found else { return found }
        let files = server.files
        do throws(FileError) {
            _ = try await changeFileUnlessJobCancelled(files.mainConfigurationFile) { () throws(FileError) -> Bool in
                let text = try FileReading.text(files.mainConfigurationFile, limit: ServerFileWriter.maximumFileSize)
                return try ServerFileWriter(files: files).writeIfChanged(
                    files.mainConfigurationFile, text + "\n" + ConfigurationText.setting("restore_command", command))
            }
        } catch {
            logger.warning("could not make restore_command available to pg_rewind: \(error)")
            return ""
        }
        return await settingsReader.value("restore_command", by: deadline) ?? ""
    }

    private var configuredOptions: ToolOptions {
        ToolOptions(server.settings.rewindOptions, forbidden: ToolOptions.forbiddenForRewind)
    }

    func pgRewindArguments(source: String, restoreCommand: String) -> [String] {
        // The progress shows whether a failed run has changed the data directory.
        var arguments = ["--progress"]
        let isConfigurationInside = server.files.configurationDirectory == server.files.dataDirectory
        // Before version 15, pg_rewind reads postgresql.conf only from the data directory.
        if !restoreCommand.isEmpty, isConfigurationInside || server.version >= 150_000 {
            arguments.append("--restore-target-wal")
            if !isConfigurationInside { arguments.append("--config-file=\(server.files.mainConfigurationFile)") }
        }
        let options = configuredOptions
        for name in options.rejectedNames { logger.error("\(name) option for rewind is not allowed") }
        return arguments + ["-D", server.files.dataDirectory.string, "--source-server", source] + options.arguments
    }
}
