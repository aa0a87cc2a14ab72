// The private directory of an upgrade, and the processes that the upgrade starts in it.

import Glibc
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

package struct UpgradeWorkspace: Sendable, Hashable {
    package let path: FilePath

    /// An environment variable that all of the upgrade's processes inherit, so that the agent can identify them even
    /// after it has restarted.
    static let processMarkerEnvironmentVariable = "PG_UPGRADE_WORKSPACE"
    /// pg_upgrade's default port. It is used only in the name of a socket file.
    static let port = 50432
    /// The name of the pg_hba.conf file in the workspace. The file trusts all local connections, which is safe because
    /// only the workspace's owner can access the sockets.
    static let hbaFileName = "local.hba"
    private static let temporarySocketDirectoryPrefix = "/tmp/patroni-upgrade-"

    private var socketLink: FilePath { path.appending("socket") }

    /// The directory for the temporary servers' Unix sockets. The getter performs blocking file I/O.
    var socketDirectory: FilePath { FileReading.linkTarget(socketLink) ?? path }

    /// Creates the workspace, its authentication file and, if necessary, a separate socket directory. This call blocks.
    package func create() throws(FileError) {
        try FileTree.create(path)
        try AtomicFile.write(path.appending(Self.hbaFileName), "local all all trust\n")
        // Use a socket directory in /tmp if the workspace path is too long or contains a comma. A socket path is
        // limited to 107 bytes, and libpq treats a comma as a separator.
        guard path.length > 90 || path.string.utf8.contains(0x2C), socketDirectory == path else { return }
        var template = Array((Self.temporarySocketDirectoryPrefix + "XXXXXX").utf8CString)
        let isLinked = template.withUnsafeMutableBufferPointer { buffer in
            buffer.baseAddress.flatMap { mkdtemp($0) }.map { symlink($0, socketLink.string) == 0 } ?? false
        }
        if !isLinked { throw FileError("create a socket directory for", path, .last) }
    }

    /// Removes the workspace and its socket directory. This call blocks.
    package func remove(deletingLast marker: FilePath? = nil) throws(FileError) {
        let sockets = socketDirectory
        if sockets != path, sockets.string.hasPrefix(Self.temporarySocketDirectoryPrefix) {
            try FileTree.remove(sockets)
        }
        if let marker {
            for name in try FileReading.entryNames(in: path) where name != marker.fileName {
                try FileTree.remove(path.appending(name))
            }
        }
        try FileTree.remove(path)
    }

    /// Runs one of PostgreSQL's tools with the workspace as its working directory.
    func run(
        _ executable: String, _ arguments: [String], with binaries: PostgresBinaries,
        environment: [String: String] = [:], input: String? = nil, by deadline: Moment
    ) async throws(JobFailure) -> ProgramResult {
        // `NOTIFY_SOCKET` is cleared, so that a server cannot report its state to systemd on behalf of the agent.
        let fixed = [Self.processMarkerEnvironmentVariable: path.string, "LC_ALL": "C", "NOTIFY_SOCKET": ""]
        do throws(ProgramError) {
            return try await binaries.run(
                "/bin/sh", ["-c", "cd \"$0\" && exec \"$@\"", path.string, executable] + arguments,
                environment: environment.merging(fixed) { $1 }, input: input, output: .captured(limit: 1 << 20),
                by: deadline)
        } catch .timedOut {
            throw JobFailure("\(executable) timed out")
        } catch .cancelled {
            throw JobFailure("\(executable) was cancelled")
        } catch { throw JobFailure(error.description) }
    }

    /// Runs a tool in the workspace, and throws unless it succeeds.
    func runRequiringSuccess(
        _ executable: String, _ arguments: [String], with binaries: PostgresBinaries,
        environment: [String: String] = [:], by deadline: Moment
    ) async throws(JobFailure) {
        let result = try await run(executable, arguments, with: binaries, environment: environment, by: deadline)
        if result.isSuccess { return }
        let reason = PgUpgrade.errorLines(result.errorOutput).first ?? result.errorSummary
        throw JobFailure("\(executable) failed: \(reason)")
    }

    // MARK: processes

    /// Kills the tools and shuts down the PostgreSQL servers that were started in the workspace, including those from
    /// before an agent restart. `directories` are the data directories in which those servers might be running.
    package func terminateProcesses(on directories: [FilePath], time: any TimeSource) async throws(JobFailure) {
        // A tool might start its server just before it is killed, so the search is repeated. A fast shutdown is tried
        // first, because a server might be running on the production data.
        for signal in [SIGINT, SIGINT, SIGQUIT] {
            let found = await offPool { processes(on: directories) }
            if found.isEmpty { return }
            for (process, isServer) in found { _ = try? process.send(isServer ? signal : SIGKILL) }
            for (process, _) in found { _ = await process.waitForExit(by: time.now + .seconds(15)) }
        }
        if await offPool({ !processes(on: directories).isEmpty }) {
            throw JobFailure("could not terminate the processes that were started in \"\(path)\"")
        }
    }

    /// Returns the processes that were started in the workspace. The children of a postmaster are omitted, because the
    /// postmaster terminates them. This call blocks.
    private func processes(on directories: [FilePath]) -> [(process: ProcessHandle, isServer: Bool)] {
        let name = PostgresProgram.postgres.rawValue
        // Also find postmasters through `postmaster.pid`, in case their environment variables cannot be read.
        let postmasters = directories.compactMap { directory -> Int32? in
            guard let file = PostmasterFile.read(directory), file.socketDirectory == socketDirectory.string,
                case .postmaster(let pid) = file.pidStatus(in: directory, programName: name)
            else { return nil }
            return pid
        }
        return ProcessTable.all().compactMap { entry in
            let isServer = postmasters.contains(entry.pid) || entry.name == name
            guard
                postmasters.contains(entry.pid)
                    || wasStartedInWorkspace(entry) && ProcessTable.sharesFiles(at: path, with: entry.pid),
                !isServer || ProcessTable.entry(entry.parentPID)?.name != entry.name,
                let process = ProcessHandle(pid: entry.pid)
            else { return nil }
            return (process, isServer)
        }
    }

    private func wasStartedInWorkspace(_ process: ProcessEntry) -> Bool {
        // Recognize pg_upgrade by its working directory, because earlier releases did not set `PG_UPGRADE_WORKSPACE`.
        if process.name == UpgradeProgram.upgrade.rawValue,
            ProcessTable.workingDirectory(of: process.pid) == path
        {
            return true
        }
        let environment = (try? FileReading.bytes(FilePath("/proc/\(process.pid)/environ"), limit: 4 << 20)) ?? []
        return environment.split(separator: 0).contains {
            $0.elementsEqual("\(Self.processMarkerEnvironmentVariable)=\(path.string)".utf8)
        }
    }
}
