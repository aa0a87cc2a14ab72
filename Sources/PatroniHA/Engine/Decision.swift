// The decisions that the rules can make, and the actions and jobs that the agent performs for them.

import PatroniClusterModel
import PatroniSupport

/// The result of evaluating the rules for one observation.
package enum Decision: Sendable, Hashable, Codable {
    /// The rules need a fact that is not known yet, such as the status of the other members. The agent obtains the fact
    /// and evaluates the rules again.
    case fetch(FactRequest)
    /// The agent performs the action, records the result and evaluates the rules again.
    case act(Action, because: Reason)
    /// This HA cycle is complete. If `again` is set, the next cycle starts after that delay at the latest.
    case endCycle(Reason, again: Duration?)
    /// The agent must exit, because continuing could cause damage.
    case exitAgent(Reason)
    /// The agent must exit without joining the cluster, and must leave PostgreSQL untouched.
    case exitLeavingPostgresUntouched(Reason)

    private enum CodingKeys: String, CodingKey {
        case fetch = "ask", act, endCycle = "settled", exitAgent = "halt", exitLeavingPostgresUntouched = "withdraw"
    }
    private enum ActCodingKeys: String, CodingKey { case _0, because }
    private enum EndCycleCodingKeys: String, CodingKey { case _0, again }

    package static func endCycle(_ reason: Reason) -> Decision { .endCycle(reason, again: nil) }
}

/// A request from the rules for a missing fact.
package enum FactRequest: Sendable, Hashable, Codable {
    /// Query the status of all other members concurrently.
    case statusOfPeers
    /// Request the failsafe consent of these members, so that the primary can keep running without the DCS. The
    /// requests are sent concurrently and retried until the deadline.
    case failsafeConsent([MemberName: String], by: Moment)
    /// Check whether the running replica's recovery settings already point to the given upstream.
    case upstreamSettingsCheck(FollowTarget)
    /// Query which of these members can still reach the leader.
    case leaderReachability(MemberName, [MemberName])
    /// Check once more whether this member's unresponsive primary is still alive.
    case ownPrimaryLiveness
    /// Check whether PostgreSQL is running on this member, without the help of its agent.
    case serverOfFormerLeader(MemberName)
    /// Check whether the storage of these members completes a write.
    case storageOfPeers([MemberName])

    private enum CodingKeys: String, CodingKey {
        case statusOfPeers, failsafeConsent = "failsafe", upstreamSettingsCheck = "upstream", leaderReachability =
            "whoHears", ownPrimaryLiveness = "liveness", serverOfFormerLeader, storageOfPeers
    }
    private enum FailsafeConsentCodingKeys: String, CodingKey { case _0, by }
}

