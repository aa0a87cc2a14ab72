// Tracks the directories that pg_basebackup writes to outside the data directory. After a failure, pg_basebackup cleans
// up only the data directory, so the remaining files would block the next attempt.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension ReplicaCreation {
    private static let keptDataHint =
        "If a restore has kept that data, run \"patronictl restore\" with --delete-previous or --delete-copy."

    /// Writes the clone marker, listing the external directories that are still empty. Returns a warning for each
    /// directory that is not empty and will block the clone.
    func recordCloneStart(from source: ServerAddress?, _ arguments: [String] = []) async -> [String] {
        let (data, all) = (server.files.dataDirectory, await destinations(from: source, arguments))
        return await offPool { () -> [String] in
            let nonEmpty = all.filter {
                FileReading.exists($0.path) && (try? FileReading.entryNames(in: $0.path))?.isEmpty != true
            }
            // Keep the directories that an earlier clone recorded in the marker file. A replica creation method with
            // `keep_data` resumes the earlier clone.
            let earlier = CloneMarker.read(data)?.directories ?? []
            do throws(FileError) {
                try CloneMarker.begin(
                    data, directories: all.filter { !nonEmpty.contains($0) && !earlier.contains($0) } + earlier)
            } catch {
                logger.debug("could not write the marker file for the base backup in progress: \(error)")
            }
            return nonEmpty.map { directory in
                let alternative = ", or relocate the tablespace with the basebackup option \"tablespace-mapping\""
                return """
                    directory "\(directory.path)" is not empty and will not be cleared: the agent deletes only files \
                    that it copied there in an earlier base backup. HINT: \(Self.keptDataHint) Otherwise empty the directory if no other \
                    server uses it\(directory.kind == .tablespace ? alternative : "").
                    """
            }
        }
    }

    /// Returns why pg_basebackup could not begin once this member's files are removed, or nil.
    func baseBackupObstacle(from source: ServerAddress) async -> String? {
        do throws(SQLError) {
            _ = try await UpstreamServer(server.settings.replicationConnection(to: source), time: time)
        } catch {
            return "could not open a replication connection to \(source): \(error)"
        }
        let data = server.files.dataDirectory
        let destinations = await destinations(from: source, ToolOptions(baseBackupOptions, forbidden: []).arguments)
        let remaining = await offPool { () -> FilePath? in
            let (own, version) = ((try? ExternalDirectory.all(of: data)) ?? [], DataDirectoryVersion.read(data))
            // A source that accepts only replication connections does not report its tablespaces.
            let assumed = destinations.contains { $0.kind == .tablespace } ? [] : own.filter { $0.kind == .tablespace }
            for directory in destinations + assumed {
                let isOwn = own.contains { FileReading.areSameFile($0.path, directory.path) }
                let names = (try? FileReading.entryNames(in: directory.path)) ?? []
                if let name = names.first(where: { !isOwn || !directory.isClusterFile($0, version: version) }) {
                    return directory.path.appending(name)
                }
            }
            return nil
        }
        return remaining.map {
            """
            a base backup requires empty tablespace and WAL directories, but "\($0)" is not part of this member's data. HINT: \
            \(Self.keptDataHint) Otherwise move it elsewhere. If backups are set up, you can also use --from-repository.
            """
        }
    }

    /// Returns the directories that a clone writes to outside the data directory.
    private func destinations(from source: ServerAddress?, _ arguments: [String]) async -> [ExternalDirectory] {
        var directories: [ExternalDirectory] = []
        if let source {
            directories = await localTablespacePaths(of: source, baseBackupArguments: arguments).map {
                ExternalDirectory(kind: .tablespace, path: FilePath($0))
            }
        }
        for argument in arguments where argument.hasPrefix("--waldir=") {
            directories.append(
                ExternalDirectory(kind: .wal, path: FilePath(String(argument.dropFirst("--waldir=".count)))))
        }
        return directories
    }

    func removeCloneMarker() async {
        let data = server.files.dataDirectory
        await offPool { () -> Void in try? CloneMarker.remove(data) }
    }

    /// Returns the local paths of the source server's tablespaces, or an empty array if the source cannot be queried.
    package func localTablespacePaths(of source: ServerAddress, baseBackupArguments arguments: [String]) async
        -> [String]
    {
        let query = "SELECT pg_catalog.pg_tablespace_location(oid) FROM pg_catalog.pg_tablespace"
        let deadline = time.now + .seconds(5)
        for user in [server.rewindUser, server.settings.replication] {
            let login = ConnectionString(to: source, as: user, database: server.settings.database)
            guard let rows = try? await SQLConnection.queryOnce(login, query, by: deadline, time: time) else {
                continue
            }
            return rows.compactMap { $0[0] }.filter { FilePath($0).isAbsolute }.map {
                Self.mappedTablespaceLocation(of: $0, baseBackupArguments: arguments)
            }
        }
        logger.debug("could not query the source server for its tablespace locations")
        return []
    }

    /// Applies `--tablespace-mapping=OLD=NEW` to a location. An equals sign in a path is escaped with a backslash.
    package static func mappedTablespaceLocation(of location: String, baseBackupArguments arguments: [String]) -> String
    {
        for argument in arguments where argument.hasPrefix("--tablespace-mapping=") {
            var names = [""]
            var rest = argument.dropFirst("--tablespace-mapping=".count)
            while let character = rest.popFirst() {
                if character == "\\", rest.first == "=" {
                    names[names.count - 1].append("=")
                    rest.removeFirst()
                } else if character == "=", names.count == 1 {
                    names.append("")
                } else {
                    names[names.count - 1].append(character)
                }
            }
            let paths = names.map { $0.count > 1 && $0.hasSuffix("/") ? String($0.dropLast()) : $0 }
            if paths.count == 2, paths[0] == location { return paths[1] }
        }
        return location
    }
}
