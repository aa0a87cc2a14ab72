// Tracks which postmaster process serves the data directory.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Owns the handle of the current postmaster, and registers every postmaster with the fencer as soon as it exists.
@PostgresActor
package final class PostmasterTracker {
    private let instance: LocalInstance
    private let fencer: FencerGuard?
    private let changes: AsyncStream<Void>.Continuation
    private let time: any TimeSource
    private let log: Logger

    /// The postmaster that was last started or discovered. The process might have exited since.
    private(set) var postmaster: Postmaster? {
        didSet { if let postmaster { fencer?.setPostmaster(postmaster.process) } }
    }
    /// Why the last search could not determine whether a postmaster is running, or nil if the search was conclusive.
    private(set) var postmasterLookupError: String? {
        didSet { if postmasterLookupError != oldValue { fencer?.setPostmasterLookupError(postmasterLookupError) } }
    }
    /// When a postmaster last exited. The value is reset to nil after the agent itself has stopped PostgreSQL.
    private(set) var lastExitTime: Moment?
    /// The last postmaster that the agent stopped. Its exit can be reported after ``recordStop()``.
    private var stoppedPID: Int32?
    private var isDiscoverySuspended = false
    /// The postmaster that was just started and might have no signal handlers yet. SIGHUP would terminate it.
    private var unreadyPID: Int32?
    private var isReloadDeferred = false

    init(
        instance: LocalInstance, fencer: FencerGuard?, changes: AsyncStream<Void>.Continuation, time: any TimeSource,
        log: Logger
    ) {
        self.instance = instance
        self.fencer = fencer
        self.changes = changes
        self.time = time
        self.log = log
    }

    /// The current postmaster, or nil if there is none or it has exited.
    var runningPostmaster: Postmaster? { postmaster?.hasExited == false ? postmaster : nil }
    package var isRunning: Bool { runningPostmaster != nil }

    package func sampleReplayActivity() async -> ReplayActivity {
        guard let pid = await runningPostmaster?.children().first(where: \.isStartupProcess)?.pid else {
            return ReplayActivity()
        }
        return await offPool { ReplayActivity(startupProcess: pid) }
    }

    /// Searches for a running postmaster that this agent did not start, and returns it. Returns nil if there is none or
    /// if it is already being tracked.
    func discover(by deadline: Moment) async -> Postmaster? {
        if isDiscoverySuspended || isRunning { return nil }
        let search = await Postmaster.find(
            dataDirectory: instance.settings.dataDirectory, binaries: instance.binaries, by: deadline, time: time)
        // A start or a concurrent search might have recorded a postmaster during the search.
        if isDiscoverySuspended || isRunning { return nil }
        switch search {
        case .found(let found): (postmaster, postmasterLookupError) = (found, nil)
        case .stopped: (postmaster, postmasterLookupError) = (nil, nil)
        case .inconclusive(let reason): (postmaster, postmasterLookupError) = (nil, reason)
        }
        guard let postmaster else { return nil }
        log.info("found a running PostgreSQL server (PID \(postmaster.pid))")
        watchForExit(of: postmaster)
        return postmaster
    }

    /// Runs `body` while ``discover(by:)`` is disabled, so that a server process that `body` starts is not mistaken for
    /// the member's postmaster. If `condition` is false, discovery stays enabled.
    package func withDiscoverySuspended<Value, Failure>(
        if condition: Bool = true, _ body: @PostgresActor () async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        isDiscoverySuspended = condition
        defer { isDiscoverySuspended = false }
        return try await body()
    }

    /// Starts a postmaster and makes it the current one. The method does not wait until the server accepts connections.
    func spawn(_ launch: PostmasterLaunch, asPrimary: Bool) async throws(JobFailure) -> Postmaster {
        isDiscoverySuspended = true
        defer { isDiscoverySuspended = false }
        let started: Postmaster
        do throws(PostmasterError) {
            started = try await Postmaster.start(launch, asPrimary: asPrimary, binaries: instance.binaries, time: time)
        } catch { throw JobFailure(error.description) }
        (postmaster, postmasterLookupError) = (started, nil)
        (unreadyPID, isReloadDeferred) = (started.pid, false)
        watchForExit(of: started)
        Task { await reloadWhenSignalsAreHandled(by: started) }
        return started
    }

    /// Forgets the postmaster after the agent has stopped it.
    func recordStop() {
        stoppedPID = postmaster?.pid
        postmaster = nil
        lastExitTime = nil
    }

    /// Signals the postmaster, if there is one, to reload its configuration files. If it has just been started, the
    /// signal is sent as soon as that is safe.
    func reload() throws(JobFailure) {
        guard let postmaster else { return }
        if postmaster.pid == unreadyPID { return isReloadDeferred = true }
        do throws(PostmasterError) { try postmaster.reload() } catch { throw JobFailure(error.description) }
    }

    /// PostgreSQL installs its signal handlers before it writes postmaster.pid.
    private func reloadWhenSignalsAreHandled(by started: Postmaster) async {
        while !started.hasExited, await started.pidFile(by: time.now + .seconds(1)) == nil {
            _ = await started.process.waitForExit(by: time.now + .milliseconds(10), time: time)
        }
        guard unreadyPID == started.pid else { return }
        unreadyPID = nil
        if isReloadDeferred { try? reload() }
    }

    /// Terminates processes that a previous postmaster left behind. Returns whether all of them have exited.
    func terminateOrphans() async -> Bool {
        await Postmaster.terminateOrphans(
            dataDirectory: instance.settings.dataDirectory, binaries: instance.binaries, by: time.now + .seconds(10),
            time: time)
    }

    private func watchForExit(of postmaster: Postmaster) {
        Task {
            await postmaster.waitForExit()
            if postmaster.pid != stoppedPID { lastExitTime = time.now }
            changes.yield()
        }
    }
}
