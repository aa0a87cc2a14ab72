// Small files that the agents keep in the repository, where they outlast the DCS and are visible to other clusters.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A JSON file in the WAL archive of one database. `archive-push` is the only command that can store a file in every
/// pgBackRest release. It replaces a file that is not a WAL segment, and the retention ignores these names.
enum StanzaNote: String, Sendable {
    case owner = "patroni-owner"
    case restoreTest = "patroni-restore-test"
}

extension PgBackRest {
    /// Returns nil if the note does not exist.
    func read(_ note: StanzaNote, in database: StanzaInfo.Database) async throws(BackupError) -> JSON? {
        let (path, text): (String, String)
        path = "\(archivePath(of: database))/\(note.rawValue)"
        do { text = try await run("repo-get", ["--ignore-missing", path]) } catch  where error.exitStatus == 1 {
            return nil
        }
        guard let json = try? JSON.parse(text) else {
            throw BackupError("could not parse \"\(path)\" in the repository", hint: "Delete that file.")
        }
        return json
    }

    /// Writes the note to the archive of the member's database.
    func write(_ json: JSON, to note: StanzaNote, workDirectory: FilePath) async throws(BackupError) {
        let file = workDirectory.appending(note.rawValue)
        do throws(FileError) {
            try await offPool { () throws(FileError) in
                try FileTree.create(workDirectory)
                try AtomicFile.write(file, json.text() + "\n")
            }
        } catch { throw BackupError("\(error)") }
        try await archivingSynchronously.run("archive-push", [file.string])
    }
}
