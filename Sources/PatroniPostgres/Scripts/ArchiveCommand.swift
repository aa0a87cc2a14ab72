// Expands and runs `archive_command` and `restore_command`.

import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// Expands the placeholders of `archive_command` and `restore_command`.
package enum ArchiveCommand {
    /// Replaces `%p` with the file's path, `%f` with its name, `%r` with the oldest required file and `%%` with a
    /// percent sign.
    package static func expand(_ template: String, path: String, file: String) -> String {
        var out = ""
        var rest = Substring(template)
        while let character = rest.popFirst() {
            guard character == "%" else {
                out.append(character)
                continue
            }
            switch rest.first {
            case "p": out += path
            case "f": out += file
            case "r": out += "000000010000000000000001"
            case "%": out += "%"
            default:
                out += "%"
                continue
            }
            rest.removeFirst()
        }
        return out
    }

    /// As in PostgreSQL, the path is relative, so that the shell does not interpret the name of the data directory.
    static func expand(_ template: String, forArchiving file: String) -> String {
        expand(template, path: "pg_wal/\(file)", file: file)
    }

    /// Returns false for a command that uses neither the path nor the name of the file, such as `/bin/true`.
    static func canStoreFiles(_ command: String) -> Bool { ["%p", "%f"].contains(where: command.contains) }

    /// pgBackRest stores a file atomically. Many other commands would refuse to replace their own partial file.
    static func isUnsafeToInterrupt(_ command: String, under archiver: Int32) async -> Bool {
        command.contains("pgbackrest ") ? false : await offPool { hasBegunCopy(under: archiver) }
    }

    /// Returns false only if the archiver runs a command whose processes have neither opened a WAL file nor written
    /// anything. An archiver without a command might be running an `archive_library`. This call blocks.
    private static func hasBegunCopy(under archiver: Int32) -> Bool {
        func hasBegunCopy(_ pid: Int32) -> Bool {
            let descriptors = FilePath("/proc/\(pid)/fd")
            // The counter includes the children that have exited.
            guard (try? FileReading.text(FilePath("/proc/\(pid)/io")))?.contains("\nwchar: 0\n") == true,
                let names = try? FileReading.entryNames(in: descriptors)
            else { return true }
            let files = names.compactMap { FileReading.linkTarget(descriptors.appending($0))?.fileName }
            return files.contains(where: OfflineWALArchiver.isArchivable)
                || ProcessTable.children(of: pid).contains { hasBegunCopy($0.pid) }
        }
        let commands = ProcessTable.children(of: archiver)
        return commands.isEmpty || commands.contains { hasBegunCopy($0.pid) }
    }
}

extension PostgresBinaries {
    /// Runs an expanded `archive_command` or `restore_command` as PostgreSQL does: through a shell, in the data directory.
    package func runArchiveCommand(_ line: String, in dataDirectory: FilePath, by deadline: Moment)
        async throws(ProgramError) -> ProgramResult
    {
        try await run("/bin/sh", ["-c", "cd \"$1\" && eval \"$2\"", "sh", dataDirectory.string, line], by: deadline)
    }

    /// Fetches `name` from the archive into `copy`, and returns what `inspect` finds in it, or nil if the archive lacks the
    /// file. `inspect` is allowed to block. The copy is removed afterwards.
    ///
    /// - Throws: If `restoreCommand` times out, or ends in a way that PostgreSQL treats as fatal. Any other failure is
    ///   indistinguishable from a missing file.
    func inspectArchivedFile<Value: Sendable>(
        _ name: String, using restoreCommand: String, in dataDirectory: FilePath, as copy: AgentFile,
        by deadline: Moment,
        _ inspect: @escaping @Sendable (FilePath) -> Value?
    ) async throws(JobFailure) -> Value? {
        let line = ArchiveCommand.expand(restoreCommand, path: copy.rawValue, file: name)
        let result = try? await runArchiveCommand(line, in: dataDirectory, by: deadline)
        let value = await offPool { () -> Value? in
            defer { try? FileTree.remove(copy.path(in: dataDirectory)) }
            return result?.isSuccess == true ? inspect(copy.path(in: dataDirectory)) : nil
        }
        guard result?.letsRecoveryContinue == true else {
            throw JobFailure(
                "could not fetch \(name) from the archive: \(result?.errorSummary ?? "restore_command has not finished")"
            )
        }
        return value
    }

    /// Returns whether the archive has the file, or nil if ``inspectArchivedFile(_:using:in:as:by:_:)`` has failed.
    func isArchived(
        _ name: String, using restoreCommand: String, in dataDirectory: FilePath, as copy: AgentFile,
        by deadline: Moment
    ) async -> Bool? {
        do {
            return try await inspectArchivedFile(
                name, using: restoreCommand, in: dataDirectory, as: copy, by: deadline, FileReading.exists) == true
        } catch { return nil }
    }
}

extension ProgramResult {
    /// Whether PostgreSQL would continue its recovery after this result of `restore_command`.
    var letsRecoveryContinue: Bool { if case .exited(...125) = termination { true } else { false } }
}
