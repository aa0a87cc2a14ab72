// The server that all these files and tools are for: its settings, its version, and where its files are.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform

/// This member's PostgreSQL as the configuration describes it. A plain value: make a new one after a reload.
package struct LocalServer: Sendable, Equatable {
    var scope: String
    package var name: MemberName
    package var settings: PostgresSettings
    /// As in `server_version_num`; of a stopped server: the programs' version, or that of PG_VERSION when they differ.
    package var version: Int

    package var files: ServerFiles { ServerFiles(settings) }

    /// The user that may read what pg_rewind needs: the rewind user, or the superuser when there is none (HA-248).
    package var rewindUser: PostgresUser { settings.rewind ?? settings.superuser }

    /// A connection to the leader's server. The one that answers must be writable, even if names point elsewhere by now.
    package func connection(toLeader address: ServerAddress, as user: PostgresUser) -> ConnectionString {
        var connection = ConnectionString(to: address, as: user, database: settings.database)
        connection["target_session_attrs"] = "read-write"
        return connection
    }
}

/// Where the files of one server are.
package struct ServerFiles: Sendable, Equatable {
    package var data: String
    package var configurationDirectory: String
    var configuration: String
    package var baseConfiguration: String
    package var hostBasedAuthentication: String
    package var identityMap: String
    var automaticConfiguration: String
    var standbySignal: String
    var recoverySignal: String
    package var wal: String
    var archiveStatus: String

    init(_ settings: PostgresSettings) {
        data = settings.dataDirectory
        configurationDirectory = settings.configDirectory.isEmpty ? data : settings.configDirectory
        configuration = "\(configurationDirectory)/\(settings.configBaseName).conf"
        baseConfiguration = "\(configurationDirectory)/\(settings.configBaseName).base.conf"
        hostBasedAuthentication = "\(configurationDirectory)/pg_hba.conf"
        identityMap = "\(configurationDirectory)/pg_ident.conf"
        automaticConfiguration = "\(data)/postgresql.auto.conf"
        standbySignal = "\(data)/standby.signal"
        recoverySignal = "\(data)/recovery.signal"
        wal = "\(data)/pg_wal"
        archiveStatus = "\(wal)/archive_status"
    }

    /// The copy inside the data directory from which a replica gets its configuration (CFG-257).
    func backup(of file: String) -> String { "\(data)/\(DurableFile.name(of: file)).backup" }

    /// Where the data directory may have a file that belongs elsewhere: the agent's copy, or the one that initdb wrote.
    func sources(of file: String) -> [String] {
        let own =
            file == configuration ? [DurableFile.name(of: file), "postgresql.conf"] : [DurableFile.name(of: file)]
        return ([backup(of: file)] + own.map { "\(data)/\($0)" }).filter { $0 != file }
    }

}
