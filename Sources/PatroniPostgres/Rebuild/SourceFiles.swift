// The current configuration files in another server's data directory.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A backup contains the configuration of its time, such as a `pg_hba.conf` rule that has been revoked since. These files
/// replace it, as a base backup would. They are the files at the top of the data directory, and the configuration files
/// and certificates in subdirectories that PostgreSQL has not created.
package struct SourceFiles: Sendable {
    /// The contents by relative path. A file that is too large for a configuration file has no contents.
    private var contents: [String: [UInt8]?] = [:]
    /// The OIDs of the server's tablespaces.
    package private(set) var tablespaces: Set<String> = []

    private static let autoConfiguration = "postgresql.auto.conf"
    /// The files that describe the state of one data directory.
    private static let statePrefixes = [
        "PG_VERSION", "backup_label", "backup_manifest", "tablespace_map", "postmaster.", "standby.signal",
        "recovery.signal", ".s.PGSQL.", AgentFile.replayTarget.name,
    ]

    /// It uses only the functions that pg_rewind requires.
    private static let query = """
        WITH RECURSIVE entry (path, is_directory, size) AS (
          SELECT name, isdir, size FROM pg_catalog.pg_ls_dir('.', true, false) AS name, pg_catalog.pg_stat_file(name, true)
          UNION ALL
          SELECT path || '/' || name, stat.isdir, stat.size
          FROM (SELECT path FROM entry
                WHERE is_directory AND path !~ '^(base|global|pg_[a-z_]*|lost[+]found|.*/.*/.*)$' OFFSET 0) AS parent,
               pg_catalog.pg_ls_dir(path, true, false) AS name, pg_catalog.pg_stat_file(path || '/' || name, true) AS stat)
        SELECT path,
               CASE WHEN size <= 4 << 20 THEN encode(pg_catalog.pg_read_binary_file(path, 0, size, true), 'hex') END AS contents
        FROM entry WHERE NOT is_directory AND path ~ '^[^/]*$|[.](conf|crt|crl|key|pem)$' AND path !~ '^[.]s[.]PGSQL'
        """

    package init(of source: ServerAddress, for server: LocalServer, time: any TimeSource) async throws(SQLError) {
        let deadline = time.now + .seconds(30)
        let login = ConnectionString(to: source, as: server.rewindUser, database: server.settings.database)
        let session = try await SQLConnection.open(login, by: deadline, time: time)
        for row in try await session.query(Self.query, by: deadline) {
            guard let path = row["path"], !Self.statePrefixes.contains(where: path.hasPrefix),
                FilePath(path).isRelative, !FilePath(path).components.contains("..")
            else { continue }
            contents.updateValue(row.hexDecodedBytes("contents"), forKey: path)
        }
        let links = try await session.query("SELECT pg_catalog.pg_ls_dir('pg_tblspc', true, false)", by: deadline)
        tablespaces = Set(links.compactMap { $0[0] })
        await session.close()
    }

    /// Replaces the files of a restored backup. `postgresql.auto.conf` is written last, because that completes the
    /// restore (``DeltaRestoreTarget/unfinishedSetting``). This call blocks.
    func install(in data: FilePath) throws(FileError) {
        for directory in Set(contents.keys.map { FilePath($0).removingLastComponent() }) {
            var path = data
            for name in directory.components {
                path.append(name)
                if !FileReading.exists(path) { try GroupAccess.createDirectory(path) }
            }
            for name in try FileReading.entryNames(in: path) {
                let relative = directory.appending(name).string
                guard contents[relative] == nil, relative != Self.autoConfiguration,
                    directory.isEmpty || name.hasSuffix(".conf"),
                    !Self.statePrefixes.contains(where: relative.hasPrefix),
                    try FileReading.kind(path.appending(name)) == .file
                else { continue }
                try DurableFile.remove(path.appending(name))
            }
        }
        for name in ["recovery.signal", "standby.signal", "tablespace_map"] {
            try DurableFile.remove(data.appending(name))
        }
        for case (let path, let bytes?) in contents where path != Self.autoConfiguration {
            // PostgreSQL rejects a private key that its group can read.
            let mode = path.hasSuffix(".key") || path.hasSuffix(".pem") ? 0o600 : GroupAccess.fileMode(in: data)
            try AtomicFile.write(data.appending(path), bytes, mode: mode)
        }
        try AtomicFile.write(
            data.appending(Self.autoConfiguration), contents[Self.autoConfiguration].flatMap { $0 } ?? [],
            mode: GroupAccess.fileMode(in: data))
    }
}
