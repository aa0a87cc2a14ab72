// Rules by which the leader restores keys that are missing from the DCS.

import PatroniClusterModel

enum MissingDCSKeyRules {
    static let table = RuleTable(
        "leader-repairs",
        "This member holds the leader lock and is running as the primary or standby leader.",
        when: { $0.holdsLeaderLock && ($0.isPrimary || $0.isStandbyLeader) && $0.facts.lockRenewal == .held },
        [
            Rule(
                "initialize",
                """
                If the initialize key is missing or wrong, the leader writes its system identifier to the key. This \
                prevents other members from bootstrapping a second cluster with the same name (HA-023).
                """
            ) { situation in
                guard let own = situation.systemIdentifier, situation.cluster?.initialize != .done(own),
                    !situation.hasPerformed(.writeInitializeKey(own)),
                    !situation.isPaused || situation.cluster?.initialize.systemIdentifier == nil
                else { return nil }
                return .act(.writeInitializeKey(own), because: .writingInitializeKey)
            },
            Rule(
                "configuration",
                """
                If the dynamic configuration is missing from the DCS, the leader writes it again. Without it, each \
                member would fall back to its own defaults (HA-023, CFG-287).
                """
            ) {
                situation in
                guard situation.cluster?.configuration == nil,
                    !situation.hasPerformed(.writeMissingDynamicConfiguration)
                else {
                    return nil
                }
                return .act(.writeMissingDynamicConfiguration, because: .writingMissingDynamicConfiguration)
            },
            Rule(
                "history",
                """
                If the timeline history in the DCS is out of date, the leader updates it. Members that rejoin the \
                cluster compare their timeline with this history (HA-328).
                """
            ) { situation in
                guard situation.isPrimary, let timeline = situation.runningServer?.timeline,
                    isHistoryKeyOutdated(situation, for: timeline),
                    !situation.hasPerformed(.recordTimelineHistory)
                else {
                    return nil
                }
                return .act(.recordTimelineHistory, because: .recordingTimelineHistory)
            },
        ])

    private static func isHistoryKeyOutdated(_ situation: Situation, for timeline: Timeline) -> Bool {
        guard let history = situation.cluster?.history else { return timeline > Timeline(1) }
        // A newly bootstrapped cluster has no history (HA-327).
        if timeline == Timeline(1) { return !history.rows.isEmpty }
        // An operator might have promoted a different timeline with the same ID, which then replaces the recorded one.
        return history.current != timeline || situation.hasConflictingTimeline
    }
}
