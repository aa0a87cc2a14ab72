// The rules that the ordinary election and sealed failover share. Each applies one step of the ``Election`` to this member.

import PatroniSupport

enum ElectionSteps {
    typealias Source = @Sendable (Situation) -> Election

    static func eligibility(in election: @escaping Source) -> Rule {
        step(
            "not-allowed",
            """
            This member is not promoted if it is tagged nofailover or lacks its required watchdog. It is not promoted \
            automatically if its last promotion has just failed, or if failsafe mode is enabled and /failsafe does not \
            list it (HA-085, HA-089, HA-091, HA-092, HA-298).
            """, in: election
        ) { $0.own.obstacle }
    }

    static func writeDeadline(in election: @escaping Source) -> Rule {
        step(
            "primary-alive",
            """
            To prevent split-brain, this member is not promoted while another server might accept writes. That can be a \
            primary without the leader lock, a primary in failsafe mode, or a leader whose lock the DCS has lost \
            (HA-084, HA-098).
            """, in: election
        ) { $0.writeDeadline?.reason }
    }

    static func requiredPosition(in election: @escaping Source) -> Rule {
        step(
            "too-far-behind",
            """
            This member is not promoted unless it has the cluster's database and timeline, is within \
            maximum_lag_on_failover, and has the WAL that a switchover, a rebuild or a restored DCS requires. A manual \
            failover needs only the database (HA-096, HA-097, HA-119).
            """, in: election, again: .milliseconds(500)
        ) { $0.shortfall(of: $0.own) }
    }

    static func rivalWithMoreWAL(in election: @escaping Source) -> Rule {
        step(
            "peer-is-ahead",
            """
            This member leaves the election to a member that qualifies and has more WAL. If /sync proves that this member \
            has every synchronous commit, the wait ends after ttl (HA-099).
            """, in: election, again: .milliseconds(500)
        ) { $0.rivalWithMoreWAL(than: $0.own) }
    }

    static func preferredRival(in election: @escaping Source) -> Rule {
        step(
            "peer-is-preferred",
            """
            This member waits up to loop_wait (at least 5 s) for the requested candidate to take over. It waits as long \
            for a member with the same WAL that is preferred for its pod, as the returning leader, for its site, for its \
            failover_priority or for its shorter replay (HA-100, HA-116, HA-117, HA-118, HA-405).
            """, in: election, again: .milliseconds(500)
        ) { $0.preferredRival(of: $0.own) }
    }

    private static func step(
        _ name: String, _ explanation: String, in election: @escaping Source, again: Duration = .seconds(1),
        reason: @escaping @Sendable (Election) -> Reason?
    ) -> Rule {
        Rule(name, explanation) { situation in reason(election(situation)).map { .endCycle($0, again: again) } }
    }
}

extension Reason {
    /// Whether this member leaves the election to a better candidate.
    var isYielding: Bool {
        switch self {
        case .peerIsAhead, .yieldingToCandidate, .peerIsInUnaffectedPod, .formerLeaderHasReturned,
            .peerIsInPreferredSite, .peerHasPriority, .peerHasLessToReplay, .yieldingTakeover:
            true
        default: false
        }
    }
}
