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

    /// Whether the seal still applies. It ends when the takeover list has a newer version, because no member can take
    /// over on the replaced version.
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

    /// Returns nil if the text is malformed or belongs to another member whose data was copied.
    package init?(_ text: String, of member: MemberName) {
        guard let object = (try? JSON.parse(text))?.object, object["member"]?.string == member.text,
            let leader = object["leader"]?.string, let version = object["sync_version"]?.string
        else { return nil }
        self.init(leader: MemberName(leader), takeoverListVersion: KeyVersion(version))
    }
}

/// This member's state in a sealed failover (a failover that does not wait for the leader lock to expire), as input for
/// the rules.
package struct SealedFailoverView: Sendable, Hashable, Codable {
    /// The leader, if this member can no longer reach it.
    package var unreachableLeader: MemberName?
    /// The leader has been unreachable long enough for all standbys that cannot reach it to have reported that.
    package var haveAllStandbysHadTimeToDetectFailure = false
    /// Whether this member is allowed to seal, that is, to stop receiving WAL from the unreachable leader. The takeover
    /// list must not have changed since the leader's last heartbeat.
    package var maySeal = false
    package var seal: Seal?
    /// This member no longer receives WAL, and its seal is persisted.
    package var isSealed = false
    /// On the leader, whether at least one member still receives its heartbeats.
    package var isReachableByAnyMember = true
    /// On a primary, whether the standbys sealed against it and another member has become the leader.
    package var isReplacedAsLeader = false
    /// On a primary, the member that has replaced it as the leader in the `successors` key, after the primary's
    /// heartbeats had carried that key's version.
    package var replacementLeader: MemberName?

    private enum CodingKeys: String, CodingKey {
        case unreachableLeader = "missed", haveAllStandbysHadTimeToDetectFailure = "isMissedByAll", maySeal, seal,
            isSealed,
            isReachableByAnyMember = "isHeard", isReplacedAsLeader = "isReplaced", replacementLeader = "successor"
    }

    package init() {}
}
