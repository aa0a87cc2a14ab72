// The database file: creates and opens it, and notices when it was removed or replaced.

import CSQLite
import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// An open store file with its tables.
struct EmbeddedFile {
    let connection: SQLiteConnection
    private let path: FilePath
    private let identity: Identity

    /// Identifies the file that a path leads to.
    private struct Identity: Equatable {
        var device: UInt64
        var inode: UInt64

        init?(_ path: FilePath) {
            var info = stat()
            guard stat(path.string, &info) == 0 else { return nil }
            device = UInt64(info.st_dev)
            inode = UInt64(info.st_ino)
        }
    }

    /// Makes the file, readable by its owner only, if it is not there; `wait` bounds waiting for other processes.
    init(path: FilePath, wait: Duration) throws(StoreFailure) {
        if let problem = Self.create(path) {
            let kind: StoreFailure.Kind = problem == Errno(EACCES) || problem == Errno(EROFS) ? .denied : .unreachable
            throw StoreFailure(
                kind, "embedded store \(path) can't be opened: \(problem); its directory must exist and be writable")
        }
        do throws(SQLiteError) {
            connection = try SQLiteConnection(path: path)
            connection.setBusyTimeout(wait)
            try Self.prepare(connection, wait: wait)
        } catch {
            throw error.failure(path: path)
        }
        guard let identity = Identity(path) else {
            throw StoreFailure(.unreachable, "embedded store \(path) vanished while it was opened")
        }
        self.path = path
        self.identity = identity
    }

    /// Makes the file where there is none; the problem when it can't be used.
    ///
    /// A file that exists is never opened here: Linux drops all locks of a process on a file when the process closes any of its
    /// descriptors. Another process would then take SQLite's WAL for abandoned and delete it, with this process still writing there.
    private static func create(_ path: FilePath) -> PatroniPlatform.Errno? {
        var descriptor = open(path.string, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        if descriptor < 0, Errno.last == Errno(EEXIST) {
            if access(path.string, R_OK | W_OK) == 0 { return nil }
            // A symbolic link to a file that is still to be made.
            if Errno.last == Errno(ENOENT) { descriptor = open(path.string, O_RDWR | O_CREAT | O_CLOEXEC, 0o600) }
        }
        guard descriptor >= 0 else { return Errno.last }
        Glibc.close(descriptor)
        return nil
    }

    /// False when the file was removed or replaced: other members would not see what is written here.
    var isStillThere: Bool { Identity(path) == identity }

    private static let formatVersion: Int64 = 1

    /// Turning on SQLite's WAL mode fails at once while another member does the same, whatever the busy timeout says. So it
    /// is tried again: members that start together must not fail.
    private static func prepare(_ connection: SQLiteConnection, wait: Duration) throws(SQLiteError) {
        var attempts = max(1, wait.inNanoseconds / 10_000_000)
        while true {
            do throws(SQLiteError) { return try prepare(connection) } catch {
                attempts -= 1
                guard error.code == SQLITE_BUSY, attempts > 0 else { throw error }
                try? connection.execute("ROLLBACK")
                OwnThread.pause(.milliseconds(10))
            }
        }
    }

    private static func prepare(_ connection: SQLiteConnection) throws(SQLiteError) {
        // A small cache: a cluster is a few kilobytes. A commit reaches the disk before it is reported.
        try connection.execute("PRAGMA cache_size = -128")
        _ = try connection.query("PRAGMA journal_mode = WAL") { $0.text(0) }
        try connection.execute("PRAGMA synchronous = FULL")
        _ = try connection.query("PRAGMA wal_autocheckpoint = 200") { $0.int(0) }
        let version = try connection.query("PRAGMA user_version") { $0.int(0) }.first ?? 0
        if version == formatVersion { return }
        if version > formatVersion {
            throw SQLiteError(code: SQLITE_ERROR, message: "the file was written by a newer version of this program")
        }
        try connection.execute("BEGIN IMMEDIATE")
        for statement in tables { try connection.execute(statement) }
        try connection.execute("COMMIT")
    }

    private static let tables = [
        """
        CREATE TABLE IF NOT EXISTS keys (
            path TEXT PRIMARY KEY, value TEXT NOT NULL, version INTEGER NOT NULL, session INTEGER
        ) WITHOUT ROWID
        """,
        // Times are nanoseconds of CLOCK_BOOTTIME, which mean nothing after the next boot.
        """
        CREATE TABLE IF NOT EXISTS sessions (
            id INTEGER PRIMARY KEY AUTOINCREMENT, boot TEXT NOT NULL, expires INTEGER NOT NULL, owner TEXT NOT NULL
        )
        """,
        "CREATE TABLE IF NOT EXISTS revision (number INTEGER NOT NULL)",
        "INSERT INTO revision SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM revision)",
        "PRAGMA user_version = \(formatVersion)",
    ]
}
