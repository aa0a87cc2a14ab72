// Checks whether PostgreSQL is still active while the status query fails, so that a primary that is only busy is not
// killed.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

actor LivenessMonitor {
    /// An uninterrupted series of failed status queries.
    private struct Outage {
        var postmaster: Postmaster
        var began: Moment
        var failure: StatusFailure
        var sample: ActivitySample?
        /// The oldest sample since which a process has been stuck, or else the latest one.
        var stuckSince: ActivitySample?
        /// Whether ``sample`` has been compared with an earlier one.
        var hasComparedSamples = false
        var lastSignOfLife: (sign: SignOfLife, at: Moment)?
        /// When PostgreSQL last responded from memory, which does not show that it can write.
        var respondedAt: Moment?
        /// See ``ActivitySample/isVolumeSaturated(since:)``.
        var saturatedAt: Moment?
        /// See ``ActivitySample/isInconclusive``.
        var inconclusiveAt: Moment?

        var liveness: PrimaryLiveness {
            if let respondedAt, lastSignOfLife.map({ respondedAt - $0.at >= evidenceLifetime }) ?? true {
                let progress = [lastSignOfLife?.at, saturatedAt].compactMap(\.self).max()
                return .respondedWithoutStorage(at: respondedAt, lastSignOfLife: progress)
            }
            return lastSignOfLife.map { .seen($0.sign, at: $0.at) } ?? .noSignOfLife
        }
    }

    /// How long after the first failed status query a login in progress still counts as evidence of activity. The limit
    /// covers DNS and LDAP timeouts. If logins take longer and no session is working, the server is effectively down.
    private static let slowLoginLimit: Duration = .seconds(15)
    /// How long a process can wait for one lightweight lock before working sessions no longer count as activity. A running
    /// report or a pool's empty query needs no such lock, and so continues while every other command hangs.
    private static let stuckProcessLimit: Duration = .seconds(10)
    /// How long evidence of server activity stays valid. The value is shorter than any timeout for killing an
    /// unresponsive primary.
    private static let evidenceLifetime: Duration = .seconds(4)

    private let time: any TimeSource
    private var outage: Outage?
    /// Resolves when the activity sample that is being taken is complete. Only one sample is taken at a time, so that a
    /// hung volume blocks only one thread.
    private var sampleInProgress: PendingValue<Void>?

    init(time: any TimeSource) { self.time = time }

    func reset() { outage = nil }

    /// Runs `query`, and starts to observe the server's activity if the response is late. The caller must then call
    /// ``reset()`` or ``record(_:of:)``, depending on the result.
    nonisolated func observingIfSlow<Value: Sendable>(
        _ postmaster: Postmaster?, _ query: @Sendable () async -> Value
    ) async -> Value {
        guard let postmaster else { return await query() }
        let observation = Mutex<Task<Void, Never>?>(nil)
        let alarm = time.alarm(at: time.now + PrimaryLiveness.observationDelay) {
            observation.withLock { $0 = Task { await self.beginObserving(postmaster) } }
        }
        let value = await query()
        alarm.cancel()
        await observation.withLock { $0 }?.value
        return value
    }

    private func beginObserving(_ postmaster: Postmaster) {
        if outage?.postmaster.pid != postmaster.pid { record(.noResponse, of: postmaster) }
    }

    /// Records a failed status query and starts an activity sample. The sample is taken in the background, because the
    /// failed query has already used up the caller's time.
    func record(_ failure: StatusFailure, of postmaster: Postmaster) {
        if outage?.postmaster.pid != postmaster.pid {
            outage = Outage(postmaster: postmaster, began: time.now, failure: failure)
        }
        // A storage fault is not replaced by a later, less specific failure such as a timeout.
        if outage?.failure != .storageFault { outage?.failure = failure }
        if failure == .storageFault { outage?.respondedAt = time.now }
        startSample()
    }

    /// A failover would lose those commits, whereas they return with the storage.
    func recordUnflushedCommits() { outage?.lastSignOfLife = (.unflushedCommits, time.now) }

    /// Returns the most recent evidence that the server is active. If that evidence is missing or outdated, this method
    /// first runs the test query `query` and takes a new activity sample.
    func checkLiveness(
        _ postmaster: Postmaster, by deadline: Moment, query: @Sendable (Moment) async -> Bool
    ) async -> PrimaryLiveness {
        if outage?.postmaster.pid != postmaster.pid { record(.noResponse, of: postmaster) }
        if case .seen(_, let at)? = outage?.liveness, time.now - at < Self.evidenceLifetime {
            return outage?.liveness ?? .noSignOfLife
        }
        // The query is skipped if the postmaster is suspended, because waiting would delay the failover.
        let isStopped = await offPool(by: deadline) { ProcessTable.entry(postmaster.pid)?.isSuspended == true } ?? false
        let hasAnswered = isStopped ? false : await query(time.now + (deadline - time.now) / 2)
        let isSampled = await startSample()?.value(by: deadline, time: time) != nil
        if hasAnswered, isSampled, outage?.failure != .storageFault {
            outage?.lastSignOfLife = (.querySucceeded, time.now)
        } else if hasAnswered {
            outage?.respondedAt = time.now
        } else if !isSampled || outage?.hasComparedSamples != true || wasInconclusiveRecently,
            outage?.respondedAt == nil
        {
            return .unknown(lastSignOfLife: outage?.lastSignOfLife?.at)
        }
        return outage?.liveness ?? .noSignOfLife
    }

    private var wasInconclusiveRecently: Bool {
        outage?.inconclusiveAt.map { time.now - $0 < Self.evidenceLifetime } ?? false
    }

    @discardableResult
    private func startSample() -> PendingValue<Void>? {
        guard sampleInProgress == nil, let postmaster = outage?.postmaster else { return sampleInProgress }
        let done = PendingValue<Void>()
        sampleInProgress = done
        Task { [time] in
            let sample = await offPool {
                ActivitySample(
                    postmaster: postmaster.pid, walDirectory: postmaster.dataDirectory.appending("pg_wal"),
                    sampledAt: time.now
                )
            }
            add(sample)
            sampleInProgress = nil
            done.resolve(())
        }
        return done
    }

    private func add(_ sample: ActivitySample) {
        guard let current = outage, sample.sampledAt >= current.began else { return }
        outage?.sample = sample
        outage?.hasComparedSamples = current.sample != nil
        if sample.isInconclusive { outage?.inconclusiveAt = sample.sampledAt }
        if current.sample.map(sample.isVolumeSaturated) == true { outage?.saturatedAt = sample.sampledAt }
        let stuckSince = current.stuckSince.flatMap { sample.hasStuckProcess(since: $0) ? $0 : nil } ?? sample
        outage?.stuckSince = stuckSince
        guard let earlier = current.sample, let sign = sample.signOfLife(since: earlier, failure: current.failure),
            sign != .loginInProgress || sample.sampledAt - current.began < Self.slowLoginLimit,
            sign != .sessionsWorking || sample.sampledAt - stuckSince.sampledAt < Self.stuckProcessLimit
        else { return }
        outage?.lastSignOfLife = (sign, sample.sampledAt)
    }
}
