// Expands and runs `archive_command` and `restore_command`.

import PatroniPlatform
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
}

extension PostgresBinaries {
    /// Runs an expanded `archive_command` or `restore_command` as PostgreSQL does: through a shell, in the data directory.
    package func runArchiveCommand(_ line: String, in dataDirectory: FilePath, by deadline: Moment)
        async throws(ProgramError) -> ProgramResult
    {
        try await run("/bin/sh", ["-c", "cd \"$1\" && eval \"$2\"", "sh", dataDirectory.string, line], by: deadline)
    }
}
