// The owner of `synchronous_standby_names` and `synchronized_standby_slots`.

import PatroniClusterModel

/// Determines the values of the two settings that decide whether commits wait for a standby. Every write of
/// PostgreSQL's configuration takes them from here.
///
/// The settings start as unknown, and the configuration must not be written in that state. They then keep the values
/// that a previous agent process has left. Only ``order(_:)`` can weaken them on a primary.
package struct SynchronousStandbySettings: Sendable, Hashable {
    package struct Values: Sendable, Hashable {
        /// The value of `synchronous_standby_names`, or nil if it is not set.
        package var standbyNames: String?
        /// The value of `synchronized_standby_slots`, or nil if it is not set.
        package var standbySlots: String?

        package init(standbyNames: String? = nil, standbySlots: String? = nil) {
            self.standbyNames = standbyNames
            self.standbySlots = standbySlots
        }
    }

    private enum State: Sendable, Hashable {
        case unknown
        case inherited(Values)
        case ordered(SynchronousStandbyNamesSource)
    }

    private var state = State.unknown

    package init() {}

    package var isKnown: Bool { state != .unknown }

    /// Records the values in the existing configuration. Has no effect once the settings are known.
    package mutating func inherit(_ values: Values) {
        if state == .unknown { state = .inherited(values) }
    }

    /// Records an order of the synchronous replication planner, which has already made `/sync` consistent with it.
    package mutating func order(_ source: SynchronousStandbyNamesSource) { state = .ordered(source) }

    /// Clears the agent's list of standbys before a replica starts (HA-197). A replica acknowledges no commit, and a
    /// promotion orders a new list.
    package mutating func recordReplicaStart(_ settings: ClusterSettings) {
        state = .ordered(settings.managesSynchronousStandbys ? .managedByAgent(nil) : .configuredByOperator)
    }

    /// Returns the values to write, or nil while they are unknown. `configured` are the operator's values in
    /// `postgresql.parameters`.
    package func values(configured: Values, _ settings: ClusterSettings) -> Values? {
        switch state {
        case .unknown: return nil
        case .inherited(let values):
            return values.standbyNames == nil && !settings.managesSynchronousStandbys ? configured : values
        case .ordered(.configuredByOperator): return configured
        case .ordered(.managedByAgent(let names)):
            guard settings.managesSynchronizedStandbySlots, settings.useSlots else {
                return Values(standbyNames: names, standbySlots: configured.standbySlots)
            }
            return Values(standbyNames: names, standbySlots: names.flatMap(SynchronousNames.init(parsing:))?.slotList)
        }
    }
}
