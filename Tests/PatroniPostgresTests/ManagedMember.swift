// A test member's server under the agent's own `LocalDatabase`, with its log.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import Synchronization
import SystemPackage

@testable import PatroniBackup
@testable import PatroniMajorUpgrade
@testable import PatroniPostgres
@testable import PatroniSupport
@testable import PatroniWALRecovery

/// Collects warnings and errors.
final class RecordedWarnings: Sendable {
    private let recorded = Mutex<[String]>([])

    var logger: Logger { Logger(label: "test") { _ in Handler(warnings: self) } }

    func containing(_ text: String) -> [String] { recorded.withLock { $0.filter { $0.contains(text) } } }

    private struct Handler: LogHandler {
        let warnings: RecordedWarnings
        var metadata: Logger.Metadata = [:]
        var logLevel = Logger.Level.warning

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { warnings.recorded.withLock { $0.append(event.message.description) } }
    }
}

extension TestMember {
    /// Gives files in the data directory to the server's user, which might differ from the test's.
    func takeOwnership(of paths: [String]) {
        var owner = stat()
        stat(server.files.dataDirectory.string, &owner)
        for path in paths { chown("\(server.files.dataDirectory)/\(path)", owner.st_uid, owner.st_gid) }
    }

    /// Installs copied slots while the server is stopped.
    func install(_ copy: LogicalSlotStateFiles) throws {
        try copy.write(dataDirectory: server.files.dataDirectory)
        takeOwnership(of: copy.slots.flatMap { ["pg_replslot/\($0.name)", "pg_replslot/\($0.name)/state"] })
        takeOwnership(of: copy.slots.compactMap(\.snapshot).map { "pg_logical/snapshots/\($0.fileName)" })
    }

    func database(
        logger: Logger = testLogger, cluster: ClusterSettings = ClusterSettings(), adoptsServer: Bool = true,
        changing change: (inout PostgresSettings) -> Void = { _ in }
    ) async throws -> LocalDatabase {
        var configuration = try AgentConfiguration(local: [
            "scope": .string(server.scope), "name": .string(server.name.text), "restapi": ["listen": "127.0.0.1:1"],
            "embedded": ["path": .string(directory + "/store")],
            "postgresql": [
                "listen": "127.0.0.1:1", "data_dir": .string(server.files.dataDirectory.string),
                "authentication": ["replication": ["username": "replicator"]],
            ],
        ])
        configuration.postgres = server.settings
        change(&configuration.postgres)
        let base = await BaseComponents(
            configuration, cluster: cluster, time: time, logger: logger, binaries: programs)
        let lostWAL = await LostWALKeeper(base)
        let database = await LocalDatabase(
            base, lostWAL: lostWAL, upgrader: MajorUpgrader(base, lostWAL: lostWAL), restorer: ClusterRestorer(base),
            rebuilder: ReplicaRebuilder(base))
        if adoptsServer { await database.postmaster.adoptRunningServer(by: soon()) }
        return database
    }
}
