// A model server may refuse its agent's login, or have much WAL to replay before a promotion ends.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension SimulatedServer {
    static let refusal = LoginRefusal(.login, "FATAL: password authentication failed")

    /// Neither fault has an effect in a history with a ``Spoil``.
    private var hasHardTimes: Bool { world.plan.spoil == nil }
    var isRefusing: Bool { hasHardTimes && world.members[member].reasonsToRefuse > 0 }
    /// How long a promotion replays WAL first. The replay continues whatever happens to the agent.
    var replayTime: Duration { hasHardTimes ? world.members[member].replayTakes : .zero }
    var isPromoting: Bool { world.fleet[id].phase.isPromoting }

    /// The model's status, with a refused login and the progress of a long replay.
    var status: ServerStatus {
        let status = world.fleet.status(of: id)
        guard case .running(var running) = status else { return status }
        if isRefusing { running.refusal = Self.refusal }
        if isPromoting, case .standby(var progress) = running.recovery, let end = world.members[member].replayEnds,
            end > world.now
        {
            let left = UInt64((end - world.now).inNanoseconds / 1_000_000)
            progress.replayed = LSN(progress.position.rawValue - min(left, progress.position.rawValue))
            running.recovery = .standby(progress)
        }
        return .running(running)
    }
}
