// Stages the upgraded cluster on a replica from the leader's bundle, the replica's own table files and the new WAL.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The old cluster stays intact until the staged one is activated, because no server runs on the linked files.
struct LinkedReplica: Sendable {
    let replica: ReplicaUpgrade
    let leader: ServerAddress
    let bundle: UpgradeBundle

    private var layout: UpgradeLayout { replica.configuration.layout }
    private var server: LocalServer { replica.configuration.server }
    private var time: any TimeSource { replica.time }

    /// PostgreSQL must be stopped. The caller rolls back after an error.
    func stage(as identifier: SystemIdentifier, oldBinaries: PostgresBinaries) async throws(JobFailure) {
        let control = try await ControlFingerprint(of: layout.dataDirectory, binaries: oldBinaries, time: time)
        try control.requireReplica(matching: bundle.finalControlValues)
        if let obstacle = await offPool({ layout.blockers(version: replica.newVersion).first }) {
            throw JobFailure(obstacle.message)
        }
        let staged = try await runFileOperation { () throws(FileError) -> FilePath in
            try layout.workspace.create()
            return layout.newClusterStagingDirectory
        }
        let archive = layout.workspace.path.appending("bundle")
        try await download(to: archive)
        try await BundleArchive(layout: layout, binaries: replica.newBinaries).extract(archive, of: bundle)
        try await receiveWAL(into: staged.appending("pg_wal"), of: identifier)
        try await replica.copyConfiguration(to: staged, expecting: identifier)
        let tablespaces = try await runFileOperation { () throws(FileError) -> [FilePath] in
            try GroupAccess.createFile(staged.appending("standby.signal"))
            try UnconfirmedCloneMarker.write(in: staged)
            // After a failover, the other replicas fetch the bundle from this member.
            try FileOwnership.setMode(GroupAccess.fileMode(in: staged), of: archive)
            try DurableFile.move(archive, to: AgentFile.upgradeBundle.path(in: staged))
            return try layout.externalDirectories(.tablespace)
        }
        // One call for each file system is much faster than one for each of thousands of catalog files.
        try await layout.workspace.runRequiringSuccess(
            "sync", ["--file-system"] + ([staged] + tablespaces).map(\.string), with: replica.newBinaries,
            by: .distantFuture)
        let segmentSize = control["Bytes per WAL segment"].flatMap { UInt64($0) }
        try await runFileOperation { () throws(FileError) in
            var marker = replica.marker(for: identifier, keepsOldData: false)
            marker.isLinked = true
            marker.walDirectory = try ExternalWALDirectory(layout).copyOldWALToWorkspace(
                since: segmentSize.map { _ in bundle.finalCheckpoint }, segmentSize: segmentSize ?? 1)
            try marker.write(in: layout)
        }
    }

    private func download(to file: FilePath) async throws(JobFailure) {
        let files = try await LeaderFiles(of: leader, for: server, time: time)
        let result = await Result.of { () async throws(JobFailure) in
            try await files.download(AgentFile.upgradeBundle.rawValue, to: file)
        }
        await files.close()
        try result.get()
    }

    /// Fetches all WAL since the bundle, as a base backup would contain it. That proves that the leader still has this WAL,
    /// and lets the replica cascade from a member that has taken a base backup.
    private func receiveWAL(into directory: FilePath, of identifier: SystemIdentifier) async throws(JobFailure) {
        let login = server.settings.replicationConnection(to: leader)
        let source: UpstreamServer
        do throws(SQLError) { source = try await UpstreamServer(login, time: time) } catch {
            throw JobFailure("could not open a replication connection to \(leader): \(error)")
        }
        guard source.systemIdentifier == identifier, source.position > .zero else {
            throw JobFailure("\(leader) does not have the system identifier of the upgraded cluster")
        }
        let partial = ".partial"
        // pg_receivewal begins with the latest incomplete segment, and ends once it has received WAL beyond `--endpos`.
        try await runFileOperation { () throws(FileError) in
            try GroupAccess.createFile(directory.appending(bundle.firstSegment + partial))
        }
        try await layout.workspace.runRequiringSuccess(
            replica.newBinaries.path(.receiveWAL),
            [
                "--directory=\(directory)", "--endpos=\(LSN(source.position.rawValue - 1))", "--no-loop", "--no-sync",
                "--no-password", "--dbname=\(login.withoutPassword().text(version: replica.newVersion * 10000))",
            ], with: replica.newBinaries, environment: login["password"].map { ["PGPASSWORD": $0] } ?? [:],
            by: .distantFuture)
        try await runFileOperation { () throws(FileError) in
            let names = try FileReading.entryNames(in: directory)
            if let last = names.last(where: { $0.hasSuffix(partial) }) {
                let segment = String(last.dropLast(partial.count))
                try DurableFile.move(directory.appending(last), to: directory.appending(segment))
            }
            // The leader archives these files. After a promotion, this member must not archive them again.
            let status = directory.appending("archive_status")
            try GroupAccess.createDirectory(status)
            for name in names where !name.hasSuffix(partial) {
                try GroupAccess.createFile(status.appending(name + ".done"))
            }
        }
    }
}
