// Long tasks: one at a time, beside the turns, each ending in an outcome for the rules.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Starts a job; the rules make sure that none is running, so that never two of them touch PostgreSQL (HA-386). Returns where
    /// its outcome will stand: the job can be over, and the next one under way, before the caller asks. Nil: another one runs.
    @discardableResult
    func begin(_ job: Job) -> PendingAnswer<JobOutcome>? {
        guard let order = jobs.begin(job, at: now) else { return nil }
        publishStatusBoard()
        lease.begins(job)
        let task = Task {
            let outcome = await Permission.$current.withValue(order.permission) { await self.body(of: job) }
            // What fails after the job was called off says nothing about the server.
            let isVoid = order.permission.isCalledOff && outcome != .succeeded
            self.ended(job, order.number, isVoid ? .cancelled : outcome)
        }
        jobs.runs(in: task)
        return order.ending
    }

    /// Does nothing for a job that was given up (``cancelJob()``): that one has ended before.
    private func ended(_ job: Job, _ number: Int, _ outcome: JobOutcome) {
        guard jobs.isRunning(number) else { return }
        if case .failed(let why) = outcome { log.error("\(memory.whole(of: job).name) failed: \(why)") }
        let took = now - (self.job?.since ?? now)
        record(.ended(job, outcome, took: took))
        lookForLoss(after: job, took: took)
        switch job {
        case .bootstrap, .bootstrapStandbyLeader, .clone, .reinitialize, .reinitializeFromLeader, .upgrade:
            configuration.forgetCopy()
            notes.notedOthers(false)
        default: break
        }
        let ending = jobs.end(with: outcome)
        lease.ends(job)
        ending.give(outcome)
        // HA-165
        wakeUps.wake(.job)
    }

    /// The rules learn of ended jobs at the beginning of a turn, never in the middle of one: what that turn has looked at
    /// may be from before the end.
    func closeEndedJobs() {
        for ended in jobs.takeEnded() { memory.ended(ended.job, ended.outcome, at: now, settings: settings) }
    }

    /// How long a job that was called off may take to end. A program that fills or rewrites the data directory must be gone
    /// before the next one works there.
    private static func cancelLimit(_ job: Job) -> Duration {
        switch job {
        case .clone, .reinitialize, .reinitializeFromLeader, .rewind, .upgrade: .seconds(20)
        default: .seconds(3)
        }
    }

    /// Ends the running job and waits until nothing of it is left, but not for ever: the stop of a primary may come next. From
    /// now on the job has no further effect. Returns its outcome, which may be from before this call.
    @discardableResult
    func cancelJob() async -> JobOutcome {
        if let running = jobs.callOff() {
            let limit = now + Self.cancelLimit(running.job)
            if await abandoning(by: limit, time: parts.time, { await running.task.value }) == nil {
                log.error("\(running.job.name) was called off and does not end; going on without waiting for it")
                ended(running.job, running.number, .cancelled)
            }
        }
        let outcome = jobs.lastOutcome ?? .cancelled
        closeEndedJobs()
        return outcome
    }

    private func body(of job: Job) async -> JobOutcome {
        do throws(JobFailure) {
            switch job {
            case .bootstrap: try await bootstrap()
            case .bootstrapStandbyLeader: try await bootstrapStandbyLeader()
            case .clone(let source): try await clone(from: source)
            case .start(let mode): try await start(mode)
            case .promote: return try await promote()
            case .demote(let demotion): try await demote(demotion)
            case .restart(let timeout): try await restart(timeout: timeout)
            case .reinitialize where hasOldCluster, .reinitializeFromLeader where hasOldCluster:
                try await replaceOldCluster()
            case .reinitialize(let source):
                _ = try await programsOfNewVersion()
                try await empty(for: source)
                try await clone(from: source)
            case .reinitializeFromLeader(let leader):
                let leader = try member(leader)
                _ = try await programsOfNewVersion()
                try await empty(for: .leader(leader.name))
                try await followUpgrade()
                try await parts.server.bootstrapper.cloneByBaseBackup(of: leader)
            case .checkDivergence(let leader): return try await compare(with: leader)
            case .rewind(let leader): return try await rewind(from: leader)
            case .copySlots(let names, let leader): try await copySlots(names, from: leader)
            case .upgrade: try await upgrade()
            case .follow(let target, let restart): try await follow(target, restart: restart)
            }
            return .succeeded
        } catch {
            return .failed(error.explanation)
        }
    }

    private func bootstrap() async throws(JobFailure) {
        guard let settings = local.bootstrap else { throw JobFailure("there is no bootstrap section") }
        try await parts.server.bootstrapper.bootstrap(settings)
    }

    private func bootstrapStandbyLeader() async throws(JobFailure) {
        let remote = try remote()
        try await parts.server.bootstrapper.clone(from: remote)
        try await parts.server.postmaster.start(
            .standby(.remote(remote)), timeout: local.postgres.startTimeout)
    }

    /// The settings may have changed since the rules looked.
    func remote() throws(JobFailure) -> RemoteSource {
        guard let remote = settings.standbyCluster else {
            throw JobFailure("standby_cluster is not configured any more")
        }
        return remote
    }

    private func clone(from source: CloneSource) async throws(JobFailure) {
        try await followUpgrade()
        switch source {
        case .noLeader: try await parts.server.bootstrapper.clone(from: nil)
        case .remote: try await parts.server.bootstrapper.clone(from: try remote())
        case .leader(let name), .replica(let name):
            let member = try member(name)
            try await parts.server.bootstrapper.clone(from: member)
        }
    }

    func start(_ mode: StartMode) async throws(JobFailure) {
        let wasDemoted = memory.role == .demoted || memory.role == .primary || memory.role == .standbyLeader
        switch mode {
        case .primary:
            await prepareSynchronousNames()
            try await startPrimary(timeout: settings.primaryStartTimeout)
            synchronous.giveTime(until: now + settings.loopWait)
            await parts.callbacks.started(as: .primary)
        case .standby(let target):
            try await parts.server.postmaster.start(.standby(upstream(target)), timeout: local.postgres.startTimeout)
            serverSight.receiver.begin()
            if wasDemoted {
                await parts.callbacks.roleChanged(to: .replica)
            } else {
                await parts.callbacks.started(as: .replica)
            }
        case .standbyLeader:
            let isNews = serverSight.isAnnounced && memory.role != .standbyLeader
            try await parts.server.postmaster.start(
                .standby(.remote(try remote())), timeout: local.postgres.startTimeout)
            serverSight.receiver.begin()
            if isNews {
                await parts.callbacks.roleChanged(to: .standbyLeader)
            } else {
                await parts.callbacks.started(as: .standbyLeader)
            }
        }
        serverSight.announced()
    }

    func mayLead() throws(JobFailure) {
        if let refusal = Permission.current.refusal(at: now, asPrimary: true) { throw JobFailure(refusal) }
    }

    /// pg_rewind on the other members reads this server's timeline from the checkpoint (HA-130). The agent that gave the order to
    /// promote may be gone, so the server itself tells whether the checkpoint is missing.
    func checkpointIfPromoted() {
        guard look.awaitsCheckpoint, lease.isValid(at: now), jobs.begin(.checkpoint) else { return }
        Task {
            while look.awaitsCheckpoint, !hasEnded {
                do throws(JobFailure) {
                    try await parts.server.postmaster.checkpoint(by: now + .seconds(600))
                    break
                } catch {
                    log.warning("checkpoint after promotion failed: \(error)")
                    await parts.time.sleep(until: now + retryPause)
                }
            }
            jobs.end(.checkpoint)
            wakeUps.wake(.checkpoint)
        }
    }

    private func restart(timeout: Duration?) async throws(JobFailure) {
        let situation = Situation(observation(of: cluster, job: job), memory)
        let wasPrimary = situation.restartsAsPrimary
        if look.status == .stopped {
            if wasPrimary { await prepareSynchronousNames() } else { try await compareBeforeStart() }
        }
        if !wasPrimary { await askForRelease() }
        defer { synchronous.asksForRelease(false) }
        let role: MemberRole = wasPrimary ? .primary : memory.role == .standbyLeader ? .standbyLeader : .replica
        let upstream = wasPrimary ? nil : upstream(situation.followTarget)
        let leads = wasPrimary && lease.isValid(at: now)
        if leads { await holdClients() }
        try await parts.server.postmaster.stop(.fast, by: nil)
        if wasPrimary { try mayLead() }
        let limit = timeout ?? settings.primaryStartTimeout
        if let upstream {
            try await parts.server.postmaster.start(.standby(upstream), timeout: limit)
        } else {
            try await startPrimary(timeout: limit)
        }
        if wasPrimary { synchronous.giveTime(until: now + settings.loopWait) }
        if leads { tellCoordinator(.afterPromote) }
        serverSight.receiver.begin()
        await parts.callbacks.restarted(as: role)
    }

    /// A former primary may hold WAL that the leader never had. In maintenance mode, where this happens, the rules have not
    /// compared the two, and nothing is rewound.
    private func compareBeforeStart() async throws(JobFailure) {
        guard memory.role == .primary || memory.role == .demoted, let leader = cluster?.leaderMember, leader.name != me
        else { return }
        switch await parts.server.rewinder.divergence(from: leader) {
        // What can't be found out, as of a copy that was never started, shows when streaming begins.
        case .none, .unknown: return
        case .unchecked, .diverged, .rewindFailed, .needsCopy:
            throw JobFailure(
                "\(leader.name) leads and has another history: end maintenance mode, then this member is rewound or copied"
            )
        }
    }

    private func copySlots(_ names: [String], from leader: MemberName) async throws(JobFailure) {
        guard let member = cluster?.member(leader) else { throw JobFailure("\(leader) is not in the store any more") }
        let upstream = upstream(Situation(observation(of: cluster, job: job), memory).followTarget)
        await askForRelease()
        defer { synchronous.asksForRelease(false) }
        try await parts.server.slots.copySlots(names, from: member, following: upstream)
        serverSight.receiver.begin()
        await parts.callbacks.restarted(as: .replica)
    }

    /// The role stays, so callbacks hear of a reload or a restart (HA-305, HA-306).
    private func follow(_ target: FollowTarget, restart: Bool) async throws(JobFailure) {
        try await parts.server.replication.follow(upstream(target), restart: restart)
        if restart {
            await parts.callbacks.restarted(as: memory.role)
        } else {
            await parts.callbacks.reloaded(as: memory.role)
        }
    }

    private func member(_ name: MemberName) throws(JobFailure) -> Member {
        guard let member = knownMember(name) else {
            throw JobFailure("\(name) is not in the store any more")
        }
        return member
    }

    private func compare(with source: HistorySource) async throws(JobFailure) -> JobOutcome {
        guard case .member(let leader) = source else {
            return .divergence(await parts.server.rewinder.divergence(from: try remote()))
        }
        let member = try member(leader)
        return .divergence(await parts.server.rewinder.divergence(from: member))
    }

    private func rewind(from source: HistorySource) async throws(JobFailure) -> JobOutcome {
        let upstream = upstream(source.member.map(FollowTarget.member) ?? .remote)
        if upstream == .nobody {
            log.warning("pg_rewind will be tried again: \(source) is not in the store just now")
            return .cancelled
        }
        do throws(JobFailure) { try await parts.server.postmaster.stop(.fast, by: now + .seconds(60)) } catch {
            // Not reported as a failure of pg_rewind: that could cost the data directory (HA-245).
            log.warning("no pg_rewind yet: \(error)")
            return .cancelled
        }
        switch await rewind(from: upstream) {
        case .rewound: return .succeeded
        case .failed(let why, isFinal: true): throw JobFailure(why)
        case .failed(let why, isFinal: false), .notNow(let why):
            log.warning("pg_rewind will be tried again: \(why)")
            return .cancelled
        case .cancelled: return .cancelled
        }
    }

    private func rewind(from upstream: Upstream) async -> RewindOutcome {
        switch upstream {
        case .nobody: .cancelled
        case .member(let member): await parts.server.rewinder.rewind(from: member)
        case .remote(let remote): await parts.server.rewinder.rewind(from: remote)
        }
    }
}
