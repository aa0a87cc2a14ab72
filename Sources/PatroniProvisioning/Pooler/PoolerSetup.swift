// Configures and starts PgBouncer and its controller on a database node. Every step can be repeated.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPooler
import PatroniSupport
import SystemPackage

struct PoolerSetup {
    private static let executable = "/usr/sbin/pgbouncer"
    private static let configurationFile: FilePath = "/etc/pgbouncer/pgbouncer.ini"
    private static let dropInFile: FilePath = "/etc/systemd/system/pgbouncer.service.d/pooler.conf"
    private static let bootRuleFile: FilePath = "/etc/tmpfiles.d/pooler.conf"
    private static let needrestartFile: FilePath = "/etc/needrestart/conf.d/patroni-pooler.conf"
    /// Earlier releases installed a script and its unit here.
    private static let scriptFile: FilePath = "/usr/local/bin/pooler"
    private static let scriptUnitFile: FilePath = "/etc/systemd/system/pooler.service"

    let host: Host
    var replacesConfiguration = false

    /// Whether the setup has run for this member.
    static func isConfigured(scope: String, name: String) -> Bool {
        PoolerSettings.file(configured: nil, scope: scope, name: name) != nil
    }

    private var configuration: String { (try? FileReading.text(Self.configurationFile)) ?? "" }
    private var usesControllerFiles: Bool {
        configuration.contains(StateFiles(PoolerSettings()).includedSettings.string)
    }

    /// Changes nothing.
    func checkPrerequisites() async throws(NodeError) {
        guard FileReading.exists(FilePath(Self.executable)) else {
            throw NodeError("PgBouncer is not installed\nHINT: Run \"apt install pgbouncer\".")
        }
        let version = try await host.tools.run([Self.executable, "--version"])
        if let fault = PgBouncer.knownFault(ofVersion: version) {
            throw NodeError("\(fault.description)\nHINT: \(fault.remedy)")
        }
        let user = try await host.tools.run(["systemctl", "show", "--property=User", "--value", Services.pgBouncer])
        guard user.filter({ !$0.isWhitespace }) == host.layout.postgresUser else {
            throw NodeError(
                """
                \(Services.pgBouncer) does not run as user "\(host.layout.postgresUser)"
                HINT: Use Debian's package, or see "Manual setup" in pgbouncer.md.
                """)
        }
        if usesControllerFiles || replacesConfiguration { return }
        let changes = try await host.tools.run(["sh", "-c", "dpkg --verify pgbouncer 2>&1 || true"])
        guard changes.contains(Self.configurationFile.string) else { return }
        throw NodeError(
            """
            "\(Self.configurationFile)" has been edited
            HINT: To replace it, run "patroni pooler setup --replace" when the agent is running. Superusers then cannot \
            connect through PgBouncer. The old file is kept.
            """)
    }

    func run(forUnit unit: String? = nil) async throws(NodeError) {
        try await checkPrerequisites()
        let agent = try await RunningAgent(unit: unit, on: host)
        let settings = try writeControllerSettings(for: agent)
        let files = StateFiles(settings)
        // The controller sends RESUME, which would cancel a shutdown of PgBouncer that is in progress.
        if !configuration.contains(files.target.string) { try await host.services.stop(Services.pgBouncer) }
        try await replaceScript()
        try install(PoolerTemplates.dropIn(agentUnit: agent.unit), at: Self.dropInFile)
        // After a boot, the last primary might be a replica.
        try install("r! \(files.target)\n", at: Self.bootRuleFile)
        try install(PoolerTemplates.needrestart, at: Self.needrestartFile)
        try await host.tools.run(["systemctl", "daemon-reload"])
        for unit in [Services.pooler, Services.pgBouncer] { try await host.services.enable(unit) }
        try await host.services.restart(Services.pooler)
        try await retrying(within: .seconds(60)) { () throws(NodeError) in
            if [files.target, files.roles, files.includedSettings].allSatisfy(FileReading.exists) { return }
            throw NodeError(
                """
                the controller could not find the primary or read the local PostgreSQL
                HINT: Check "journalctl -u patroni-pooler" and "patronictl list", and run "patroni pooler setup".
                """)
        }
        if !usesControllerFiles {
            try keepCopy(of: Self.configurationFile)
            try OwnedFile.write(
                Self.configurationFile, PoolerTemplates.pgBouncer, for: .group(of: host.layout.postgresUser))
            // The controller reloads PgBouncer when it starts. Unlike `systemctl reload`, that aborts no server login.
            try await host.services.restart(Services.pooler)
        }
        guard try await host.tools.succeeds(["systemctl", "start", Services.pgBouncer]) else {
            throw NodeError(
                "could not start PgBouncer\nHINT: Check \"journalctl -u pgbouncer\", and run \"patroni pooler setup\".")
        }
        try await report(on: agent, settings)
    }

