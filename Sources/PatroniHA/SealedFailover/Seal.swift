// A seal is a standby's promise to receive no more WAL from a leader that it considers dead.

import PatroniClusterModel
import PatroniSupport

/// A standby's commitment to receive no more WAL from a leader that it considers dead. Once the unsealed standbys are
/// too few to confirm a commit, the most advanced sealed standby has every acknowledged commit. A seal is therefore
/// saved on disk, and ends only when the DCS has a newer ``TakeoverList``. A leader that is still alive writes such a
/// list.
package struct Seal: Sendable, Hashable, Codable {
    package var leader: MemberName
    /// The version of the takeover list that was current when the standby sealed.
    package var takeoverListVersion: KeyVersion

    private enum CodingKeys: String, CodingKey { case leader, takeoverListVersion = "version" }

    package init(leader: MemberName, takeoverListVersion: KeyVersion) {
        self.leader = leader
        self.takeoverListVersion = takeoverListVersion
    }

    /// Whether the seal still applies. A newer version of the takeover list in the DCS cancels the seal, because a
    /// takeover based on the old version can no longer succeed.
    package func applies(to cluster: Cluster) -> Bool {
        cluster.sync.version == takeoverListVersion || cluster.successors.versionQualifiedByKey == takeoverListVersion
    }

    // MARK: Persistence

    package func serialized(for member: MemberName) -> String {
        let object: JSONObject = [
            "member": .string(member.text), "leader": .string(leader.text),
            "sync_version": .string(takeoverListVersion.text),
        ]
        return object.text()
    }

    /// Parses a saved seal. Returns nil if it names another member, as happens in a cloned data directory.
    package init?(_ text: String, of member: MemberName) throws(MalformedStateError) {
        guard let object = (try? JSON.parse(text))?.object, let owner = object["member"]?.string,
            let leader = object["leader"]?.string, let version = object["sync_version"]?.string
        else { throw MalformedStateError() }
        guard owner == member.text else { return nil }
        self.init(leader: MemberName(leader), takeoverListVersion: KeyVersion(version))
    }
}

/// This member's state in a sealed failover (a failover that does not wait for the leader lock to expire), as input for
/// the rules.
package struct SealedFailoverView: Sendable, Hashable, Codable {
    /// The leader, if this member can no longer reach it.
    package var unreachableLeader: MemberName?
    /// The LSN in the last heartbeat of the unreachable leader, or the one that this primary sends. The DCS has one that is up
    /// to `loop_wait` older.
    package var leaderLSN: LSN?
    /// Whether enough time has passed for every standby to detect and report that the leader is unreachable.
    package var haveAllStandbysHadTimeToDetectFailure = false
    /// Whether this member is allowed to seal, that is, to stop receiving WAL from the unreachable leader. The takeover
    /// list must not have changed since the leader's last heartbeat.
    package var maySeal = false
    package var seal: Seal?
    /// Whether this member has stopped receiving WAL from the leader and saved its seal on disk.
    package var isSealed = false
    /// Whether any member received the leader's heartbeats. Only stored flight records have a value.
    private var isReachableByAnyMember: Bool?
    /// On a primary, whether the standbys sealed against it and another member has become the leader.
    package var isReplacedAsLeader = false
    /// On a primary, the member that has replaced it as the leader in the `successors` key. The value is set only if
    /// the primary had enabled sealed failover through its heartbeats.
    package var replacementLeader: MemberName?

    private enum CodingKeys: String, CodingKey {
        case unreachableLeader = "missed", haveAllStandbysHadTimeToDetectFailure = "isMissedByAll", maySeal, seal,
            isSealed,
            isReachableByAnyMember = "isHeard", isReplacedAsLeader = "isReplaced", replacementLeader = "successor"
        case leaderLSN
    }

    package init() {}
}

extension Situation {
    var takeoverList: TakeoverList? { cluster?.takeoverList(settings) }

    /// Whether this member has sealed against `leader`, that is, has committed to receive no more WAL from it. If the
    /// DCS is unreachable, the seal is assumed to still apply.
    func hasSealed(against leader: MemberName) -> Bool {
        guard let seal = observation.sealedFailover.seal, seal.leader == leader else { return false }
        return cluster.map(seal.applies) ?? true
    }

    /// Whether this member has stopped receiving WAL from the leader for a sealed failover, and the takeover list in
    /// the DCS has not changed since.
    var isSealed: Bool {
        guard let seal = observation.sealedFailover.seal else { return false }
        return observation.sealedFailover.isSealed && seal.leader == leader
            && seal.takeoverListVersion == takeoverList?.versionQualifiedByKey
    }
}
