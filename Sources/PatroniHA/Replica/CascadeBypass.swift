// Decides when a cascading replica streams from the leader although its upstream member is present.

import PatroniClusterModel

/// A member that was reinitialized has no WAL from before its base backup. A replica that cascades from that member and
/// needs older WAL can get it only from the leader, which retains it in the replica's slot.
enum CascadeBypass {
    /// Whether the replica must stream from `leader` instead of `upstream`. The bypass begins when the upstream fails
    /// or lacks the required WAL, and ends when the replica has reached the LSN that a working upstream has published.
    static func isNeeded(around upstream: Member, to leader: MemberName, _ situation: Situation) -> Bool {
        if situation.observation.failedUpstream == upstream.name { return true }
        if case .walRemoved = situation.observation.streamingObstacle { return true }
        guard situation.ruleState.configuredUpstream == .member(leader), let own = situation.runningServer?.position,
            let published = upstream.position
        else { return false }
        // A replica might cascade because it cannot reach the leader, and would then never catch up.
        return own < published
            && (situation.runningServer?.isStreaming == true
                || situation.hasElapsed(
                    lessThan: situation.settings.loopWait, since: situation.ruleState.upstreamChangedAt))
    }
}
