// A recovered database that keeps running next to the cluster, so that an operator can copy rows from it.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The server is a ``RecoveryServer`` that outlives the agent. Its own configuration files are replaced, so that it is
/// also isolated if an operator starts it manually.
struct RestoredCopy: Sendable {
    /// It is written last, so a directory without a record is an interrupted recovery.
    struct Record: Sendable, Codable {
        var request: RestoreRequest
        var summary: String
        /// The parameters that the copy takes from its source.
        var settings: [String: String]

        private enum CodingKeys: String, CodingKey { case request, summary, settings = "library_settings" }
    }

    static let suffix = ".copy"
    private static let recordName = "copy"
    /// The maximum length of a directory that contains a Unix socket.
    private static let maximumSocketDirectoryLength = 90

    let recovery: Recovery

    private var recordFile: FilePath { recovery.workspace.path.appending(Self.recordName) }

    /// Returns the directory of the member's copy, or nil if it has none. This call blocks.
    static func find(nextTo dataDirectory: FilePath) -> FilePath? {
        let directory = FileReading.resolvingLinksInExistingPart(of: dataDirectory).appendingSuffix(suffix)
        return FileReading.exists(directory.appendingSuffix(".work").appending(recordName)) ? directory : nil
    }

    /// Returns nil only if the record does not exist. An operator might have stored rows in a copy, so a record that
    /// cannot be read must not cause its deletion.
    func readRecord() async throws(BackupError) -> Record? {
        try await offPool { () throws(BackupError) in
            do {
                return try JSON.parse(FileReading.text(recordFile)).decoded(Record.self)
            } catch let error as FileError where error.isNotFound {
                return nil
            } catch {
                throw BackupError(
                    "could not read \"\(recordFile)\", which describes the restored copy: \(error)",
                    hint: "To delete the copy, run \"patronictl restore --delete-copy\".")
            }
        }
    }

    /// Removes the files of a recovery, unless it has resulted in a copy. Returns whether there were any.
    @discardableResult
    func removeIfIncomplete() async throws(BackupError) -> Bool {
        guard await offPool({ recovery.workspace.marker.exists }), try await readRecord() == nil else { return false }
        try await recovery.remove()
        return true
    }

    /// Separates the result of the recovery from the cluster, and keeps it.
    func keep(_ record: Record, database: String) async throws(BackupError) {
        // DROP SUBSCRIPTION would otherwise drop the cluster's slot on the publisher.
        try await server(record).execute(
            ["UPDATE pg_catalog.pg_subscription SET subenabled = false, subslotname = NULL"], in: database)
        let workspace = recovery.workspace
        try await workspace.shell(
            #"cd "$1"; rm -f patroni.* pg_wal/archive_status/*.ready; : > postgresql.auto.conf; ln -sf -- "$2" postgresql.conf"#,
            [recovery.directory.string, workspace.serverConfigurationFile.string])
        let text = ((try? JSON(encoding: record)) ?? .null).text()
        do throws(FileError) {
            try await offPool { () throws(FileError) in try AtomicFile.write(recordFile, text) }
        } catch { throw BackupError("\(error)") }
    }

    /// Starts the server unless it is running, and returns the options with which a client on this host connects.
    func start(_ record: Record, user: String) async throws(BackupError) -> String {
        try await server(record).startDetached()
        let directory = recovery.directory.string
        let isShort = directory.utf8.count <= Self.maximumSocketDirectoryLength
        let words =
            (isShort ? ["psql", "-h", directory] : ["env", "-C", directory, "psql", "-h", "/proc/self/cwd"])
            + ["-p", "5432", "-U", user, "-d", "postgres"]
        return words.map { word in
            word.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) }
                ? word : word.quotedForShell
        }.joined(separator: " ")
    }

    func remove() async throws(BackupError) {
        if await offPool({ recovery.workspace.marker.exists }) { try await recovery.workspace.remove(recordFile) }
        try await recovery.remove()
    }

    private func server(_ record: Record) async throws(BackupError) -> RecoveryServer {
        let workspace = RecoveryWorkspace(
            dataDirectory: recovery.directory, binaries: try await binaries(), time: recovery.time)
        return RecoveryServer(workspace: workspace, settings: record.settings.merging(["archive_mode": "off"]) { $1 })
    }

    /// After a major upgrade of the cluster, the copy needs the binaries with which it last ran.
    private func binaries() async throws(BackupError) -> PostgresBinaries {
        let (version, commandLine) = await offPool { [directory = recovery.directory] in
            (DataDirectoryVersion.read(directory), try? FileReading.text(directory.appending("postmaster.opts")))
        }
        var binaries = recovery.workspace.binaries
        let deadline = recovery.time.now + .seconds(60)
        guard let version, await binaries.majorVersion(by: deadline) != version,
            let program = commandLine?.split(separator: " \"").first
        else { return binaries }
        binaries.binDirectory = FilePath(String(program)).parent
        if await binaries.majorVersion(by: deadline) == version { return binaries }
        throw BackupError(
            "could not start the copy: \"\(binaries.binDirectory)\" no longer has PostgreSQL \(version)",
            hint: "Install that version again, or run \"patronictl restore --delete-copy\".")
    }
}
