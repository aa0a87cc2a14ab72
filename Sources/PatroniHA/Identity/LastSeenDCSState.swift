// The newest DCS state that a member has seen, as saved on disk.

import PatroniClusterModel
import PatroniSupport

/// The facts from which ``DCSRollbackDetector`` recognizes a restored DCS. They are saved so that a restore is also
/// detected if the agents were stopped for it.
package struct LastSeenDCSState: Sendable, Hashable {
    package var sync = SyncState.none
    /// A missing `config` key is evidence of a rollback until a leader re-creates it. The `initialize` key is less
    /// reliable, because any member can re-create it.
    package var configurationVersion: KeyVersion?
    /// The timeline that the `history` key records.
    package var historyTimeline: Timeline?
    /// The newest timeline that was recorded, or reserved for a promotion.
    package var newestTimeline: Timeline?
    package var systemIdentifier: SystemIdentifier?
    package var leader: MemberName?
    /// The name and addresses of the last leader, if it was last seen in maintenance mode, in which nothing fences it.
    package var unfencedLeader: Member?
    package var plans = OperationPlans()

    package init() {}

    /// Returns ``newestTimeline``, unless `cluster` has another database, whose timelines cannot be compared with it.
    func newestTimeline(in cluster: Cluster) -> Timeline? {
        cluster.systemIdentifier == systemIdentifier ? newestTimeline : nil
    }

    /// Records the system identifier and the timelines. Without a system identifier, the timelines might be those of any
    /// database, and are not recorded.
    mutating func recordDatabase(in cluster: Cluster) {
        let newest = max(newestTimeline(in: cluster) ?? Timeline(1), cluster.newestTimeline)
        systemIdentifier = cluster.systemIdentifier
        (newestTimeline, historyTimeline) = systemIdentifier == nil ? (nil, nil) : (newest, cluster.timeline)
    }

    /// Only the leader's own member key shows that it has left maintenance mode. The key can disappear before the lock.
    mutating func recordUnfencedLeader(in cluster: Cluster, _ settings: ClusterSettings) {
        if let member = cluster.leaderMember {
            var leader = Member(name: member.name)
            (leader.connectionURL, leader.apiURL) = (member.connectionURL, member.apiURL)
            unfencedLeader = member.isPaused || settings.isPaused ? leader : nil
        } else if let name = cluster.leaderName, name != unfencedLeader?.name {
            unfencedLeader = nil
        }
        // Patroni and earlier releases save no address. The WAL receiver is then the only evidence.
        if unfencedLeader == nil, settings.isPaused {
            let name = cluster.leaderName ?? leader ?? cluster.sync.leader ?? cluster.history?.rows.last?.newLeader
            unfencedLeader = Member(name: name ?? "the former leader")
        }
    }

    /// Serializes the state. `owner` identifies the member, because a base backup copies the file to other members and
    /// clusters.
    package func serialized(for owner: String) -> String {
        var object: JSONObject = ["owner": .string(owner), "sync": .object(sync.json)]
        object["sync_version"] = sync.version.map { .string($0.text) }
        object["config_version"] = configurationVersion.map { .string($0.text) }
        object["history_timeline"] = historyTimeline.map { .int(Int64($0.rawValue)) }
        object["newest_timeline"] = newestTimeline.map { .int(Int64($0.rawValue)) }
        object["system_identifier"] = systemIdentifier.map { .string($0.text) }
        object["leader"] = leader.map { .string($0.text) }
        object["unfenced_leader"] = unfencedLeader.map { ["name": .string($0.name.text), "member": .object($0.json)] }
        object["restore"] = plans.restore.map { .string($0.storedText) }
        object["restore_version"] = plans.versions.restore.map { .string($0.text) }
        object["upgrade"] = plans.upgrade.map { .string($0.storedText) }
        object["upgrade_version"] = plans.versions.upgrade.map { .string($0.text) }
        return object.text()
    }

    /// Returns nil if the text belongs to another owner.
    package init?(_ text: String, of owner: String) throws(MalformedStateError) {
        guard let object = (try? JSON.parse(text))?.object, let savedOwner = object["owner"]?.string,
            let savedSync = object["sync"]?.object
        else { throw MalformedStateError() }
        guard savedOwner == owner else { return nil }
        sync = SyncState(stored: savedSync.text(), version: object["sync_version"]?.string.map { KeyVersion($0) })
        configurationVersion = object["config_version"]?.string.map { KeyVersion($0) }
        historyTimeline = object["history_timeline"]?.int.flatMap(Timeline.init(number:))
        newestTimeline = object["newest_timeline"]?.int.flatMap(Timeline.init(number:))
        systemIdentifier = object["system_identifier"]?.string.flatMap(SystemIdentifier.init)
        leader = object["leader"]?.string.map { MemberName($0) }
        if let name = object["unfenced_leader"]?["name"]?.string,
            let member = object["unfenced_leader"]?["member"]?.object
        {
            unfencedLeader = Member(name: MemberName(name), object: member)
        }
        plans.restore = object["restore"]?.string.flatMap(ClusterRestore.init(stored:))
        plans.versions.restore = object["restore_version"]?.string.map { KeyVersion($0) }
        plans.upgrade = object["upgrade"]?.string.flatMap(MajorUpgrade.init(stored:))
        plans.versions.upgrade = object["upgrade_version"]?.string.map { KeyVersion($0) }
    }
}
