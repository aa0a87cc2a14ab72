// The directories of one recovery, and the processes that it starts in them.

import Glibc
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// Files are changed by subprocesses, which run as PostgreSQL's user even if the caller is root.
package struct RecoveryWorkspace: Sendable {
    /// The data directory that is being restored.
    package let dataDirectory: FilePath
    package let binaries: PostgresBinaries
    package let time: any TimeSource

    /// The private directory for configuration files, logs and lock files.
    package var path: FilePath { dataDirectory.appendingSuffix(".work") }
    var marker: OwnershipMarker { OwnershipMarker(of: path) }
    /// Exists if the recovery has created `dataDirectory`.
    var dataMarker: OwnershipMarker { OwnershipMarker(of: dataDirectory, in: path) }
    var serverConfigurationFile: FilePath { path.appending("postgresql.conf") }
    /// The argument that every server of this recovery has on its command line.
    var serverMarker: String { "--config-file=\(serverConfigurationFile)" }

    /// The name of every shell that this recovery starts.
    private var shellMarker: String { "recovery in \(dataDirectory)" }

    /// Runs a shell script, which receives `arguments` as `$1`, `$2` and so on.
    package func shell(_ script: String, _ arguments: [String], input: String? = nil) async throws(BackupError) {
        let result = try await run(script, arguments, input: input, by: .distantFuture)
        if !result.isSuccess {
            throw BackupError("could not change the files of \"\(dataDirectory)\": \(result.errorSummary)")
        }
    }

    func run(_ script: String, _ arguments: [String], input: String? = nil, by deadline: Moment)
        async throws(BackupError) -> ProgramResult
    {
        do throws(ProgramError) {
            // `NOTIFY_SOCKET` is cleared, so that a server cannot report its state to systemd on behalf of the agent.
            return try await binaries.run(
                "/bin/sh", ["-ec", "cd /; umask 077; " + script, shellMarker] + arguments,
                environment: ["LC_ALL": "C", "NOTIFY_SOCKET": ""], input: input, output: .captured, by: deadline)
        } catch .cancelled {
            throw BackupError.cancelled
        } catch { throw BackupError("\(error)") }
    }

    /// Creates the private directory unless it exists. Throws if it belongs to an operator.
    func create() async throws(BackupError) {
        if await offPool({ marker.exists }) { return }
        try await offPool { () throws(BackupError) in try marker.requireOwnedOrUnused() }
        try await shell(#"mkdir -p -- "$1"; : > "$2"; sync -- "$1""#, [path.string, marker.path.string])
    }

    /// Creates the private directory and the empty data directory. Throws if either belongs to an operator.
    func createWithDataDirectory() async throws(BackupError) {
        try await offPool { () throws(BackupError) in try dataMarker.requireOwnedOrUnused() }
        try await create()
        try await shell(
            #": > "$1"; sync -- "$2"; mkdir -- "$3" || { rm -- "$1"; exit 1; }"#,
            [dataMarker.path.string, path.string, dataDirectory.string])
    }

    /// Removes the private directory, unless it belongs to an operator.
    func removeIfOwned() async throws(BackupError) {
        guard await offPool({ marker.exists }) else { return }
        try await remove(dataMarker.path)
        try await remove(path)
    }

    func write(_ text: String, to file: FilePath) async throws(BackupError) {
        try await shell(#"cat > "$1""#, [file.string], input: text)
    }

    /// Removes a file or a directory tree. Symbolic links are not followed, and an ``OwnershipMarker`` is removed last.
    func remove(_ tree: FilePath) async throws(BackupError) {
        guard await offPool({ FileReading.exists(tree) }) else { return }
        try await shell(
            #"if [ -d "$1" ] && [ ! -L "$1" ]; then rm -rf -- "$1"/*; fi; rm -rf -- "$1""#, [tree.string])
    }

    /// Terminates the servers, shells and pgBackRest processes of this recovery, including those of a caller that was killed.
    func terminateProcesses() async throws(BackupError) {
        let markers = [serverMarker, shellMarker, "--pg1-path=\(dataDirectory)"]
        // An immediate shutdown is tried first, because it releases the server's shared memory.
        for signal in [SIGQUIT, SIGKILL, SIGKILL, SIGKILL] {
            let found = await offPool { () -> [ProcessEntry] in
                let all = ProcessTable.all()
                let marked = all.filter {
                    ProcessTable.commandLine(of: $0.pid).contains(where: markers.contains)
                        && ProcessTable.sharesFiles(at: path, with: $0.pid)
                }
                // A program that the recovery starts has a session of its own, which includes its children.
                let sessions = Set(marked.map(\.pid))
                return all.filter { sessions.contains($0.pid) || sessions.contains($0.sessionID) }
            }
            if found.isEmpty { return }
            let processes = found.compactMap { entry -> ProcessHandle? in
                let process = ProcessHandle(pid: entry.pid)
                _ = try? process?.send(entry.name == FilePath(binaries.path(.postgres)).fileName ? signal : SIGKILL)
                return process
            }
            let deadline = time.now + .seconds(15)
            for process in processes { _ = await process.waitForExit(by: deadline) }
        }
        throw BackupError("could not terminate the processes of an earlier recovery in \"\(dataDirectory)\"")
    }
}

extension BackupError {
    static let cancelled = BackupError("the recovery was cancelled")
}
