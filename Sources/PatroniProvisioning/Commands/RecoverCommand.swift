// `patroni recover`: the bootstrap method with which the Helm chart restores a backup into a new release.

import ArgumentParser
import PatroniBackup
import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct RecoverCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni recover",
        abstract:
            "Create a data directory from the repository in pgBackRest's own configuration. Used by the Helm chart.")

    @Option(help: "The stanza of the backups.") var stanza: String
    @Option(help: "The recovery target.") var target = "latest"
    @Option(help: "The directory of the PostgreSQL binaries. (default: PATH)") var binDir = ""
    @Option(help: "The missing or empty directory to which pg_wal links.") var walDir: String?
    @Option(help: "The missing or empty data directory.") var datadir: String
    @Option(help: "Ignored. The agent passes it to every bootstrap method.") var scope: String?

    func execute() async throws(NodeError) {
        guard let target = RestoreTarget(text: target) else { throw NodeError("\(RestoreTargetError.invalid(target))") }
        let recovery = Recovery(
            repository: PgBackRest(stanza: stanza, configurationFile: nil),
            binaries: PostgresBinaries(binDirectory: FilePath(binDir)),
            directory: FilePath(datadir).appendingSuffix(".unfinished"), liveDataDirectory: nil, time: SystemClock())
        do throws(BackupError) {
            let plan = try await recovery.plan(to: target, primary: nil)
            Output.printError(try await recovery.run(plan) { Output.printError($0) }.summary)
            for warning in try await recovery.detachSubscriptions() { Output.printError(warning) }
            if let walDir {
                try await recovery.workspace.shell(
                    #"mv -T -- "$1" "$2"; ln -s -- "$2" "$1"; sync -f -- "$2""#,
                    [recovery.workspace.dataDirectory.appending("pg_wal").string, walDir])
            }
            try await recovery.moveResult(to: FilePath(datadir))
        } catch {
            try? await recovery.remove()
            throw NodeError("\(error)")
        }
    }
}

extension Recovery {
    /// A subscription would consume the source's changes from the publisher, and DROP SUBSCRIPTION would drop the source's
    /// slot. Returns a warning for each subscription.
    func detachSubscriptions() async throws(BackupError) -> [String] {
        let server = server(await effectiveLibrarySettings())
        let subscriptions = try await server.query(
            """
            SELECT pg_catalog.format('"%s" (slot "%s")', subname, subslotname) FROM pg_catalog.pg_subscription
            WHERE subslotname IS NOT NULL
            """)
        if subscriptions.isEmpty { return [] }
        try await server.execute(["UPDATE pg_catalog.pg_subscription SET subenabled = false, subslotname = NULL"])
        return subscriptions.map { "WARNING: subscription \($0) was disabled and detached from its slot" }
    }
}
