// Rules for when PostgreSQL is starting and does not accept connections yet (HA-025).

import PatroniClusterModel
import PatroniSupport

enum StartingServerRules {
    static let table = RuleTable(
        "starting-up", "A postmaster runs that does not accept connections yet.", when: { $0.server == .starting },
        [
            Rule("paused", "In maintenance mode a start is only watched.") { situation in
                situation.isPaused ? .endCycle(.starting, again: .seconds(1)) : nil
            },
            Rule(
                "another-leader",
                "A standby may need the leader's WAL to come up at all, so it must ask the right one (HA-152)."
            ) { situation in
                let desired = UpstreamTimelineCheck.upstreamAtStartup(
                    desired: FollowerRules.desiredUpstream(situation), situation)
                guard !situation.holdsLeaderLock, situation.leader != nil, situation.ruleState.role != .primary,
                    let target = situation.ruleState.configuredUpstream, target != desired
                else { return nil }
                return .act(.startJob(.follow(desired, restart: true)), because: .changingUpstream(desired))
            },
            Rule("follower", "A standby may take its time; crash recovery of a large one is slow (HA-152).") {
                situation in
                situation.holdsLeaderLock
                    ? nil : situation.ruleState.role == .primary ? nil : .endCycle(.starting, again: .seconds(1))
            },
            Rule("primary-without-key", "Another member leads: this one must not come up as a primary (HA-149).") {
                situation in
                guard !situation.holdsLeaderLock, situation.leader != nil else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .stoppedAfterLockLostDuringStart)
            },
            Rule("in-time", "Crash recovery is usually quicker than a failover (HA-148).") { situation in
                let left = remainingStartTime(situation)
                return left > .zero ? .endCycle(.stillStarting(left: left), again: min(left, .seconds(1))) : nil
            },
            Rule("give-way", "Too slow, and a standby can take over (HA-150).") { situation in
                guard situation.holdsLeaderLock else { return .endCycle(.starting, again: .seconds(1)) }
                return situation.decideIfFailoverIsPossible(
                    .act(.startJob(.demote(.immediate)), because: .stoppedAfterStartTimeout))
            },
            Rule("nobody-else", "Too slow, but the only one (HA-353).") { _ in
                .endCycle(.startTimedOutWithoutFailoverCandidate, again: .seconds(1))
            },
        ])

    private static func remainingStartTime(_ situation: Situation) -> Duration {
        situation.settings.primaryStartTimeout
            - (situation.observation.now - (situation.ruleState.startingSince ?? situation.observation.now))
    }
}
