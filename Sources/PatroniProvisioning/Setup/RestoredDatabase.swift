// Creates the first data directory of a new cluster from a backup, and separates it from the cluster that was backed up.

import PatroniBackup
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct RestoredDatabase: Sendable {
    let host: Host
    let plan: SetupPlan
    let source: RestoreSource

    private var dataDirectory: FilePath { FilePath(plan.postgresSetting("data_dir")) }
    /// The subdirectory of the data directory that keeps the source's configuration files.
    private static let sourceFilesName = "restored-configuration"
    /// The file in that subdirectory with the parameters that the source had at the target.
    private static let parametersFileName = "parameters.json"

    /// Restores into a sibling directory and renames it, so that an interruption cannot leave a partial data directory.
    func create(roleStatements: [String]) async throws(NodeError) {
        guard let recoveryPlan = source.recoveryPlan else {
            throw NodeError("could not read the saved recovery plan\nHINT: Run \"patroni leave\" and start again.")
        }
        let isRestored = !OwnedFile.isEmptyOrMissing(dataDirectory)
        try await source.withRecovery(plan, on: host) { recovery, _ throws(BackupError) in
            if isRestored { return try await recovery.removeWorkspace() }
            do throws(BackupError) {
                let result = try await recovery.run(recoveryPlan, progress: host.printLine)
                host.printLine(result.summary)
                try await separateFromSource(recovery, roleStatements)
                try await replaceConfiguration(recovery, sourceParameters: result.sourceParameters)
                try await recovery.moveResult(to: dataDirectory)
            } catch {
                try? await recovery.remove()
                throw error
            }
        }
    }

    /// Removes the files and processes of an interrupted restore.
    func discard() async throws(NodeError) {
        try await source.withRecovery(plan, on: host) { recovery, _ throws(BackupError) in try await recovery.remove() }
    }

    private func separateFromSource(_ recovery: Recovery, _ roleStatements: [String]) async throws(BackupError) {
        let server = recovery.server(await recovery.effectiveLibrarySettings())
        let libraries = server.settings["shared_preload_libraries"] ?? ""
        let ownRoles = ["superuser", "replication"].map { plan.postgresSetting("authentication", $0, "username") }
        try await server.execute(
            roleStatements + ownRoles.map { "ALTER ROLE \($0) VALID UNTIL 'infinity' CONNECTION LIMIT -1" } + [
                """
                UPDATE pg_catalog.pg_authid SET rolpassword = NULL
                WHERE rolname IN ('\(ServerAdoption.superuser)', '\(ServerAdoption.replicator)')
                """
            ])
        try await recovery.detachSubscriptions().forEach(host.printLine)
        if !libraries.isEmpty {
            host.printLine("WARNING: shared_preload_libraries was \"\(libraries)\", and is empty in the new cluster")
        }
        host.printLine(
            "Only the source's limits, wal_level and track_commit_timestamp are applied. Its other settings are in \(dataDirectory)/\(Self.sourceFilesName)."
        )
    }

    /// Installs initdb's configuration files. The restored files contain the source's `archive_command`, and the agent
    /// would load the source's dynamic configuration from `patroni.dynamic.json`.
    private func replaceConfiguration(_ recovery: Recovery, sourceParameters: [String: String])
        async throws(BackupError)
    {
        let workspace = recovery.workspace
        try await workspace.shell(
            #"""
            "$4" --no-sync --auth=reject --locale=C -D "$3"
            cd "$1"; rm -rf "$2"; mkdir "$2"
            for file in *.conf *.conf.* patroni.*; do if [ -f "$file" ]; then mv -- "$file" "$2"; fi; done
            cat > "$2/$5"; cp "$3"/*.conf .; sync -- "$2/$5" "$2" *.conf .
            """#,
            [
                workspace.dataDirectory.string, Self.sourceFilesName, workspace.path.appending("defaults").string,
                workspace.binaries.path(.initdb), Self.parametersFileName,
            ], input: JSON(stringDictionary: sourceParameters).text())
    }

    /// Returns the plan's settings with the source's networks, and the limits that the restored data needs.
    func settings() async throws(NodeError) -> JSONObject {
        let file = dataDirectory.appending(Self.sourceFilesName).appending(Self.parametersFileName)
        var (values, settings) = ((try? JSON.parse(OwnedFile.read(file))).stringDictionary, plan.settings)
        // An earlier release that was interrupted after the restore has not written the file.
        if values.isEmpty {
            values = try await source.withRecovery(plan, on: host) { recovery, _ throws(BackupError) in
                try await recovery.server().parameters(recordedIn: dataDirectory)
            }
        }
        InheritedParameters(values).apply(to: &settings)
        let rules = try? OwnedFile.read(dataDirectory.appending(Self.sourceFilesName).appending("pg_hba.conf"))
        if let rules = rules?.split(whereSeparator: \.isNewline).compactMap({ HBARule($0) }),
            AllowedNetworks.inherit(from: rules, superuser: ServerAdoption.superuser, in: &settings)
        {
            host.printLine("pg_hba admits only the members and the networks from which the source accepted clients.")
        }
        return settings
    }
}
