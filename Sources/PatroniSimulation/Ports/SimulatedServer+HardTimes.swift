// A model server may refuse its agent's login, or have much WAL to replay before a promotion ends.

import PatroniCore
import PatroniPlatform
import PatroniPorts

extension SimulatedServer {
    static let refusal = LoginRefusal(.login, "FATAL: password authentication failed")

    /// Neither fault has an effect in a history with a ``Spoil``.
    private var hasHardTimes: Bool { world.plan.spoil == nil }
    var isRefusing: Bool { hasHardTimes && world.members[member].reasonsToRefuse > 0 }
    var hasLongReplay: Bool { hasHardTimes && world.members[member].replayTakes > .zero }

    /// The model's status, with a refused login and the progress of a long replay.
    var status: ServerStatus {
        let status = world.fleet.status(of: id)
        guard case .running(var running) = status else { return status }
        if isRefusing { running.refusal = Self.refusal }
        if case .standby(var progress) = running.recovery, let end = world.members[member].replayEnds, end > world.now {
            let left = UInt64((end - world.now).inNanoseconds / 1_000_000)
            progress.replayed = LSN(progress.position.rawValue - min(left, progress.position.rawValue))
            running.recovery = .standby(progress)
        }
        return .running(running)
    }

    /// The first part of a promotion with a long replay.
    func replayForPromotion(
        _ claim: TimelineClaim, by deadline: Moment, told: @Sendable () async -> Void
    ) async throws(JobFailure) {
        let span = world.members[member].replayTakes
        try ask(asPrimary: true)
        await told()
        try? await endReceiver(by: deadline)
        let end = world.now + span
        world.members[member].replayEnds = end
        tell("PostgreSQL has \(span.inSeconds) s to replay before it is a primary")
        let isThrough = await pass(span...span)
        if own.isDead { throw JobFailure("the agent is gone") }
        world.members[member].replayEnds = nil
        if isThrough, !Permission.current.isCalledOff { return }
        try endIfTooLate(isOpen: false)
        // Calling the job off doesn't take the order back: a server that is left running finishes its promotion.
        world.checks.agentPromotes(world, own)
        let left = max(end, world.now) - world.now
        try model { fleet throws(ModelFailure) in try fleet.promote(id, to: claim.new, takes: left, at: world.now) }
        throw JobFailure("called off during the promotion")
    }
}
