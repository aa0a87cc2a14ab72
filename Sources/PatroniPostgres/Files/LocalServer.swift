// The settings, version and file locations of the local PostgreSQL server.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import SystemPackage

/// This member's PostgreSQL server as configured. The value must be re-created after a configuration reload.
package struct LocalServer: Sendable, Equatable {
    package var scope: String
    package var name: MemberName
    package var settings: PostgresSettings
    /// The PostgreSQL version in `server_version_num` format. For a stopped server, this is the version of the
    /// binaries, unless the data directory's PG_VERSION file specifies a different one.
    package var version: Int
    package var standbyCluster: StandbyClusterSource?
    /// The addresses of the other members, if `postgresql.pg_hba_admits_members` is set.
    var memberAddresses: [IPAddress] = []
    /// The size in bytes, if `postgresql.max_slot_wal_keep_percent` is set.
    var walVolumeSize: UInt64?

    /// The `restore_command` with which the server runs as a replica, or nil if there is none.
    package var restoreCommand: String? {
        let command = standbyCluster?.restoreCommand ?? ServerParameters.recoveryConfiguration(self)["restore_command"]
        return command?.isEmpty == false ? command : nil
    }

    package var files: ServerFiles { ServerFiles(settings) }

    /// The user that pg_rewind connects as: the rewind user if one is configured, and otherwise the superuser (HA-248).
    package var rewindUser: PostgresUser { settings.rewind ?? settings.superuser }

    /// Returns a connection string for the leader. It sets `target_session_attrs=read-write`, because the leader's host
    /// name might by now resolve to a server that is not the primary.
    package func connection(toLeader address: ServerAddress, as user: PostgresUser) -> ConnectionString {
        var connection = ConnectionString(to: address, as: user, database: settings.database)
        connection["target_session_attrs"] = "read-write"
        return connection
    }
}

/// The paths of a server's files.
package struct ServerFiles: Sendable, Equatable {
    package let dataDirectory: FilePath
    package let configurationDirectory: FilePath
    private let baseName: String

    init(_ settings: PostgresSettings) {
        dataDirectory = settings.dataDirectory
        configurationDirectory = settings.configDirectory.isEmpty ? dataDirectory : settings.configDirectory
        baseName = settings.configBaseName
    }

    var mainConfigurationFile: FilePath { configurationDirectory.appending("\(baseName).conf") }
    package var baseConfigurationFile: FilePath { configurationDirectory.appending("\(baseName).base.conf") }
    package var hbaFile: FilePath { configurationDirectory.appending("pg_hba.conf") }
    package var identFile: FilePath { configurationDirectory.appending("pg_ident.conf") }
    var hostsFile: FilePath { configurationDirectory.appending("pg_hosts.conf") }
    var autoConfFile: FilePath { dataDirectory.appending("postgresql.auto.conf") }
    var standbySignal: FilePath { dataDirectory.appending("standby.signal") }
    var recoverySignal: FilePath { dataDirectory.appending("recovery.signal") }
    package var walDirectory: FilePath { dataDirectory.appending("pg_wal") }
    var archiveStatusDirectory: FilePath { walDirectory.appending("archive_status") }

    /// Returns the path of a configuration file's backup copy in the data directory. A cloned replica restores the file
    /// from this copy (CFG-257).
    func backupPath(of file: FilePath) -> FilePath { dataDirectory.appending(file.fileName + ".backup") }

    /// Returns the paths in the data directory from which `file` can be restored: the agent's backup copy, then the
    /// file that initdb wrote.
    func restoreSources(of file: FilePath) -> [FilePath] {
        let own =
            file == mainConfigurationFile ? [file.fileName, "postgresql.conf"] : [file.fileName]
        return ([backupPath(of: file)] + own.map { dataDirectory.appending($0) }).filter { $0 != file }
    }

}
