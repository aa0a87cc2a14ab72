// Maps each kind of job to the component that executes it.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts

final class JobDispatcher {
    private let jobRunner: JobRunner
    private let lifecycle: PostgresLifecycle
    private let promoter: Promoter
    private let demoter: Demoter
    private let switchover: SwitchoverCoordinator
    private let provisioner: DataProvisioner
    private let divergence: DivergenceResolver
    private let publisher: StatusPublisher
    private let upgrades: ReplacementComponents<MajorUpgrade>
    private let restores: ReplacementComponents<ClusterRestore>

    init(
        jobRunner: JobRunner, lifecycle: PostgresLifecycle, promoter: Promoter, demoter: Demoter,
        switchover: SwitchoverCoordinator, provisioner: DataProvisioner, divergence: DivergenceResolver,
        publisher: StatusPublisher, upgrades: ReplacementComponents<MajorUpgrade>,
        restores: ReplacementComponents<ClusterRestore>
    ) {
        self.jobRunner = jobRunner
        self.lifecycle = lifecycle
        self.promoter = promoter
        self.demoter = demoter
        self.switchover = switchover
        self.provisioner = provisioner
        self.divergence = divergence
        self.publisher = publisher
        self.upgrades = upgrades
        self.restores = restores
    }

    /// Starts a job. Returns its future outcome, or nil if another job is current. `reinit` is set if an operator has
    /// requested the job, which then responds to the request.
    @discardableResult
    func start(_ job: Job, for reinit: PendingReinit? = nil, isolation: isolated any Actor = #isolation)
        -> PendingValue<JobOutcome>?
    {
        jobRunner.start(job) { await self.execute(job, for: reinit, isolation: isolation) }
    }

    /// Returns why a reinitialization must not begin, or nil.
    func reasonToKeepData(before job: Job, using method: CloneMethod) async -> String? {
        let source: CloneSource
        switch job {
        case .reinitialize(let from): source = from
        case .reinitializeFromLeader(let leader): source = .leader(leader)
        default: return nil
        }
        // Replaced data stays in place during its base backup, unless there is no room.
        let isStaged = upgrades.activator.hasReplacedData || restores.activator.hasReplacedData
        return await provisioner.reasonToKeepData(cloningFrom: source, using: isStaged ? nil : method)
    }

    private func execute(_ job: Job, for reinit: PendingReinit?, isolation: isolated any Actor = #isolation) async
        -> JobOutcome
    {
        do throws(JobFailure) {
            switch job {
            case .start(let mode): try await lifecycle.start(mode)
            case .restart(let timeout): try await lifecycle.restart(timeout: timeout)
            case .follow(let target, let restart): try await lifecycle.follow(target, restart: restart)
            case .copySlots(let names, let leader): try await lifecycle.copySlots(names, from: leader)
            case .promote: return try await promoter.promote()
            case .prepareHandover(let request): return await switchover.prepare(for: request)
            case .demote(let demotion): return try await demoter.demote(demotion)
            case .bootstrap: try await provisioner.bootstrap()
            case .bootstrapStandbyLeader: try await provisioner.bootstrapStandbyLeader()
            case .clone(let source): try await provisioner.clone(from: source)
            case .reinitialize where upgrades.activator.hasReplacedData,
                .reinitializeFromLeader where upgrades.activator.hasReplacedData:
                try await upgrades.activator.rebuildReplica(for: reinit)
            case .reinitialize where restores.activator.hasReplacedData,
                .reinitializeFromLeader where restores.activator.hasReplacedData:
                try await restores.activator.rebuildReplica(for: reinit)
            case .reinitialize(let source):
                try await provisioner.reinitialize(
                    from: source, using: reinit?.request.method ?? .automatic, for: reinit)
            case .reinitializeFromLeader(let leader):
                try await provisioner.reinitialize(from: .leader(leader), using: .baseBackup, for: reinit)
            case .checkDivergence(let source): return .divergenceChecked(try await divergence.check(against: source))
            case .rewind(let source):
                let outcome = try await divergence.rewind(from: source)
                if source == .remote, outcome == .succeeded { await publisher.discardHistoryOfReplacedData() }
                return outcome
            case .majorUpgrade: try await upgrades.coordinator.run(.switching)
            case .restore: try await restores.coordinator.run(.switching)
            case .activateRestoredData: try await restores.coordinator.run(.activating)
            }
            if job == .reinitialize(from: .remote) { await publisher.discardHistoryOfReplacedData() }
            return .succeeded
        } catch {
            reinit?.refuse(ReinitRefusal(error.explanation))
            return .failed(error.explanation)
        }
    }
}
