// Local conditions that explain a member's state. They are reported by `GET /why`, and no rule depends on them.

import PatroniClusterModel

package struct ServerDiagnosticConditions: Sendable, Hashable {
    /// The path of the data or WAL directory if its volume is full, and otherwise nil.
    package var directoryOnFullVolume: String?
    /// `recovery_min_apply_delay` of a delayed replica, with its unit.
    package var recoveryMinApplyDelay: String?
    /// Why the last attempt to run pg_rewind was postponed.
    package var rewindObstacle: String?
    /// The logical failover slots that consumers can use if this server is or becomes the primary. Only the
    /// permanent slots are listed, unless `manage_synchronized_standby_slots` is on.
    package var failoverSlots: [String] = []
    /// Whether each permanent logical slot of this member is usable.
    package var permanentLogicalSlots: [String: Bool] = [:]
    package var rebuild: RebuildProgress?
    /// The method of the latest rebuild, with the reason for it. Nil if there was no choice of methods.
    package var rebuildMethod: String?
    package var isRebuildMethodTentative = false

    package init(
        directoryOnFullVolume: String? = nil, recoveryMinApplyDelay: String? = nil, rewindObstacle: String? = nil
    ) {
        self.directoryOnFullVolume = directoryOnFullVolume
        self.recoveryMinApplyDelay = recoveryMinApplyDelay
        self.rewindObstacle = rewindObstacle
    }
}
