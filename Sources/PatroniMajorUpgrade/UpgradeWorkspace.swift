// The private directory of an upgrade, and the processes that the upgrade starts in it.

import Glibc
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct UpgradeWorkspace: Sendable, Hashable {
    let path: FilePath

    /// Inherited by everything that the upgrade starts, so that a later agent can identify those processes.
    static let marker = "PG_UPGRADE_WORKSPACE"
    /// pg_upgrade's default. It only names a socket file.
    static let port = 50432
    /// An authentication file, relative to the workspace. Only the workspace's owner can reach the sockets that it applies to.
    static let localAccess = "local.hba"
    private static let temporaryPrefix = "/tmp/patroni-upgrade-"

    private var socketLink: FilePath { path.appending("socket") }

    /// Blocking.
    var socketDirectory: FilePath { FileReading.link(socketLink) ?? path }

    /// Blocking.
    func create() throws(FileError) {
        try FileTree.create(path)
        try AtomicFile.write(path.appending(Self.localAccess), "local all all trust\n")
        // A socket path has at most 107 bytes, and libpq takes a comma for a separator.
        guard path.length > 90 || path.string.utf8.contains(0x2C), socketDirectory == path else { return }
        var template = Array((Self.temporaryPrefix + "XXXXXX").utf8CString)
        let isLinked = template.withUnsafeMutableBufferPointer { buffer in
            buffer.baseAddress.flatMap { mkdtemp($0) }.map { symlink($0, socketLink.string) == 0 } ?? false
        }
        if !isLinked { throw FileError("create a socket directory for", path, .last) }
    }

    /// Blocking.
    func remove() throws(FileError) {
        let sockets = socketDirectory
        if sockets != path, sockets.string.hasPrefix(Self.temporaryPrefix) { try FileTree.remove(sockets) }
        try FileTree.remove(path)
    }

    /// Runs one of PostgreSQL's tools with the workspace as its working directory.
    func run(
        _ executable: String, _ arguments: [String], with programs: PostgresPrograms,
        environment: [String: String] = [:], input: String? = nil, by deadline: Moment
    ) async throws(JobFailure) -> ProgramResult {
        // A server must not report its state to systemd in the agent's name.
        let fixed = [Self.marker: path.string, "LC_ALL": "C", "NOTIFY_SOCKET": ""]
        do throws(ProgramError) {
            return try await programs.run(
                "/bin/sh", ["-c", "cd \"$0\" && exec \"$@\"", path.string, executable] + arguments,
                environment: environment.merging(fixed) { $1 }, input: input, output: .captured(limit: 1 << 20),
                by: deadline)
        } catch .timedOut {
            throw JobFailure("\(executable) timed out")
        } catch .cancelled {
            throw JobFailure("\(executable) was cancelled")
        } catch { throw JobFailure(error.description) }
    }

    /// The same, and throws unless the tool succeeds.
    func require(
        _ executable: String, _ arguments: [String], with programs: PostgresPrograms,
        environment: [String: String] = [:], by deadline: Moment
    ) async throws(JobFailure) {
        let result = try await run(executable, arguments, with: programs, environment: environment, by: deadline)
        if result.isSuccess { return }
        let reason = PgUpgrade.errorLines(result.errorOutput).first ?? result.complaint
        throw JobFailure("\(executable) failed: \(reason)")
    }

    // MARK: processes

    /// Kills the tools and shuts down the servers that were started in this workspace, also by an earlier agent.
    /// `directories`: the data directories on which those servers might run.
    func terminateProcesses(on directories: [FilePath], time: any TimeSource) async throws(JobFailure) {
        // A tool might start its server just before it is killed, so the search is repeated. A fast shutdown comes first,
        // because a server might be running on the cluster's own data.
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

    /// Server processes other than postmasters are left to their postmaster. Blocking.
    private func processes(on directories: [FilePath]) -> [(process: ProcessHandle, isServer: Bool)] {
        let name = PostgresProgram.postgres.rawValue
        // The PID file identifies a server whose environment is not readable.
        let postmasters = directories.compactMap { directory -> Int32? in
            guard let file = PostmasterFile.read(directory), file.socketDirectory == socketDirectory.string,
                case .postmaster(let pid) = file.owner(in: directory, programName: name)
            else { return nil }
            return pid
        }
        return ProcessTable.all().compactMap { entry in
            let isServer = postmasters.contains(entry.pid) || entry.name == name
            guard postmasters.contains(entry.pid) || wasStartedHere(entry),
                !isServer || ProcessTable.entry(entry.parent)?.name != entry.name,
                let process = ProcessHandle(pid: entry.pid)
            else { return nil }
            return (process, isServer)
        }
    }

    private func wasStartedHere(_ process: ProcessEntry) -> Bool {
        // Earlier releases set no marker.
        if process.name == UpgradeProgram.upgrade.rawValue,
            ProcessTable.workingDirectory(of: process.pid) == path
        {
            return true
        }
        let environment = (try? FileReading.bytes(FilePath("/proc/\(process.pid)/environ"), limit: 4 << 20)) ?? []
        return environment.split(separator: 0).contains { $0.elementsEqual("\(Self.marker)=\(path.string)".utf8) }
    }
}