    /// Stops both services, so that a node that has left the cluster serves no clients.
    func disable() async throws(NodeError) {
        for unit in [Services.pgBouncer, Services.pooler] { try await host.services.disableAndStop(unit) }
        try keepCopy(of: PoolerSettings.defaultFile)
        try OwnedFile.remove(PoolerSettings.defaultFile, PoolerSettings().targetFile.parent, Self.needrestartFile)
    }

    private func report(on agent: RunningAgent, _ settings: PoolerSettings) async throws(NodeError) {
        try await retrying(within: .seconds(15)) { () throws(NodeError) in
            let health = await PoolerClient(settings).health(seenBy: agent.configuration.name, isLeader: true)
            if health?.isServing == false {
                throw NodeError(health?.problems.first?.text ?? "PgBouncer is not running")
            }
        }
        host.printLine(
            "PgBouncer is running, and routes clients to \(StateFiles(settings).readTarget()?.host ?? "the primary").")
        guard agent.hasVirtualIP else { return }
        host.printLine(
            """
            WARNING: every switchover disconnects the clients that reach PgBouncer through the virtual IP
            HINT: List the nodes' own addresses in the connection string instead.
            """)
    }

    /// An existing file for a local server keeps its settings.
    private func writeControllerSettings(for agent: RunningAgent) throws(NodeError) -> PoolerSettings {
        let file = PoolerSettings.defaultFile
        var text = PoolerTemplates.controller(for: agent, layout: host.layout)
        if FileReading.exists(file) {
            let existing = try NodeError.catching { try PoolerSettings(contentsOf: file) }
            if existing.hasLocalServer, existing.member == agent.identity { return existing }
            if let other = existing.member, other != agent.identity, !replacesConfiguration {
                throw NodeError("PgBouncer is set up for member \"\(other)\"\nHINT: To change that, use --replace.")
            }
            if existing.hasLocalServer, existing.member == nil {
                text = try OwnedFile.read(file) + "\n" + PoolerTemplates.memberLine(for: agent)
            } else {
                try keepCopy(of: file)
            }
        }
        let settings = try NodeError.catching { try PoolerSettings(text, source: file.string) }
        try install(text, at: file)
        return settings
    }

    /// The script's path keeps working, because `postgresql.before_stop` can refer to it.
    private func replaceScript() async throws(NodeError) {
        if FileReading.exists(Self.scriptFile) {
            let program = FileReading.linkTarget("/proc/self/exe") ?? "patroni"
            let script = "#!/bin/sh\nexec '\(program)' pooler \"$@\"\n"
            try NodeError.catching { try AtomicFile.write(Self.scriptFile, script, mode: 0o755) }
        }
        // The packaged unit has the old name as an alias, which is a link at the same path.
        if FileReading.exists(Self.scriptUnitFile), FileReading.linkTarget(Self.scriptUnitFile) == nil {
            try await host.services.disableAndStop(Self.scriptUnitFile.fileName)
            try OwnedFile.remove(Self.scriptUnitFile)
        }
        // The first instructions created this job for renewed certificates.
        try OwnedFile.remove("/etc/cron.d/pgbouncer-certificate")
    }

    private func install(_ text: String, at file: FilePath) throws(NodeError) {
        try NodeError.catching { try FileTree.create(file.parent, mode: 0o755) }
        try OwnedFile.write(file, text, for: .all)
    }

    private func keepCopy(of file: FilePath) throws(NodeError) {
        guard FileReading.exists(file),
            let copy = (1...).lazy.map({ file.appendingSuffix(".~\($0)~") }).first(where: { !FileReading.exists($0) })
        else { return }
        try OwnedFile.write(copy, try OwnedFile.read(file), for: .owner)
        host.printLine("saved \"\(file)\" as \"\(copy)\"")
    }
}