/// A short operation that the agent performs within the HA cycle. Its outcome becomes a fact for the rules.
package enum Action: Sendable, Hashable, Codable {
    case renewLeaderLock
    case acquireLeaderLock
    /// Release the leader lock. If PostgreSQL's final LSN is known, it is recorded in the DCS as this leader's last
    /// position.
    case releaseLeaderLock
    /// Remove the operator's switchover or failover request from the DCS after it has been handled.
    case clearFailoverRequest
    /// Write a request for a switchover from this leader to the DCS, as an operator would.
    case requestSwitchover(to: MemberName)
    case createInitializeKey
    case writeInitializeKey(SystemIdentifier)
    /// Reset the keys that describe the timelines of another database, and then write the `initialize` key.
    case registerNewDatabase(SystemIdentifier)
    /// Reset the keys that a standby cluster has left over from its time as a primary cluster.
    case resetKeysOfFormerRole(FormerRoleKeys)
    /// Remove the `initialize` key after a failed bootstrap, so that other members can try.
    case removeInitializeKey
    /// Write this member's copy of the dynamic configuration, because the DCS has none.
    case writeMissingDynamicConfiguration
    /// Record in the DCS `history` key where the previous timeline ended.
    case recordTimelineHistory
    /// Report this member's new role to the callbacks and the DCS.
    case announceRole(MemberRole)
    /// Set this member's role after a bootstrap without running the role change callback. The regular start callbacks
    /// run when PostgreSQL is next observed (HA-054, HA-056).
    case setRoleAfterBootstrap(MemberRole)
    /// Resume replay if PostgreSQL itself has paused it. Replay that an operator paused stays paused.
    case resumeReplay
    /// Disconnect from a leader that has lost the leader lock.
    case disconnectUpstream
    /// Stop receiving WAL from an unresponsive leader that still holds the leader lock, in preparation for a sealed
    /// failover. The commitment to stay disconnected (the seal) is saved on disk.
    case sealAgainstLeader(Seal)
    /// Complete a sealed failover. Write this member as the leader in `/sync`, and take the leader lock in the same DCS
    /// request.
    case takeOverInSealedFailover
    /// After the DCS was restored from a backup, take the leader lock back from the member that the backup shows as its
    /// holder.
    case reclaimLockAfterDCSRestore
    /// Rewrite `/sync` and the reserved timeline ID in a DCS that was restored from a backup.
    case rewriteKeysAfterDCSRestore
    case startJob(Job)
    /// Cancel the running job and everything that it started.
    case cancelJob

    private enum CodingKeys: String, CodingKey {
        case renewLeaderLock = "renewLeaderKey", acquireLeaderLock = "acquireLeaderKey", releaseLeaderLock =
            "releaseLeaderKey", clearFailoverRequest, createInitializeKey = "claimInitialize", writeInitializeKey =
            "writeInitialize"
        case removeInitializeKey = "cancelInitialize", writeMissingDynamicConfiguration = "restoreConfiguration",
            recordTimelineHistory = "recordHistory", announceRole = "announce", setRoleAfterBootstrap =
            "assume", resumeReplay, disconnectUpstream = "leaveUpstream", sealAgainstLeader = "seal"
        case takeOverInSealedFailover = "takeOver", reclaimLockAfterDCSRestore = "reclaimLeaderKey",
            rewriteKeysAfterDCSRestore = "repairRestoredKeys", startJob = "begin", cancelJob, registerNewDatabase
        case resetKeysOfFormerRole, requestSwitchover
    }
    private enum RequestSwitchoverCodingKeys: String, CodingKey { case to }
}

/// A long-running operation. The HA loop keeps running in the meantime.
package enum Job: Sendable, Hashable, Codable {
    /// Create the first database cluster.
    case bootstrap
    /// Copy the remote primary of a new standby cluster, and follow it (HA-057).
    case bootstrapStandbyLeader
    /// Populate the empty data directory from another member or from a backup.
    case clone(from: CloneSource)
    case start(StartMode)
    case promote
    /// Run a checkpoint and wait for a candidate to catch up. Unlike a demotion, it leaves the primary running.
    case prepareHandover(FailoverRequest)
    case demote(DemotionMode)
    /// Restart in the same role.
    case restart(startTimeout: Duration?)
    /// Delete the data directory and clone it again.
    case reinitialize(from: CloneSource)
    /// Reinitialize with a base backup of the leader, regardless of the configured methods (HA-159).
    case reinitializeFromLeader(MemberName)
    /// Compare this member's WAL with the leader's history.
    case checkDivergence(from: HistorySource)
    case rewind(from: HistorySource)
    /// Copy permanent logical slots from the primary, which needs a restart (HA-271).
    case copySlots([String], from: MemberName)
    /// Upgrade the database to a new major version of PostgreSQL and remain the leader.
    case majorUpgrade
    /// Replace the primary's data with the data that a restore has recovered, and remain the leader.
    case restore
    /// Move the data of a committed restore into place, without starting PostgreSQL.
    case activateRestoredData
    /// Point the running replica at another upstream.
    case follow(FollowTarget, restart: Bool)

    private enum CodingKeys: String, CodingKey {
        case bootstrap, bootstrapStandbyLeader, clone, start, promote, demote, restart, reinitialize
        case reinitializeFromLeader, checkDivergence, rewind, copySlots, majorUpgrade = "upgrade", follow
        case restore, activateRestoredData, prepareHandover
    }
    private enum CloneCodingKeys: String, CodingKey { case from }
    private enum RestartCodingKeys: String, CodingKey { case startTimeout }
    private enum ReinitializeCodingKeys: String, CodingKey { case from }
    private enum CheckDivergenceCodingKeys: String, CodingKey { case from }
    private enum RewindCodingKeys: String, CodingKey { case from }
    private enum CopySlotsCodingKeys: String, CodingKey { case _0, from }
    private enum FollowCodingKeys: String, CodingKey { case _0, restart }

    /// The job's name in "already in progress" messages (HA-364).
    package var name: String {
        switch self {
        case .bootstrap: "bootstrap"
        case .bootstrapStandbyLeader: "bootstrap_standby_leader"
        case .clone(.leader(let name)): "bootstrap from leader '\(name)'"
        case .clone(.replica(let name)): "bootstrap from replica '\(name)'"
        case .clone(.backup): "bootstrap (without leader)"
        case .clone(.remote): "bootstrap from the remote member"
        case .start(.primary): "starting primary after failure"
        case .start(.standby), .start(.standbyLeader): "restarting after failure"
        case .promote: "promote"
        case .prepareHandover(let request): "\(request.operationName): prepare"
        case .demote(.graceful(let request)): "\(request.operationName): demote"
        case .demote(.toStandbyCluster): "demoting to a standby cluster"
        case .demote: "demoting self"
        case .restart: "restart"
        case .reinitialize, .reinitializeFromLeader: "reinitialize"
        case .checkDivergence: "checking for diverged timelines"
        case .rewind(let source): "running pg_rewind from \(source)"
        case .copySlots: "copy_logical_slots"
        case .majorUpgrade: "major upgrade"
        case .restore, .activateRestoredData: "restore"
        case .follow: "changing primary_conninfo and restarting"
        }
    }

    package var isDemotion: Bool { if case .demote = self { true } else { false } }
}

