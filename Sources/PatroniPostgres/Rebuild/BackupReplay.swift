// Supervises the last step of a rebuild from a backup, in which PostgreSQL replays the WAL since that backup.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// PostgreSQL accepts connections long before it has caught up, so it listens on a temporary port until then. Clients that list
/// several hosts try the next one after a refused connection, but not after a rejection by `pg_hba.conf`.
@PostgresActor
package final class BackupReplay {
    /// The number of times that PostgreSQL can exit at the same position. Fewer exits can have a passing cause.
    private static let maximumExits = 3

    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let changes: AsyncStream<Void>.Continuation
    private let time: any TimeSource
    private let log: Logger

    private var target: ReplayTarget?
    private var hasReadTarget = false
    private var isTargetReached = false
    private var failure: String?
    private var exits: (position: LSN?, times: Set<Moment>) = (nil, [])
    private var isCycleScheduled = false
    /// The target of the latest replay that has failed. A backup that began earlier would fail too.
    package private(set) var failedTarget: ReplayTarget?

    init(
        instance: LocalInstance, tracker: PostmasterTracker, connections: ServerConnections,
        changes: AsyncStream<Void>.Continuation,
        time: any TimeSource, log: Logger
    ) {
        (self.instance, self.tracker, self.connections) = (instance, tracker, connections)
        (self.changes, self.time, self.log) = (changes, time, log)
    }

    /// Call it before each start. Returns the port to use instead of the configured one, if the replay is incomplete.
    func prepareStart(asPrimary: Bool) async throws(JobFailure) -> Int? {
        let data = instance.settings.dataDirectory
        guard let stored = await offPool({ ReplayTarget(storedIn: data) }) else { return nil }
        if asPrimary || isTargetReached && stored == target {
            await complete(by: .distantFuture)
            return nil
        }
        guard let port = SystemInfo.freePort() else { throw JobFailure("could not find an unused TCP port") }
        log.info("PostgreSQL listens on port \(port) until it has replayed the WAL since the backup")
        return Int(port)
    }

    /// Has no effect unless a backup is being replayed.
    package func recordFailure(_ reason: String) {
        guard let target, failure == nil else { return }
        (failure, failedTarget) = (reason, target)
    }

    /// Returns `observation` with the state of the replay.
    func addingStatus(to observation: ServerObservation, by deadline: Moment) async -> ServerObservation {
        let data = instance.settings.dataDirectory
        // The data directory is replaced only while the server is stopped.
        if observation.status == .stopped { hasReadTarget = false }
        if !hasReadTarget, time.now < deadline,
            let stored = await offPool(by: deadline, time: time, { ReplayTarget(storedIn: data) })
        {
            hasReadTarget = observation.status != .stopped
            setTarget(observation.directory == .empty ? nil : stored)
        }
        guard let target else { return observation }
        if target.isReached(in: observation) { (isTargetReached, failure) = (true, nil) }
        if isTargetReached, observation.status == .stopped || connections.settings.port == instance.settings.port {
            await complete(by: deadline)
            return observation
        }
        countExit(in: observation)
        var observation = observation
        observation.backupReplay = BackupReplayStatus(target: target.end, failure: failure)
        observation.backupReplay?.needsRestart = isTargetReached
        guard failure == nil, !observation.status.isPrimary else { return observation }
        scheduleCycle()
        if observation.diagnosticConditions.rebuild == nil {
            let done = target.start.lag(behind: observation.status.running?.standby?.replayed ?? target.start).bytes
            let total = max(1, target.start.lag(behind: target.end).bytes)
            observation.diagnosticConditions.rebuild = RebuildProgress(
                .replay, percentage: Int(min(done, total) * 100 / total))
        }
        return observation
    }

    private func complete(by deadline: Moment) async {
        let file = AgentFile.replayTarget.path(in: instance.settings.dataDirectory)
        guard await offPool(by: deadline, time: time, { (try? DurableFile.remove(file)) != nil }) == true else {
            return
        }
        if target != nil { log.info("the rebuild from the backup is complete") }
        setTarget(nil)
    }

    private func setTarget(_ new: ReplayTarget?) {
        if new != target { (target, isTargetReached, failure, exits) = (new, false, nil, (nil, [])) }
    }

    private func countExit(in observation: ServerObservation) {
        guard observation.status == .stopped, let exit = tracker.lastExitTime,
            case .initialized(let control) = observation.directory, control.state != .shutDownInRecovery
        else { return }
        if exits.position != control.minimumRecoveryEnd { exits = (control.minimumRecoveryEnd, []) }
        if exits.times.count < Self.maximumExits { exits.times.insert(exit) }
        if exits.times.count == Self.maximumExits {
            recordFailure("PostgreSQL has exited \(Self.maximumExits) times without progress")
        }
    }

    /// Publishes the progress and the end of the rebuild sooner than `loop_wait` would.
    private func scheduleCycle() {
        if exchange(&isCycleScheduled, with: true) { return }
        Task {
            await time.sleep(until: time.now + .seconds(2))
            isCycleScheduled = false
            changes.yield()
        }
    }
}
