// Rules for when PostgreSQL is starting and does not accept connections yet (HA-025).

import PatroniClusterModel
import PatroniSupport

enum StartingUp {
    static let table = RuleTable(
        "starting-up", "A postmaster runs that does not accept connections yet.", when: { $0.server == .starting },
        [
            Rule("paused", "In maintenance mode a start is only watched.") { situation in
                situation.isPaused ? .settled(.starting, again: .seconds(1)) : nil
            },
            Rule(
                "another-leader",
                "A standby may need the leader's WAL to come up at all, so it must ask the right one (HA-152)."
            ) { situation in
                let desired = UpstreamTimelineCheck.initialTarget(Following.target(situation), situation)
                guard !situation.holdsLeaderLock, situation.leader != nil, situation.ruleState.role != .primary,
                    let target = situation.ruleState.configuredUpstream, target != desired
                else { return nil }
                return .act(.begin(.follow(desired, restart: true)), because: .changingUpstream(desired))
            },
            Rule("follower", "A standby may take its time; crash recovery of a large one is slow (HA-152).") {
                situation in
                situation.holdsLeaderLock
                    ? nil : situation.ruleState.role == .primary ? nil : .settled(.starting, again: .seconds(1))
            },
            Rule("primary-without-key", "Another member leads: this one must not come up as a primary (HA-149).") {
                situation in
                guard !situation.holdsLeaderLock, situation.leader != nil else { return nil }
                return .act(.begin(.demote(.immediateWithoutLock)), because: .stoppedAfterLockLostDuringStart)
            },
            Rule("in-time", "Crash recovery is usually quicker than a failover (HA-148).") { situation in
                let left = remainingStartTime(situation)
                return left > .zero ? .settled(.stillStarting(left: left), again: min(left, .seconds(1))) : nil
            },
            Rule("give-way", "Too slow, and a standby can take over (HA-150).") { situation in
                guard situation.holdsLeaderLock else { return .settled(.starting, again: .seconds(1)) }
                return situation.whenFailoverIsPossible(
                    .act(.begin(.demote(.immediate)), because: .stoppedAfterStartTimeout))
            },
            Rule("nobody-else", "Too slow, but the only one (HA-353).") { _ in
                .settled(.startTimedOutWithoutFailoverCandidate, again: .seconds(1))
            },
        ])

    private static func remainingStartTime(_ situation: Situation) -> Duration {
        situation.settings.primaryStartTimeout
            - (situation.observation.now - (situation.ruleState.startingSince ?? situation.observation.now))
    }
}
