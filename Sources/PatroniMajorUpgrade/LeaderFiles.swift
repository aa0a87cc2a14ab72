// Reads files in the leader's data directory through an authenticated PostgreSQL connection.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// It requires only the privileges of pg_rewind.
struct LeaderFiles: Sendable {
    private static let timeout = Duration.seconds(120)

    let hasChecksums: Bool
    private let session: SQLConnection
    private let time: any TimeSource

    /// Connects as the rewind user, or else as the superuser.
    init(of leader: ServerAddress, for server: LocalServer, time: any TimeSource) async throws(JobFailure) {
        var failures: [String] = []
        for user in [server.settings.rewind, server.settings.superuser].compactMap(\.self) {
            let deadline = time.now + .seconds(30)
            do throws(SQLError) {
                let login = ConnectionString(to: leader, as: user, database: server.settings.database)
                let session = try await SQLConnection.open(login, by: deadline, time: time)
                _ = try await session.readFile("PG_VERSION", from: 0, count: 1, by: deadline)
                let checksums = try await session.query("SHOW data_checksums", by: deadline).first?[0]
                (self.session, self.time, hasChecksums) = (session, time, checksums == "on")
                return
            } catch { failures.append("\(error)") }
        }
        throw JobFailure(
            """
            it could not read files on the leader as the rewind user or the superuser: \
            \(failures.joined(separator: "; ")). HINT: Set up a rewind user, and admit it in pg_hba.
            """
        )
    }

    func download(_ path: String, to file: FilePath) async throws(JobFailure) {
        guard try await session.download(path, to: file, timeout: Self.timeout, time: time) != nil else {
            throw JobFailure("the leader has no file \"\(path)\"")
        }
    }

    func close() async { await session.close() }
}
