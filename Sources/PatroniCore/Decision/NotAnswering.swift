// A postmaster runs, but no query came back in time.

enum NotAnswering {
    static let table = RuleTable(
        "not-answering", "A postmaster runs that did not answer within its deadline.",
        when: { if case .unresponsive = $0.server { true } else { false } },
        [
            Rule(
                "give-way",
                "A primary that hasn't answered for half a ttl, or for 5 s where standbys can take over at once, serves no client: kill it, so that it can't thaw beside the next one."
            ) { now in
                guard now.holdsLeaderKey, !now.isPaused, now.memory.role == .primary,
                    let since = now.memory.unresponsiveSince, now.observation.now - since >= patience(now)
                else { return nil }
                return now.whenFailoverIsPossible(.act(.begin(.demote(.immediate)), because: .stoppedUnresponsive))
            },
            Rule("primary-without-key", "Another member leads or may, and this one may still accept writes (HA-133).") {
                now in
                guard !now.holdsLeaderKey, now.leader != nil || now.leaseLeft == .zero, now.memory.role == .primary,
                    !now.isPaused
                else { return nil }
                return .act(.begin(.demote(.immediateWithoutKey)), because: .demotedWithoutKey)
            },
            Rule("wait", "Busy, or its disk is; the next look tells (HA-037).") { now in
                guard case .unresponsive(let why) = now.server else { return nil }
                return .settled(.serverDoesNotAnswer(why), again: .seconds(1))
            },
        ])

    private static func patience(_ now: Situation) -> Duration {
        now.cluster?.sealingObstacle(now.settings) == nil
            ? min(max(.seconds(5), now.settings.takeoverSilence), now.settings.ttl / 2) : now.settings.ttl / 2
    }
}
