// Stops, reloads, promotes and kills the postmaster with signals.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension StopMode {
    /// The signal that requests this shutdown mode (HA-315).
    package var signal: Int32 {
        switch self {
        case .smart: SIGTERM
        case .fast: SIGINT
        case .immediate: SIGQUIT
        }
    }
}

extension Postmaster {
    /// Requests a shutdown without waiting. Returns true if the postmaster has already exited.
    func signalStop(_ mode: StopMode) throws(PostmasterError) -> Bool { !(try send(mode.signal)) }

    /// Requests a shutdown and waits until the postmaster exits or the deadline passes.
    package func stop(_ mode: StopMode, by deadline: Moment) async -> StopOutcome {
        do throws(PostmasterError) {
            if try signalStop(mode) { return .stopped }
        } catch { return .failed(error.description) }
        return await process.waitForExit(by: deadline) ? .stopped : .stillRunning
    }

    /// Kills the postmaster and all its descendants without a checkpoint, as a last resort (HA-147). The postmaster is
    /// suspended first, so that it cannot start new processes.
    package func kill(by deadline: Moment) async -> StopOutcome {
        let handle = process
        let children = await offPool { () -> [ProcessHandle] in
            _ = try? handle.send(SIGSTOP)
            return ProcessTable.descendants(of: handle.pid).compactMap { ProcessHandle(pid: $0.pid) }
        }
        do throws(PostmasterError) { _ = try send(SIGKILL) } catch { return .failed(error.description) }
        for child in children { _ = try? child.send(SIGKILL) }
        for process in [handle] + children where !(await process.waitForExit(by: deadline)) { return .stillRunning }
        return .stopped
    }

    /// Makes the server reload its configuration files.
    package func reload() throws(PostmasterError) { try send(SIGHUP, or: "PostgreSQL is not running") }

    /// Wakes PostgreSQL's startup process with SIGHUP. Without this signal, the startup process can miss a promotion
    /// request or a new upstream for as long as `wal_retrieve_retry_interval` (5 s).
    package func wakeStartupProcess() throws(PostmasterError) { try send(SIGHUP, or: "PostgreSQL is not running") }

    /// Requests the promotion of a replica, like `pg_ctl promote --no-wait` (HA-317).
    ///
    /// Once the `promote` file exists, any signal from a child can make the postmaster promote. The lease is therefore
    /// checked immediately before the file is created, and an unused file is removed on failure. The file needs no
    /// fsync, because a starting server removes it.
    package func promote(time: any TimeSource = SystemClock()) async throws(PostmasterError) {
        let (path, permission, process) = (promoteFile, JobToken.current, process)
        let result = await offPool { () -> Result<Void, PostmasterError> in
            func refusal() -> PostmasterError? {
                permission.reasonToAbort(at: time.now, asPrimary: true).map {
                    PostmasterError("not promoting PostgreSQL: \($0)")
                }
            }
            if let refusal = refusal() { return .failure(refusal) }
            do throws(FileError) { try GroupAccess.createFile(path) } catch {
                return .failure(PostmasterError(error.description))
            }
            // Check the lease again, because a slow disk or a suspended host can delay creating the `promote` file. If
            // the lease has expired, withdraw the request by deleting the file. If PostgreSQL has already consumed the
            // file, the promotion is under way and the caller must validate it.
            if let refusal = refusal() { return unlink(path.string) == 0 ? .failure(refusal) : .success(()) }
            var failure = PostmasterError("PostgreSQL is not running")
            do throws(PatroniPlatform.Errno) { if try process.send(SIGUSR1) { return .success(()) } } catch {
                failure = Self.signalError(process, error)
            }
            unlink(path.string)
            return .failure(failure)
        }
        try result.get()
    }

    /// Removes a leftover `promote` file, which remains if an agent was killed before it signalled the postmaster.
    /// While the file exists, any signal from a child process could trigger a promotion.
    func removeLeftoverPromoteFile() async {
        let path = promoteFile
        _ = await offPool(by: time.now + .seconds(1), time: time) { unlink(path.string) }
    }

    private var promoteFile: FilePath { dataDirectory.appending("promote") }

    private func send(_ signal: Int32, or failure: String) throws(PostmasterError) {
        if !(try send(signal)) { throw PostmasterError(failure) }
    }

    /// Sends a signal. Returns false if the process has exited.
    private func send(_ signal: Int32) throws(PostmasterError) -> Bool {
        do throws(PatroniPlatform.Errno) { return try process.send(signal) } catch {
            throw Self.signalError(process, error)
        }
    }

    private static func signalError(_ process: ProcessHandle, _ error: PatroniPlatform.Errno) -> PostmasterError {
        PostmasterError("could not signal the postmaster (PID \(process.pid)): \(error)")
    }
}
