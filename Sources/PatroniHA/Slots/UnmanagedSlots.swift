// Decides when to drop a replication slot that is neither a member's slot nor listed in the configuration.

import PatroniClusterModel
import PatroniSupport

/// Decides when to drop a replication slot that a user created. The slot is dropped only if it stays unused after
/// PostgreSQL starts, the agent starts or maintenance mode ends. Patroni drops such slots only at those times (HA-289),
/// and consumers rely on that. The leader never drops a logical slot whose WAL is bounded. A warning is logged at least
/// one round before the drop, except for the logical slots of a new standby leader.
package struct UnmanagedSlots: Sendable, Hashable {
    /// The state of the server during one round of slot management.
    package struct Server: Sendable, Hashable {
        package var postmasterPID: Int32
        /// The version in the format of `server_version_num`.
        package var version: Int
        /// Whether another member is the leader. If so, consumers will not reconnect to the slots left on this server
        /// from its time as primary.
        package var isFollower: Bool
        /// Whether this member is a standby leader that did not have this role when the agent started.
        package var isNewStandbyLeader: Bool

        package init(postmasterPID: Int32, version: Int, isFollower: Bool, isNewStandbyLeader: Bool = false) {
            self.isNewStandbyLeader = isNewStandbyLeader
            self.postmasterPID = postmasterPID
            self.version = version
            self.isFollower = isFollower
        }
    }

    package struct ReviewResult: Sendable, Hashable {
        /// The slots that can be dropped now.
        package var droppableSlots: Set<String> = []
        package var warnings: [String] = []
    }

    private enum State: Sendable, Hashable {
        case kept
        /// The slot has been unused since PostgreSQL or the agent started, or since maintenance mode ended. `position`
        /// is stored to detect polling consumers, which advance the slot but are rarely seen as active.
        case idle(since: Moment, position: LSN?)
        /// The agent managed the slot until its member or its setting was removed.
        case noLongerManaged
    }

    private var states: [String: State] = [:]
    private var managedSlotNames: Set<String> = []
    /// The postmaster's PID in the previous round of slot management. It is nil before the first round and after
    /// maintenance mode.
    private var previousPostmasterPID: Int32?
    private var wasStandbyLeader = false

    package init() {}

    package mutating func enterMaintenanceMode() { previousPostmasterPID = nil }

    /// Returns the slots that can be dropped now, and the warnings to log.
    ///
    /// `slots` are the existing slots that `ignore_slots` does not match. `grace` is how long a consumer has to
    /// reconnect after a restart or after maintenance mode.
    package mutating func review(
        _ slots: [ExistingSlot], desired: DesiredSlots, on server: Server, grace: Duration, at now: Moment
    ) -> ReviewResult {
        let isAfterEvent = previousPostmasterPID != server.postmasterPID
        let desiredNames = Set(desired.physical.keys).union(desired.logical.keys)
        var review = ReviewResult()
        var next: [String: State] = [:]
        for slot in slots where !desiredNames.contains(slot.name) {
            let (old, position) = (states[slot.name], slot.confirmedLSN ?? slot.restartLSN)
            var state = State.kept
            // Such a slot is left from another cluster or role, and its consumer uses the primary cluster.
            if server.isNewStandbyLeader, !wasStandbyLeader, slot.kind != .physical, !slot.isActive {
                review.droppableSlots.insert(slot.name)
                continue
            }
            if old == .noLongerManaged || managedSlotNames.contains(slot.name) {
                state = .noLongerManaged
                if old == .noLongerManaged { review.droppableSlots.insert(slot.name) }
            } else if !slot.isActive, !slot.isNeededByPostgres(on: server), !slot.isKeptForConsumer(on: server) {
                if isAfterEvent {
                    state = .idle(since: now, position: position)
                } else if case .idle(let since, let before)? = old, before == position {
                    state = .idle(since: since, position: before)
                    if server.isFollower || now - since >= grace { review.droppableSlots.insert(slot.name) }
                }
            }
            next[slot.name] = state
            if state != old { review.warnings.append(Self.warning(slot, state, server, grace)) }
        }
        (states, managedSlotNames, previousPostmasterPID) = (next, desiredNames, server.postmasterPID)
        wasStandbyLeader = server.isNewStandbyLeader
        return review
    }

    private static func warning(_ slot: ExistingSlot, _ state: State, _ server: Server, _ grace: Duration) -> String {
        let subject = "replication slot \"\(slot.name)\""
        let unlisted = "\(subject) is not listed in slots or ignore_slots and will be dropped"
        return switch state {
        case .noLongerManaged:
            "\(subject) is no longer needed by a member or listed in slots, and will be dropped when it is inactive"
        case .idle where server.isFollower: unlisted
        case .idle:
            "\(unlisted) unless it is used within \(grace.wholeSeconds) s (sooner if another member becomes the leader)"
        case .kept where slot.isNeededByPostgres(on: server):
            "\(subject) was created by PostgreSQL for a subscription and retains WAL until the subscription drops it"
        case .kept where slot.isKeptForConsumer(on: server):
            "\(subject) is not listed in slots, so it will not survive a failover"
        case .kept: "\(unlisted) if it is unused after a restart or when maintenance mode ends"
        }
    }
}

extension ExistingSlot {
    /// Whether the slot might have unread changes, and cannot fill the disk while its consumer is disconnected.
    fileprivate func isKeptForConsumer(on server: UnmanagedSlots.Server) -> Bool {
        kind != .physical && isBounded && !server.isFollower
    }

    /// Whether PostgreSQL itself needs the slot, as with a table synchronization slot
    /// (`pg_SUBSCRIPTION_sync_TABLE_SYSTEMID`). Such a slot is inactive during the table copy, and only the subscriber
    /// can determine when the copy is done. Before PostgreSQL 16, such a slot is unusable on a replica.
    fileprivate func isNeededByPostgres(on server: UnmanagedSlots.Server) -> Bool {
        if name == "pg_conflict_detection" { return true }
        let parts = name.split(separator: "_")
        guard kind != .physical, !isLost, parts.count == 5, parts[0] == "pg", parts[2] == "sync",
            [parts[1], parts[3], parts[4]].allSatisfy({ UInt64($0) != nil })
        else { return false }
        return !server.isFollower || server.version >= 160_000
    }
}
