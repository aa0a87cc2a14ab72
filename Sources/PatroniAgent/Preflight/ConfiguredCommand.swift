// The preflight check that every command in the configuration can be executed.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A command line in the configuration. Only its first word is checked, and nothing is run.
struct ConfiguredCommand: Sendable {
    enum Kind: Sendable {
        /// The agent runs it without a shell.
        case direct
        /// The agent would run it only to bootstrap the cluster, which has already happened.
        case unused
        /// PostgreSQL runs it through a shell, with the data directory as the working directory.
        case shell
    }

    let setting: String
    let text: String
    let kind: Kind

    /// Returns a finding for each command that cannot be executed, or a single finding if all can. This call blocks.
    static func findings(_ local: AgentConfiguration, standby: StandbyClusterSource?, isBootstrapped: Bool) -> [Finding]
    {
        let commands = all(local, standby: standby, isBootstrapped: isBootstrapped)
        let problems = commands.compactMap(\.finding)
        if commands.isEmpty || !problems.isEmpty { return problems }
        return [.ok("commands", "found: \(commands.map(\.setting).joined(separator: ", "))")]
    }

    private static func all(_ local: AgentConfiguration, standby: StandbyClusterSource?, isBootstrapped: Bool) -> [Self]
    {
        var commands: [Self] = []
        func add(_ setting: String, _ text: String?, _ kind: Kind = .direct) {
            guard let text, !text.isEmpty else { return }
            let command = ConfiguredCommand(setting: setting, text: text, kind: kind)
            if kind != .shell || command.startsWithExecutable { commands.append(command) }
        }
        let postgres = local.postgres
        for method in Set(postgres.replicaMethods + (standby?.createReplicaMethods ?? [])).sorted()
        where method != "basebackup" {
            add("postgresql.\(method).command", postgres.methods[method]?["command"]?.string ?? method)
        }
        if let bootstrap = local.bootstrap {
            let kind: Kind = isBootstrapped ? .unused : .direct
            if bootstrap.isCustom {
                let (prefix, section) = ("bootstrap.\(bootstrap.method)", bootstrap.methods[bootstrap.method])
                let text = section?["command"]?.string ?? ""
                commands.append(ConfiguredCommand(setting: "\(prefix).command", text: text, kind: kind))
                for name in shellParameters {
                    add("\(prefix).recovery_conf.\(name)", section?["recovery_conf"]?[name]?.string, .shell)
                }
            }
            add("bootstrap.post_bootstrap", bootstrap.postBootstrap, kind)
        }
        for event in postgres.callbacks.keys.sorted() {
            add("postgresql.callbacks.\(event)", postgres.callbacks[event])
        }
        add("postgresql.pre_promote", postgres.prePromote)
        add("postgresql.before_stop", postgres.beforeStop)
        add("notifications.command", local.notifications.command)
        for name in shellParameters {
            add("postgresql.parameters.\(name)", postgres.parameters[name]?.string, .shell)
            add("postgresql.recovery_conf.\(name)", postgres.recoveryConfiguration[name]?.string, .shell)
        }
        add("standby_cluster.restore_command", standby?.restoreCommand, .shell)
        add("standby_cluster.archive_cleanup_command", standby?.archiveCleanupCommand, .shell)
        return commands
    }

    private static let shellParameters = [
        "archive_command", "restore_command", "archive_cleanup_command", "recovery_end_command",
        "ssl_passphrase_command",
    ]

    /// Shell keywords and built-in commands for which there is usually no file.
    private static let shellWords: Set = [
        ".", "case", "cd", "command", "eval", "exec", "exit", "export", "for", "if", "read", "set", "source", "trap",
        "ulimit",
        "umask", "unset", "until", "while",
    ]

    /// Whether the first word names an executable that can be checked here. False for shell keywords, shell syntax and
    /// relative paths, which only a shell running in the data directory can resolve.
    private var startsWithExecutable: Bool {
        guard let word = ParsedCommand(text)?.executable, !Self.shellWords.contains(word) else { return false }
        return word.allSatisfy { $0.isLetter || $0.isNumber || "/._-+".contains($0) }
            && (word.hasPrefix("/") || !word.contains("/"))
    }

    /// The finding if the command cannot be executed. It blocks on the disk.
    private var finding: Finding? {
        guard let problem else { return nil }
        return Finding(
            "commands", kind == .direct ? .failure : .warning, "\(setting): \(problem)",
            remedy: kind == .unused
                ? "the command is needed only to bootstrap a new cluster"
                : "install the command on this node, or correct the setting")
    }

    private var problem: String? {
        guard let name = ParsedCommand(text)?.executable else {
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
        guard let head = try? FileReading.part(of: path, from: 0, count: 256), head.starts(with: "#!".utf8) else {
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
