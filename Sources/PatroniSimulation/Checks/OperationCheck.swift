// The invariants of cluster operations.

import PatroniClusterModel
import PatroniSupport

struct OperationCheck {
    /// The operations that have made changes, in order.
    private var changingOperations: [String] = []
    /// The plans that were cancelled, have failed or have committed.
    private var endedPlans: Set<String> = []
    /// The first WAL branch of the data of each commit, in order.
    private var committedData: [(state: StagingState, writer: ModelPromotionID)] = []
    private var lastSteps: [ClusterOperation.Kind: ReplacementStep] = [:]
    private var lastClaim: ClusterOperation?

    /// Invariant 14: an operation makes no further change once another operation has made one.
    mutating func recordChange(by operation: String, _ world: SimulationWorld) {
        guard let last = changingOperations.last, last != operation else { return changingOperations.append(operation) }
        if changingOperations.contains(operation) {
            world.recordViolation(.oneOperation, "\(operation) continues after \(last) has made a change")
        }
        changingOperations.append(operation)
    }

    /// Invariant 15: data that a commit has replaced never becomes the primary.
    func checkNewPrimary(_ server: ServerID, _ world: SimulationWorld) {
        guard let last = committedData.last, world.postgresServers[server].files?.wal.contains(last.writer) == false
        else { return }
        world.recordViolation(
            .replacedDataNeverLeads, "\(world.postgresServers[server].name) is a primary with replaced data")
    }

    mutating func claimChanged(_ claim: ClusterOperation?, _ world: SimulationWorld) {
        if claim?.id != lastClaim?.id || claim?.driver != lastClaim?.driver { world.recordOperationStep() }
        lastClaim = claim
    }

    /// Returns the new data if this write is the commit of `plan`.
    mutating func planChanged<Plan: ReplacementPlan>(_ plan: Plan?, _ world: SimulationWorld)
        -> ModelDataDirectory?
    {
        guard let plan else { return nil }
        if lastSteps.updateValue(plan.commonStep, forKey: Plan.kind) != plan.commonStep { world.recordOperationStep() }
        if plan.isUncommitted, plan.leader != nil { recordChange(by: plan.title, world) }
        if !plan.isUncommitted, !plan.isCommitted { endedPlans.insert(plan.title) }
        guard plan.isCommitted, !committedData.contains(where: { plan.hasCommitted($0.state) }) else { return nil }
        // Invariant 16: a plan that has ended never commits, even if a restored DCS shows it in progress.
        if !endedPlans.insert(plan.title).inserted {
            world.recordViolation(.endedOperationNeverCommits, "the \(plan.title) commits after it has ended")
        }
        recordChange(by: plan.title, world)
        guard let leader = world.members.first(where: { $0.name == plan.leader }),
            let staged = leader.stagedData[Plan.kind], plan.hasCommitted(staged.state), let files = staged.files
        else {
            world.recordViolation(.replacedDataNeverLeads, "the \(plan.title) commits data that does not exist")
            return nil
        }
        committedData.append((staged.state, files.wal.promotionID))
        world.statistics.committedPlans += 1
        world.postgresServers.advance(to: world.now)
        if world.postgresServers.acceptsWrites(on: ServerID(leader.index)) {
            checkNewPrimary(ServerID(leader.index), world)
        }
        return files
    }

    /// Invariant 17: returns what remains of an operation, or nil if all operations have ended.
    static func unfinishedOperation(in world: SimulationWorld) -> String? {
        if let status = world.dcs.cluster.operationStatus { return status }
        if world.dcs.cluster.claim?.isActive == true {
            return "the claim of an operation that has ended is still active"
        }
        if world.commandProcesses.contains(where: { !$0.isDead }) { return "a command has not ended" }
        return world.members.first { !$0.stagedData.isEmpty }.map { "\($0.name) still has staged data" }
    }
}
