// The seal: a standby's promise to receive nothing more from a leader that it believes to be dead.

import PatroniClusterModel
import PatroniSupport

/// Once so many standbys have sealed that the others can't confirm a commit, no commit is acknowledged any more that the
/// most advanced of them lacks. So the promise is kept on disk, and only a newer ``TakeoverList`` ends it: a leader that still
/// lives writes one.
package struct Seal: Sendable, Hashable, Codable {
    package var leader: MemberName
    /// The stamp of the list on which the standby sealed.
    package var version: KeyVersion

    private enum CodingKeys: String, CodingKey { case leader, version }

    package init(leader: MemberName, version: KeyVersion) {
        self.leader = leader
        self.version = version
    }

    /// Is the seal still in force? No member can take over on a version that has been replaced.
    package func binds(_ cluster: Cluster) -> Bool {
        cluster.sync.version == version || cluster.successors.stamp == version
    }

    // MARK: on disk

    package func text(of member: MemberName) -> String {
        let object: JSONObject = [
            "member": .string(member.text), "leader": .string(leader.text), "sync_version": .string(version.text),
        ]
        return object.text()
    }

    /// Nil: the seal is another member's whose data were copied, or it can't be read.
    package init?(_ text: String, of member: MemberName) {
        guard let object = (try? JSON.parse(text))?.object, object["member"]?.string == member.text,
            let leader = object["leader"]?.string, let version = object["sync_version"]?.string
        else { return nil }
        self.init(leader: MemberName(leader), version: KeyVersion(version))
    }
}

/// What the rules have to know about sealing at one moment.
package struct SealingView: Sendable, Hashable, Codable {
    /// The leader, when this member hears nothing of it any more.
    package var missed: MemberName?
    /// The leader has been silent for so long that all standbys that miss it have reported so.
    package var isMissedByAll = false
    /// The list has not changed since the leader's last heartbeat, so this member may seal.
    package var maySeal = false
    package var seal: Seal?
    /// This member receives no WAL any more, and its seal is on disk.
    package var isSealed = false
    /// As the leader: at least one member still hears this one.
    package var isHeard = true
    /// As a primary: the standbys sealed against it, and another member has led since.
    package var isReplaced = false
    /// As a primary: the member that has taken its place in the key `successors`, which its heartbeats had carried.
    package var successor: MemberName?

    private enum CodingKeys: String, CodingKey {
        case missed, isMissedByAll, maySeal, seal, isSealed, isHeard, isReplaced, successor
    }

    package init() {}
}
