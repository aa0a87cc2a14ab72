// A real PostgreSQL under the agent's own management, for one test.

import Glibc
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniAgent
@testable import PatroniClusterModel
@testable import PatroniPorts
@testable import PatroniPostgres

/// A database of its own for one test.
struct OwnPostgres {
    let directory: String
    let database: LocalDatabase
    /// As the configuration has them.
    let settings: PostgresSettings

    /// Whose postmaster takes two seconds to start, with the stopped database of a primary. `more`: settings with a comma
    /// before them; `isEmpty`: there is no database yet.
    init(_ more: String = "", isEmpty: Bool = false) async throws {
        var template = Array("/tmp/patroni-contract.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw Errno.last }
        directory = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        if geteuid() == 0, let user = SystemUser.named("postgres") { _ = chown(directory, user.id, gid_t.max) }
        let installed = InstalledServer.folder
        var programs = PostgresBinaries(binDirectory: try FilePath(Self.slowPrograms(installed, directory + "/bin")))
        if geteuid() == 0 {
            programs.commandPrefix = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"]
        }
        let port = TestPorts.next()
        let text = """
            {"scope": "contract", "name": "alpha", "embedded": {"path": "\(directory)/store.db"},
             "restapi": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1"},
             "postgresql": {"listen": "127.0.0.1:\(port)", "connect_address": "127.0.0.1:\(port)",
                            "data_dir": "\(directory)/data", "bin_dir": "\(programs.binDirectory)",
                            "pgpass": "\(directory)/pgpass", "use_unix_socket": true,
                            "parameters": {"unix_socket_directories": "\(directory)", "fsync": "off"}\(more),
                            "authentication": {"superuser": {"username": "postgres"},
                                               "replication": {"username": "postgres"}}}}
            """
        let loader = ConfigurationLoader(path: nil, environment: ["PATRONI_CONFIGURATION": text])
        let keeper = try LayeredConfiguration(
            loader: loader, loaded: try loader.load(),
            at: PathResolutionContext(homeDirectory: "/tmp", workingDirectory: "/tmp")
        )
        var logger = Logger(label: "contract")
        logger.logLevel = .critical
        if !isEmpty {
            let made = try await programs.run(
                "\(installed)/initdb", ["-D", "\(directory)/data", "--no-sync", "-A", "trust", "-U", "postgres"],
                by: SystemClock().now + .seconds(600))
            try #require(made.isSuccess, "\(made.errorOutput)")
        }
        settings = keeper.local.postgres
        database = await DatabaseFactory.make(
            BaseComponents(
                keeper.local, cluster: keeper.cluster, time: SystemClock(), logger: logger, binaries: programs))
    }

    /// PostgreSQL's programs, with a postmaster that takes two seconds to start: time enough to call it off.
    private static func slowPrograms(_ installed: String, _ directory: String) throws -> String {
        try FileTree.create(FilePath(directory), mode: 0o755)
        for name in try FileReading.entryNames(in: FilePath(installed)) where name != "postgres" {
            symlink("\(installed)/\(name)", "\(directory)/\(name)")
        }
        let script = "case \"$*\" in *--config-file=*) sleep 2;; esac\nexec \(installed)/postgres \"$@\"\n"
        try AtomicFile.write(FilePath(directory + "/postgres"), "#!/bin/sh\n" + script, mode: 0o755)
        return directory
    }

    func remove() async {
        try? await database.server.postmaster.stop(.immediate, by: SystemClock().now + .seconds(10))
        try? FileTree.remove(FilePath(directory))
    }
}