package enum StartMode: Sendable, Hashable, Codable {
    /// Start without archive recovery and continue on the same timeline (HA-388).
    case primary
    case standby(FollowTarget)
    /// Start as the standby leader and stream from the remote primary (HA-079).
    case standbyLeader

    private enum CodingKeys: String, CodingKey { case primary, standby, standbyLeader }
}

/// The upstream of a replica.
package enum FollowTarget: Sendable, Hashable, Codable {
    case nobody
    case member(MemberName)
    /// The server specified in `standby_cluster`.
    case remote

    private enum CodingKeys: String, CodingKey { case nobody, member, remote }
}

/// The reference server for a divergence check. A member compares its own WAL with this server's timeline history
/// before it starts to replicate.
package enum HistorySource: Sendable, Hashable, Codable, ExpressibleByStringLiteral, CustomStringConvertible {
    case member(MemberName)
    /// The primary of the cluster that this standby cluster replicates from (HA-229).
    case remote

    private enum CodingKeys: String, CodingKey { case member, remote }

    package init(stringLiteral text: String) { self = .member(MemberName(text)) }

    package var member: MemberName? { if case .member(let name) = self { name } else { nil } }
    package var description: String { member?.text ?? "remote_member" }
}

/// The source of a new replica's data (HA-064, HA-065).
package enum CloneSource: Sendable, Hashable, Codable {
    case leader(MemberName)
    case replica(MemberName)
    /// A backup, restored by a method that needs no running member.
    case backup
    /// The remote primary of a standby cluster.
    case remote

    private enum CodingKeys: String, CodingKey { case leader, replica, backup = "noLeader", remote }
}

/// How a leader is demoted (HA-140 to HA-144).
package enum DemotionMode: Sendable, Hashable, Codable {
    /// Perform a fast shutdown. The DCS is unreachable, so the leader lock cannot be released.
    case withoutDCS
    /// On an operator's request, run a checkpoint, shut down, and release the leader lock once another member has
    /// received all WAL.
    case graceful(FailoverRequest)
    /// Shut down without a checkpoint and release the leader lock.
    case immediate
    /// Shut down without a checkpoint. Another member already holds the leader lock.
    case immediateWithoutLock
    /// Demote because the cluster has become a standby cluster. Perform a fast shutdown and archive the last WAL
    /// segment. Keep the leader lock unless a replica has all WAL (HA-144, HA-407).
    case toStandbyCluster

    private enum CodingKeys: String, CodingKey {
        case withoutDCS = "offline", graceful, immediate, immediateWithoutLock = "immediateWithoutKey", toStandbyCluster
    }
}
