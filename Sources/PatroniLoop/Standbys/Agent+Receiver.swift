// A standby that receives no WAL: its receiver is reminded for a while, then the upstream is asked why.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    private var isUpstreamThere: Bool {
        guard let leader = cluster?.leaderMember else { return false }
        if leader.name == me { return memory.role == .standbyLeader }
        return leader.role == .primary || leader.role == .standbyLeader
    }

    /// A WAL receiver that was refused sleeps for five seconds; the agent knows sooner that the leader is there. One reminder at
    /// a time, however many turns there are meanwhile.
    func remindReceiver() {
        guard job == nil, !jobs.isUnderway(.reminder), isUpstreamThere, serverSight.receiver.takeReminder(),
            jobs.begin(.reminder)
        else { return }
        Task {
            await parts.server.replication.wakeReceiver()
            await parts.time.sleep(until: now + .milliseconds(300))
            jobs.end(.reminder)
            wakeUps.wake(.receiver)
        }
    }

    /// Beside the turns: an upstream that does not answer must not hold them up.
    func askUpstream() {
        guard job == nil, !jobs.isUnderway(.upstreamQuestion), cluster?.isUnlocked == false,
            serverSight.receiver.takeQuestion(at: now, every: settings.loopWait), jobs.begin(.upstreamQuestion)
        else { return }
        let upstream = upstream(Situation(observation(of: cluster, job: nil), memory).followTarget)
        Task {
            let found = await parts.server.replication.streamObstacle(from: upstream, by: now + .seconds(5))
            jobs.end(.upstreamQuestion)
            if serverSight.receiver.learn(found) { wakeUps.wake(.receiver) }
        }
    }
}
