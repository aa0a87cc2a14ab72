// Creates and opens the SQLite file, and detects when it has been removed or replaced.

import CSQLite
import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The open SQLite file of the embedded DCS, with its tables created.
struct EmbeddedFile {
    let connection: SQLiteConnection
    private let path: FilePath
    private let identity: Identity

    /// The device and inode numbers of a file, used to detect that the file was replaced.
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

    /// Opens the file. A missing file is created, readable only by its owner. `wait` limits how long to wait for other
    /// processes.
    init(path: FilePath, wait: Duration) throws(DCSError) {
        if let problem = Self.createIfMissing(path) {
            let kind: DCSError.Kind = problem == Errno(EACCES) || problem == Errno(EROFS) ? .denied : .unreachable
            throw DCSError(
                kind, "could not open embedded DCS \"\(path)\": \(problem) (the directory must exist and be writable)")
        }
        do throws(SQLiteError) {
            connection = try SQLiteConnection(path: path)
            connection.setBusyTimeout(wait)
            try Self.prepare(connection, wait: wait)
        } catch {
            throw error.asDCSError(path: path)
        }
        guard let identity = Identity(path) else {
            throw DCSError(
                .unreachable, "could not open embedded DCS \"\(path)\": the file was removed while it was being opened")
        }
        self.path = path
        self.identity = identity
    }

    /// Creates the file if it does not exist. Returns an error if the file is not usable.
    ///
    /// An existing file is never opened here, because Linux releases all of a process's locks on a file when the
    /// process closes any descriptor for it. Another process would then treat SQLite's WAL as abandoned and delete it
    /// while this process is still writing to it.
    private static func createIfMissing(_ path: FilePath) -> PatroniPlatform.Errno? {
        var descriptor = open(path.string, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        if descriptor < 0, Errno.last == Errno(EEXIST) {
            if access(path.string, R_OK | W_OK) == 0 { return nil }
            // The path exists but cannot be found, so it is a dangling symbolic link. Create the link's target.
            if Errno.last == Errno(ENOENT) { descriptor = open(path.string, O_RDWR | O_CREAT | O_CLOEXEC, 0o600) }
        }
        guard descriptor >= 0 else { return Errno.last }
        Glibc.close(descriptor)
        return nil
    }

    /// Whether the path still refers to the open file. If the file was removed or replaced, other members would not see
    /// this process's writes.
    var isStillAtPath: Bool { Identity(path) == identity }

    private static let formatVersion: Int64 = 1

    /// Prepares the database with retries, so that members can start simultaneously. Enabling SQLite's WAL mode fails
    /// immediately, regardless of the busy timeout, while another member is enabling it.
    private static func prepare(_ connection: SQLiteConnection, wait: Duration) throws(SQLiteError) {
        var attempts = max(1, wait.inNanoseconds / 10_000_000)
        while true {
            do throws(SQLiteError) { return try prepare(connection) } catch {
                attempts -= 1
                guard error.code == SQLITE_BUSY, attempts > 0 else { throw error }
                try? connection.execute("ROLLBACK")
                DedicatedThread.pause(.milliseconds(10))
            }
        }
    }

    private static func prepare(_ connection: SQLiteConnection) throws(SQLiteError) {
        // Use a small page cache, because a cluster's keys take only a few kilobytes. Flush each commit to disk before
        // acknowledging it.
        try connection.execute("PRAGMA cache_size = -128")
        _ = try connection.query("PRAGMA journal_mode = WAL") { $0.text(0) }
        try connection.execute("PRAGMA synchronous = FULL")
        _ = try connection.query("PRAGMA wal_autocheckpoint = 200") { $0.int(0) }
        let version = try connection.query("PRAGMA user_version") { $0.int(0) }.first ?? 0
        if version == formatVersion { return }
        if version > formatVersion {
            throw SQLiteError(code: SQLITE_ERROR, message: "the file was written by a newer version of patroni-swift")
        }
        try connection.execute("BEGIN IMMEDIATE")
        for statement in schemaStatements { try connection.execute(statement) }
        try connection.execute("COMMIT")
    }

    private static let schemaStatements = [
        """
        CREATE TABLE IF NOT EXISTS keys (
            path TEXT PRIMARY KEY, value TEXT NOT NULL, version INTEGER NOT NULL, session INTEGER
        ) WITHOUT ROWID
        """,
        // Times are CLOCK_BOOTTIME nanoseconds, which are meaningless after a reboot.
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
