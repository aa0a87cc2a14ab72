// A data directory that is initialized once per test process, because a copy is much cheaper than initdb.

import Glibc
import PatroniPlatform
import Synchronization
import SystemPackage
import Testing

@testable import PatroniPostgres

final class DataDirectoryTemplate: Sendable {
    private let creation: Task<String, any Error>

    /// - Parameter create: Returns a temporary directory whose subdirectory `data` is the template. The directory is
    ///   removed when the process exits.
    init(_ create: @escaping @Sendable () async throws -> String) {
        creation = Task {
            let directory = try await create()
            directoriesToRemove.withLock { $0.append(directory) }
            atexit { directoriesToRemove.withLock { try? FileTree.remove(FilePath($0.removeLast())) } }
            return directory + "/data"
        }
    }

    /// All copies have the same system identifier.
    func copy(to target: FilePath) async throws {
        var programs = installedPrograms
        programs.commandPrefix = []
        let result = try await programs.run("cp", ["-a", try await creation.value, target.string], by: soon(60))
        try #require(result.isSuccess, "\(result.errorOutput)")
    }
}

private let directoriesToRemove = Mutex<[String]>([])
