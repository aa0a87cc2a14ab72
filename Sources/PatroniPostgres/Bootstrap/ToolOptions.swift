// Filters the operator's options for a tool, rejecting those that conflict with how the agent runs it.

import PatroniConfiguration

/// Validated options for initdb and pg_basebackup (HA-071, CFG-125).
struct ToolOptions {
    var arguments: [String] = []
    /// The names of the options that were rejected.
    var rejectedNames: [String] = []

    init(_ options: [CommandLineToolOption], forbidden names: Set<String>) {
        for option in options {
            if names.contains(option.name) {
                rejectedNames.append(option.name)
            } else {
                arguments.append(CommandLineToolOption(option.name, option.value.map(Self.unquote)).argument)
            }
        }
    }

    /// Removes shell quotes from a value that is a single word (CFG-047).
    private static func unquote(_ value: String) -> String {
        guard let words = ParsedCommand(value), words.arguments.isEmpty else { return value }
        return words.executable
    }

    static let forbiddenForInitdb: Set<String> = ["pgdata", "nosync", "pwfile", "sync-only", "version"]

    /// Returns the forbidden pg_basebackup options. PostgreSQL 15 and later allow `compress` for server-side
    /// compression, which the caller checks.
    static func forbiddenForBaseBackup(version: Int) -> Set<String> {
        var names: Set<String> = [
            "pgdata", "format", "wal-method", "xlog-method", "gzip", "version", "dbname", "host", "port", "username",
            "password",
        ]
        if version < 150_000 { names.insert("compress") }
        return names
    }

    /// The forbidden pg_rewind options (HA-241).
    static let forbiddenForRewind: Set<String> = [
        "target-pgdata", "source-pgdata", "source-server", "write-recovery-conf", "dry-run", "restore-target-wal",
        "config-file", "no-ensure-shutdown", "version", "help",
    ]
}
