// The server that all these files and tools are for: its settings, its version, and where its files are.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import SystemPackage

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
    package var data: FilePath
    package var configurationDirectory: FilePath
    var configuration: FilePath
    package var baseConfiguration: FilePath
    package var hostBasedAuthentication: FilePath
    package var identityMap: FilePath
    var automaticConfiguration: FilePath
    var standbySignal: FilePath
    var recoverySignal: FilePath
    package var wal: FilePath
    var archiveStatus: FilePath

    init(_ settings: PostgresSettings) {
        data = settings.dataDirectory
        configurationDirectory = settings.configDirectory.isEmpty ? data : settings.configDirectory
        configuration = configurationDirectory.appending("\(settings.configBaseName).conf")
        baseConfiguration = configurationDirectory.appending("\(settings.configBaseName).base.conf")
        hostBasedAuthentication = configurationDirectory.appending("pg_hba.conf")
        identityMap = configurationDirectory.appending("pg_ident.conf")
        automaticConfiguration = data.appending("postgresql.auto.conf")
        standbySignal = data.appending("standby.signal")
        recoverySignal = data.appending("recovery.signal")
        wal = data.appending("pg_wal")
        archiveStatus = wal.appending("archive_status")
    }

    /// The copy inside the data directory from which a replica gets its configuration (CFG-257).
    func backup(of file: FilePath) -> FilePath { data.appending(file.fileName + ".backup") }

    /// Where the data directory may have a file that belongs elsewhere: the agent's copy, or the one that initdb wrote.
    func sources(of file: FilePath) -> [FilePath] {
        let own =
            file == configuration ? [file.fileName, "postgresql.conf"] : [file.fileName]
        return ([backup(of: file)] + own.map { data.appending($0) }).filter { $0 != file }
    }

}
