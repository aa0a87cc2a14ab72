// Telling the postmaster what to do: stop, reload, promote, die.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension StopMode {
    /// The signal that means this mode to a postmaster (HA-315).
    package var signal: Int32 {
        switch self {
        case .smart: SIGTERM
        case .fast: SIGINT
        case .immediate: SIGQUIT
        }
    }
}

extension Postmaster {
    /// Tells the server to stop without waiting; true when it is gone already.
    func signalStop(_ mode: StopMode) throws(PostmasterError) -> Bool { !(try send(mode.signal)) }

    /// Stops the server and waits for its end until the deadline.
    package func stop(_ mode: StopMode, by deadline: Moment) async -> StopOutcome {
        do throws(PostmasterError) {
            if try signalStop(mode) { return .stopped }
        } catch { return .failed(error.description) }
        return await process.waitForExit(by: deadline) ? .stopped : .stillRunning
    }

    /// Kills the postmaster and every process of it, without a checkpoint: the last resort (HA-147). It is stopped
    /// first so that it can't start others meanwhile.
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

    /// Makes the server read its configuration files again.
    package func reload() throws(PostmasterError) { try send(SIGHUP, or: "PostgreSQL is not running") }

    /// Reminds the startup process of a promote request or a new upstream: it can miss either for `wal_retrieve_retry_interval`
    /// (5 s) when it comes at the wrong moment.
    package func nudge() throws(PostmasterError) { try send(SIGHUP, or: "PostgreSQL is not running") }

    /// Asks a standby to become a primary, as `pg_ctl promote --no-wait` does (HA-317).
    ///
    /// From the moment at which the file exists, any signal of a child can make the postmaster promote. So the permission is
    /// asked right before, and a file that the server has not used by the end is removed. It needs no flushing: a server that
    /// starts removes it.
    package func promote(time: any TimeSource = SystemTime()) async throws(PostmasterError) {
        let (path, permission, process) = (promoteFile, Permission.current, process)
        let result = await offPool { () -> Result<Void, PostmasterError> in
            func refusal() -> PostmasterError? {
                permission.refusal(at: time.now, asPrimary: true).map {
                    PostmasterError("PostgreSQL was not told to promote: \($0)")
                }
            }
            if let refusal = refusal() { return .failure(refusal) }
            do throws(FileError) { try GroupAccess.createFile(path) } catch {
                return .failure(PostmasterError(error.description))
            }
            // Creating the file may have taken long, on a slow disk or a machine that sleeps. If the server has removed the
            // file already, it is promoting: the caller sees that promotion, and judges it.
            if let refusal = refusal() { return unlink(path.string) == 0 ? .failure(refusal) : .success(()) }
            var complaint = PostmasterError("PostgreSQL is not running")
            do throws(PatroniPlatform.Errno) { if try process.send(SIGUSR1) { return .success(()) } } catch {
                complaint = Self.unreachable(process, error)
            }
            unlink(path.string)
            return .failure(complaint)
        }
        try result.get()
    }

    /// Removes the request of an agent that was killed before the server received it: any signal of a child could still promote
    /// the server.
    func withdrawPromotion() async {
        let path = promoteFile
        _ = await offPool(by: time.now + .seconds(1), time: time) { unlink(path.string) }
    }

    private var promoteFile: FilePath { dataDirectory.appending("promote") }

    private func send(_ signal: Int32, or complaint: String) throws(PostmasterError) {
        if !(try send(signal)) { throw PostmasterError(complaint) }
    }

    /// False when the process is gone.
    private func send(_ signal: Int32) throws(PostmasterError) -> Bool {
        do throws(PatroniPlatform.Errno) { return try process.send(signal) } catch {
            throw Self.unreachable(process, error)
        }
    }

    private static func unreachable(_ process: ProcessHandle, _ error: PatroniPlatform.Errno) -> PostmasterError {
        PostmasterError("could not signal the postmaster (pid \(process.pid)): \(error)")
    }
}
