// What the rules can answer, and the vocabulary of everything the shell can do.

import PatroniClusterModel
import PatroniSupport

/// The answer of the rules to one observation.
package enum Decision: Sendable, Hashable, Codable {
    /// A fact is missing; find it out and come back.
    case ask(Question)
    /// Do this now, and come back with how it went.
    case act(Action, because: Reason)
    /// Nothing more to do this turn. With `again` the next turn comes that soon, whatever happens.
    case settled(Reason, again: Duration?)
    /// The agent must end: going on could damage something.
    case halt(Reason)
    /// The same before this member became part of the cluster: PostgreSQL stays as it is.
    case withdraw(Reason)

    private enum CodingKeys: String, CodingKey { case ask, act, settled, halt, withdraw }
    private enum ActCodingKeys: String, CodingKey { case _0, because }
    private enum SettledCodingKeys: String, CodingKey { case _0, again }

    package static func settled(_ reason: Reason) -> Decision { .settled(reason, again: nil) }
}

/// A fact the rules lack.
package enum Question: Sendable, Hashable, Codable {
    /// Ask every other member where it is, at the same time.
    case statusOfPeers
    /// Ask these members, all at the same time and again as long as there is time, whether this primary may go on.
    case failsafe([MemberName: String], by: Moment)
    /// Compare the running standby's recovery settings with those for this upstream.
    case upstream(FollowTarget)
    /// Which of these members still hear the leader, by their own answers.
    case whoHears(MemberName, [MemberName])
    /// Check once more whether the unresponsive primary shows a sign of life.
    case liveness

    private enum CodingKeys: String, CodingKey { case statusOfPeers, failsafe, upstream, whoHears, liveness }
    private enum FailsafeCodingKeys: String, CodingKey { case _0, by }
}

/// Something short that the shell does within the turn. Its outcome becomes a fact.
package enum Action: Sendable, Hashable, Codable {
    case renewLeaderKey
    case acquireLeaderKey
    /// Release the leader key. A position that comes with it is written as this leader's last one.
    case releaseLeaderKey
    /// The operator's request has been dealt with.
    case clearFailoverRequest
    case claimInitialize
    case writeInitialize(SystemIdentifier)
    /// The bootstrap failed: let others try.
    case cancelInitialize
    /// Write the dynamic configuration that this member knows, because the store has none.
    case restoreConfiguration
    /// Record in the history where the last timeline ended.
    case recordHistory
    /// Tell callbacks and the store that this member's role is now this.
    case announce(MemberRole)
    /// The same for a new cluster: callbacks hear of it as of any start, at the next look (HA-054, HA-056).
    case assume(MemberRole)
    /// Resume replay on a standby where PostgreSQL itself has paused it; an operator's own pause stays.
    case resumeReplay
    /// Disconnect from a leader that has lost its key.
    case leaveUpstream
    /// Disconnect from a leader that still has its key, and keep that promise on disk.
    case seal(Seal)
    /// Replace the leader in `/sync`, and take the leader key with it.
    case takeOver
    /// Take the leader lock back from the member that holds it in a restored DCS.
    case reclaimLeaderKey
    /// Rewrite `/sync` and the timeline claim in a restored DCS.
    case repairRestoredKeys
    case begin(Job)
    /// End the job that is under way and everything it started.
    case cancelJob

    private enum CodingKeys: String, CodingKey {
        case renewLeaderKey, acquireLeaderKey, releaseLeaderKey, clearFailoverRequest, claimInitialize, writeInitialize
        case cancelInitialize, restoreConfiguration, recordHistory, announce, assume, resumeReplay, leaveUpstream, seal
        case takeOver, reclaimLeaderKey, repairRestoredKeys, begin, cancelJob
    }
}

