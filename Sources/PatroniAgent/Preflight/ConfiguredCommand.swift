// The preflight check that every command in the configuration can be executed.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A command in the configuration, such as a callback or `archive_command`. The preflight check verifies only that its
/// first word is executable, and never runs it.
struct ConfiguredCommand: Sendable {
    enum Kind: Sendable {
        /// The agent runs the command directly, without a shell.
        case runWithoutShell
        /// The command is needed only for bootstrap, and the cluster is already bootstrapped.
        case bootstrapOnly
        /// PostgreSQL runs the command through a shell, with the data directory as the working directory.
        case runThroughShell
    }

    let settingName: String
    let commandLine: String
    let kind: Kind

    /// Returns a finding for each configured command that is not executable, or one OK finding if all commands are
    /// executable. This call blocks.
    static func findings(_ local: AgentConfiguration, standby: StandbyClusterSource?, isBootstrapped: Bool)
        -> [PreflightFinding]
    {
        let commands = all(local, standby: standby, isBootstrapped: isBootstrapped)
        let problems = commands.compactMap(\.findingIfNotExecutable)
        if commands.isEmpty || !problems.isEmpty { return problems }
        return [.ok("commands", "executables found for \(commands.map(\.settingName).joined(separator: ", "))")]
    }

    private static func all(_ local: AgentConfiguration, standby: StandbyClusterSource?, isBootstrapped: Bool) -> [Self]
    {
        var commands: [Self] = []
        func add(_ setting: String, _ text: String?, _ kind: Kind = .runWithoutShell) {
            guard let text, !text.isEmpty else { return }
            let command = ConfiguredCommand(settingName: setting, commandLine: text, kind: kind)
            if kind != .runThroughShell || command.startsWithExecutable { commands.append(command) }
        }
        let postgres = local.postgres
        for method in Set(postgres.replicaCreationMethods + (standby?.createReplicaMethods ?? [])).sorted()
        where method != "basebackup" {
            add("postgresql.\(method).command", postgres.replicaMethodSections[method]?["command"]?.string ?? method)
        }
        if let bootstrap = local.bootstrap {
            let kind: Kind = isBootstrapped ? .bootstrapOnly : .runWithoutShell
            if bootstrap.usesCustomMethod {
                let (prefix, section) = (
                    "bootstrap.\(bootstrap.method)", bootstrap.customMethodSections[bootstrap.method]
                )
                let text = section?["command"]?.string ?? ""
                commands.append(ConfiguredCommand(settingName: "\(prefix).command", commandLine: text, kind: kind))
                for name in shellCommandParameters {
                    add("\(prefix).recovery_conf.\(name)", section?["recovery_conf"]?[name]?.string, .runThroughShell)
                }
            }
            add("bootstrap.post_bootstrap", bootstrap.postBootstrapCommand, kind)
        }
        for event in postgres.callbacks.keys.sorted() {
            add("postgresql.callbacks.\(event)", postgres.callbacks[event])
        }
        add("postgresql.pre_promote", postgres.prePromoteCommand)
        add("postgresql.before_stop", postgres.beforeStopCommand)
        add("notifications.command", local.notifications.command)
        for name in shellCommandParameters {
            add("postgresql.parameters.\(name)", postgres.parameters[name]?.string, .runThroughShell)
            add("postgresql.recovery_conf.\(name)", postgres.recoveryConfiguration[name]?.string, .runThroughShell)
        }
        add("standby_cluster.restore_command", standby?.restoreCommand, .runThroughShell)
        add("standby_cluster.archive_cleanup_command", standby?.archiveCleanupCommand, .runThroughShell)
        return commands
    }

    private static let shellCommandParameters = [
        "archive_command", "restore_command", "archive_cleanup_command", "recovery_end_command",
        "ssl_passphrase_command",
    ]

    /// Shell keywords and built-in commands, which usually have no executable file to check.
    private static let shellKeywordsAndBuiltins: Set = [
        ".", "case", "cd", "command", "eval", "exec", "exit", "export", "for", "if", "read", "set", "source", "trap",
        "ulimit",
        "umask", "unset", "until", "while",
    ]

    /// Whether the first word names an executable that can be checked here. False for shell keywords, shell syntax and
    /// relative paths, which only a shell running in the data directory can resolve.
    private var startsWithExecutable: Bool {
        guard let word = ParsedCommand(commandLine)?.executable, !Self.shellKeywordsAndBuiltins.contains(word) else {
            return false
        }
        return word.allSatisfy { $0.isLetter || $0.isNumber || "/._-+".contains($0) }
            && (word.hasPrefix("/") || !word.contains("/"))
    }

    /// A preflight finding if the command is not executable, and otherwise nil. This property performs blocking disk
    /// I/O.
    private var findingIfNotExecutable: PreflightFinding? {
        guard let reasonNotExecutable else { return nil }
        return PreflightFinding(
            "commands", kind == .runWithoutShell ? .failure : .warning, "\(settingName): \(reasonNotExecutable)",
            remedy: kind == .bootstrapOnly
                ? "The command is needed only to bootstrap a new cluster."
                : "Install the command on this node, or correct the setting.")
    }

    private var reasonNotExecutable: String? {
        guard let name = ParsedCommand(commandLine)?.executable else {
            return "the command is empty or has an unmatched quote"
        }
        guard let path = Self.executableFile(name) else {
            if !name.contains("/") { return "could not find \"\(name)\" in PATH" }
            return FileReading.exists(FilePath(name))
                ? "\"\(name)\" is not an executable file" : "\"\(name)\" does not exist"
        }
        guard let interpreter = Self.interpreters(of: path).first(where: { Self.executableFile($0) == nil }) else {
            return nil
        }
        return "could not find interpreter \(JSON.string(interpreter).text()) of \"\(path)\""
    }

    private static func executableFile(_ name: String) -> FilePath? {
        SystemInfo.findExecutable(name).flatMap { (try? FileReading.kind($0)) == .file ? $0 : nil }
    }

    /// Returns the interpreter in a script's `#!` line and, if that is `env`, the executable that `env` runs.
    private static func interpreters(of path: FilePath) -> [String] {
        guard let head = try? FileReading.readRange(of: path, from: 0, count: 256), head.starts(with: "#!".utf8) else {
            return []
        }
        let line = head.dropFirst(2).prefix { $0 != UInt8(ascii: "\n") }
        let words = line.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }.map {
            String(decoding: $0, as: UTF8.self)
        }
        let isIndirect = words.count == 2 && FilePath(words[0]).fileName == "env" && !words[1].hasPrefix("-")
        return Array(words.prefix(isIndirect ? 2 : 1))
    }
}
