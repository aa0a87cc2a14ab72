// The initdb settings that must match between the old and the new cluster for pg_upgrade to accept them.

import PatroniPostgres

struct InitdbSettings: Sendable, Hashable {
    var encoding: String
    var collation: String
    var characterType: String
    var hasChecksums: Bool
    /// The WAL segment size in megabytes.
    var segmentSizeMB: Int64
    var superuser: String

    static let query = """
        SELECT pg_encoding_to_char(encoding) AS encoding, datcollate, datctype, current_setting('data_checksums') AS checksums,
         (SELECT setting::bigint / 1048576 FROM pg_settings WHERE name = 'wal_segment_size') AS segment,
         (SELECT rolname FROM pg_roles WHERE oid = 10) AS superuser
         FROM pg_database WHERE datname = 'template0'
        """

    /// Returns nil if the row is not a result of ``query``.
    init?(_ row: SQLRow) {
        guard let encoding = row["encoding"], let collation = row["datcollate"], let type = row["datctype"],
            let segment = row.int("segment"), let superuser = row["superuser"]
        else { return nil }
        self.encoding = encoding
        self.collation = collation
        characterType = type
        hasChecksums = row["checksums"] == "on"
        segmentSizeMB = segment
        self.superuser = superuser
    }

    /// Returns the options for initdb of the given version. The generated `pg_hba.conf` rejects all connections.
    func initdbOptions(version: Int) -> [String] {
        var options = [
            "--encoding=\(encoding)", "--lc-collate=\(collation)", "--lc-ctype=\(characterType)",
            "--username=\(superuser)", "--wal-segsize=\(segmentSizeMB)", "--auth=reject", "--no-sync",
        ]
        if hasChecksums {
            options.append("--data-checksums")
        } else if version >= 18 {
            options.append("--no-data-checksums")
        }
        return options
    }
}
