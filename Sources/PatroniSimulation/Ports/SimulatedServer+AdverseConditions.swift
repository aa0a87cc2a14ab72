// Simulates a server that rejects its agent's credentials, or that has a lot of WAL to replay before a promotion
// completes.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension SimulatedServer {
    static let simulatedLoginRefusal = LoginRefusal(.credentials, "FATAL: password authentication failed")

    /// Whether rejected logins and long WAL replays are simulated. Both are disabled in a run with an ``InjectedBug``.
    private var simulatesLoginAndReplayFaults: Bool { world.plan.injectedBug == nil }
    var rejectsLogins: Bool { simulatesLoginAndReplayFaults && world.members[member].loginFaultCount > 0 }
    /// How long a promotion spends replaying WAL before it completes. The replay continues regardless of what happens
    /// to the agent.
    var replayTime: Duration { simulatesLoginAndReplayFaults ? world.members[member].replayDuration : .zero }
    var isPromoting: Bool { world.postgresServers[id].phase.isPromoting }

    /// The model's status, adjusted for a missing snapshot, for a rejected login and for the progress of a long replay.
    var status: ServerStatus {
        let status = world.postgresServers.status(of: id)
        if status == .starting, let server = probeSnapshotWait() { return .running(server) }
        guard case .running(var running) = status else { return status }
        if rejectsLogins { running.loginRefusal = Self.simulatedLoginRefusal }
        if isPromoting, case .standby(var progress) = running.recovery, let end = world.members[member].replayEndTime,
            end > world.now
        {
            let left = UInt64((end - world.now).inNanoseconds / 1_000_000)
            progress.replayed = LSN(progress.position.rawValue - min(left, progress.position.rawValue))
            running.recovery = .standby(progress)
        }
        return .running(running)
    }
}