/// A long task. The loop goes on turning while it runs.
package enum Job: Sendable, Hashable, Codable {
    /// Create the first database cluster.
    case bootstrap
    /// Copy the remote primary of a new standby cluster, and follow it (HA-057).
    case bootstrapStandbyLeader
    /// Fill the empty data directory from another member, or from a backup.
    case clone(from: CloneSource)
    case start(StartMode)
    case promote
    case demote(Demotion)
    /// Restart in the same role.
    case restart(startTimeout: Duration?)
    /// Throw the data directory away and clone anew.
    case reinitialize(from: CloneSource)
    /// The same, by a base backup of the leader, whatever methods are configured (HA-159).
    case reinitializeFromLeader(MemberName)
    /// Compare this member's WAL with the leader's history.
    case checkDivergence(from: HistorySource)
    case rewind(from: HistorySource)
    /// Copy permanent logical slots from the primary, which needs a restart (HA-271).
    case copySlots([String], from: MemberName)
    /// Bring the database to a new major version of PostgreSQL, and lead on with it.
    case upgrade
    /// Point the running standby at another upstream.
    case follow(FollowTarget, restart: Bool)

    private enum CodingKeys: String, CodingKey {
        case bootstrap, bootstrapStandbyLeader, clone, start, promote, demote, restart, reinitialize
        case reinitializeFromLeader, checkDivergence, rewind, copySlots, upgrade, follow
    }
    private enum CloneCodingKeys: String, CodingKey { case from }
    private enum RestartCodingKeys: String, CodingKey { case startTimeout }
    private enum ReinitializeCodingKeys: String, CodingKey { case from }
    private enum CheckDivergenceCodingKeys: String, CodingKey { case from }
    private enum RewindCodingKeys: String, CodingKey { case from }
    private enum CopySlotsCodingKeys: String, CodingKey { case _0, from }
    private enum FollowCodingKeys: String, CodingKey { case _0, restart }

    /// The task's name in "already in progress" texts (HA-364).
    package var name: String {
        switch self {
        case .bootstrap: "bootstrap"
        case .bootstrapStandbyLeader: "bootstrap_standby_leader"
        case .clone(.leader(let name)): "bootstrap from leader '\(name)'"
        case .clone(.replica(let name)): "bootstrap from replica '\(name)'"
        case .clone(.noLeader): "bootstrap (without leader)"
        case .clone(.remote): "bootstrap from the remote member"
        case .start(.primary): "starting primary after failure"
        case .start(.standby), .start(.standbyLeader): "restarting after failure"
        case .promote: "promote"
        case .demote(.graceful(let request)): "\(request.word): demote"
        case .demote(.toStandbyCluster): "demoting to a standby cluster"
        case .demote: "demoting self"
        case .restart: "restart"
        case .reinitialize, .reinitializeFromLeader: "reinitialize"
        case .checkDivergence: "checking for diverged timelines"
        case .rewind(let source): "running pg_rewind from \(source)"
        case .copySlots: "copy_logical_slots"
        case .upgrade: "major upgrade"
        case .follow: "changing primary_conninfo and restarting"
        }
    }

    package var isDemotion: Bool { if case .demote = self { true } else { false } }
}

package enum StartMode: Sendable, Hashable, Codable {
    /// Without recovery: the same timeline goes on (HA-388).
    case primary
    case standby(FollowTarget)
    /// Stream from the remote, as the leader of a standby cluster (HA-079).
    case standbyLeader

    private enum CodingKeys: String, CodingKey { case primary, standby, standbyLeader }
}

/// The upstream of a standby.
package enum FollowTarget: Sendable, Hashable, Codable {
    case nobody
    case member(MemberName)
    /// The server that `standby_cluster` names.
    case remote

    private enum CodingKeys: String, CodingKey { case nobody, member, remote }
}

/// The member whose history this one compares its own WAL with before it follows.
package enum HistorySource: Sendable, Hashable, Codable, ExpressibleByStringLiteral, CustomStringConvertible {
    case member(MemberName)
    /// The primary of the cluster that this standby cluster replicates from (HA-229).
    case remote

    private enum CodingKeys: String, CodingKey { case member, remote }

    package init(stringLiteral text: String) { self = .member(MemberName(text)) }

    package var member: MemberName? { if case .member(let name) = self { name } else { nil } }
    package var description: String { member?.text ?? "remote_member" }
}

/// Where a new replica comes from (HA-064, HA-065).
package enum CloneSource: Sendable, Hashable, Codable {
    case leader(MemberName)
    case replica(MemberName)
    /// From a backup, by methods that need no running member.
    case noLeader
    /// From the remote primary of a standby cluster.
    case remote

    private enum CodingKeys: String, CodingKey { case leader, replica, noLeader, remote }
}

/// How a leader stops being one (HA-140 to HA-144).
package enum Demotion: Sendable, Hashable, Codable {
    /// The store is gone: stop fast; the key can't be released.
    case offline
    /// On an operator's request: checkpoint, stop, release the key to a member that has received everything.
    case graceful(FailoverRequest)
    /// Stop without a checkpoint and release the key.
    case immediate
    /// Stop without a checkpoint; another member holds the key already.
    case immediateWithoutKey
    /// The cluster has become a standby of another one: stop fast, archive the last segment, keep the key unless a
    /// replica has everything (HA-144, HA-407).
    case toStandbyCluster

    private enum CodingKeys: String, CodingKey {
        case offline, graceful, immediate, immediateWithoutKey, toStandbyCluster
    }

    package var stopMode: StopMode {
        switch self {
        case .offline, .graceful, .toStandbyCluster: .fast
        case .immediate, .immediateWithoutKey: .immediate
        }
    }
}
