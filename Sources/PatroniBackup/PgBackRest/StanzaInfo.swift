// The contents of a stanza, as reported by `pgbackrest info`.

import PatroniClusterModel
import PatroniSupport

package struct StanzaInfo: Sendable, Hashable {
    /// One database cluster in the stanza. Each major upgrade adds one.
    package struct Database: Sendable, Hashable {
        package var id: Int
        package var systemIdentifier: String
        package var majorVersion: Int

        /// The name of the database's directory in the WAL archive.
        package var archiveID: String { "\(majorVersion)-\(id)" }
    }

    package enum BackupType: String, Sendable { case full, diff, incr }

    package struct Backup: Sendable, Hashable {
        package var label: String
        package var type: BackupType
        package var databaseID: Int
        /// pgBackRest truncates both times to whole seconds.
        package var startTime: WallTime
        package var stopTime: WallTime
        /// The first and the last WAL segment that a restore needs to reach a consistent state.
        package var startSegment: WALSegmentName
        package var stopSegment: WALSegmentName
        /// Older pgBackRest releases do not report the LSN.
        package var stopLSN: LSN?
        package var databaseSize: ByteCount
        /// The space that this backup adds to the repository.
        package var storedSize: ByteCount
        /// Whether pgBackRest found pages with invalid checksums.
        package var hasPageErrors: Bool
        /// The labels of the earlier backups whose files this one uses.
        var references: [String] = []

        var requiredLabels: [String] { references + [label] }
    }

    /// Oldest first. Empty if the stanza does not exist.
    package var databases: [Database] = []
    /// Oldest first.
    package var backups: [Backup] = []

    /// The database that the stanza currently accepts WAL and backups from.
    package var currentDatabase: Database? { databases.last }

    package func backups(of database: Database) -> [Backup] { backups.filter { $0.databaseID == database.id } }

    /// Parses the output of `pgbackrest info --output=json`.
    init(output: String) throws(BackupError) { try self.init(try Self.json(output)) }

    static func repositoryKeys(in output: String) throws(BackupError) -> [Int] {
        (try json(output).array?.first?["repo"]?.array ?? []).compactMap { $0["key"]?.int.map(Int.init) }
    }

    private static func json(_ output: String) throws(BackupError) -> JSON {
        // pgBackRest quotes a file that it could not decrypt without escaping its control characters.
        let printable = String(String.UnicodeScalarView(output.unicodeScalars.filter { $0.value >= 0x20 }))
        guard let json = try? JSON.parse(printable) else {
            throw BackupError("could not parse the output of pgbackrest info", hint: passphraseHint)
        }
        return json
    }

    /// Reads the first repository in the output. Throws if it is unreadable, which pgBackRest reports only in its output.
    init(_ output: JSON) throws(BackupError) {
        guard let stanza = output.array?.first else { return }
        let status = (stanza["repo"]?.array?.first ?? stanza)["status"]
        if status?["code"]?.int == Self.otherErrorCode {
            // The following lines can contain an HTTP exchange or encrypted file contents.
            let reason = (status?["message"]?.string ?? "").prefix { $0 != "\n" }.dropLast { $0 == ":" }
            let hint = Self.hints.first { reason.contains($0.text) }?.hint
            throw BackupError("could not read the backup repository: \(reason)", hint: hint)
        }
        let key = stanza["repo"]?.array?.first?["key"]?.int ?? 1
        func isInRepository(_ entry: JSON) -> Bool { entry["repo-key"]?.int ?? key == key }
        databases = (stanza["db"]?.array ?? []).filter(isInRepository).compactMap(Database.init)
            .sorted { $0.id < $1.id }
        backups = (stanza["backup"]?.array ?? []).filter { isInRepository($0["database"] ?? .null) }
            .compactMap(Backup.init)
    }

    private static let passphraseHint =
        "Check that backup.passphrase (PATRONI_BACKUP_PASSPHRASE) is the one with which the stanza was created."
    private static let hints = [
        (text: "[CryptoError] unable to load", hint: passphraseHint), (text: "[FormatError]", hint: passphraseHint),
        (text: "failed with 403", hint: "Check the S3 keys, their permissions and the region."),
        (text: "failed with 404", hint: "Check that the bucket exists."),
    ]
    private static let otherErrorCode: Int64 = 99
}

extension StanzaInfo.Database {
    fileprivate init?(_ json: JSON) {
        guard let id = json["id"]?.int, let identifier = json["system-id"]?.int,
            let version = json["version"]?.string.flatMap({ Int($0.prefix { $0 != "." }) })
        else { return nil }
        self.init(id: Int(id), systemIdentifier: String(identifier), majorVersion: version)
    }
}

extension StanzaInfo.Backup {
    fileprivate init?(_ json: JSON) {
        guard let label = json["label"]?.string, let type = json["type"]?.string.flatMap(StanzaInfo.BackupType.init),
            let database = json["database"]?["id"]?.int, let start = json["timestamp"]?["start"]?.int,
            let stop = json["timestamp"]?["stop"]?.int,
            let first = json["archive"]?["start"]?.string.flatMap({ WALSegmentName($0) }),
            let last = json["archive"]?["stop"]?.string.flatMap({ WALSegmentName($0) })
        else { return nil }
        self.init(
            label: label, type: type, databaseID: Int(database), startTime: WallTime(secondsSince1970: start),
            stopTime: WallTime(secondsSince1970: stop), startSegment: first, stopSegment: last,
            stopLSN: json["lsn"]?["stop"]?.string.flatMap { LSN($0) },
            databaseSize: ByteCount(json["info"]?["size"]?.int ?? 0),
            storedSize: ByteCount(json["info"]?["repository"]?["delta"]?.int ?? 0),
            hasPageErrors: json["error"]?.bool ?? false,
            references: json["reference"]?.array?.compactMap(\.string) ?? [])
    }
}
