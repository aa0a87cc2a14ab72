// Determines from the members' rehearsals which replicas keep their table files, and reports the outcome.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// The operator's choice of how the replicas get the upgraded cluster.
enum ReplicaMethod: Equatable {
    /// Replicas link their files, provided that one can keep a copy of the old cluster meanwhile.
    case link
    case linkLastReplica
    case copy(because: String)
}

extension ReplacementPrecheck {
    /// Adds a finding for each replica. Returns nil if all of them take a base backup.
    mutating func planLinks(_ method: ReplicaMethod) -> ReplicaLinkPlan? {
        let replicas = memberReports.filter { $0.name != view.leaderName }
        guard hasPassed, let leader = memberReports.first(where: { $0.name == view.leaderName }) else { return nil }
        func obstacle(_ member: (name: MemberName, report: PrecheckReport)) -> String? {
            member.report.supportsLinks ? member.report.linkObstacle : "it runs an earlier release of patroni-swift"
        }
        // A leader can publish a bundle even if it could not link its own files as a replica.
        let choice: String? = if case .copy(let reason) = method { reason } else { nil }
        let common = choice ?? leader.report.bundleObstacle(on: leader.name)
        // Only a streaming replica receives the primary's shutdown checkpoint.
        let streaming = view.cluster.members.filter { $0.name != leader.name && $0.replicationState == "streaming" }
        var linking: [MemberName] = []
        for replica in replicas {
            if let reason = common ?? obstacle(replica) {
                clusterReport.addFinding(
                    choice == nil ? .notice : .ok, "\(replica.name) will take a base backup, because \(reason)")
            } else if method == .link, streaming.allSatisfy({ $0.name == replica.name }) {
                clusterReport.addFinding(
                    .notice, "\(replica.name) will take a base backup, because it has the last copy of the old cluster",
                    hint: "To link its table files instead, and give up that copy, use --link-last-replica.")
            } else {
                linking.append(replica.name)
            }
        }
        if linking.isEmpty { return nil }
        clusterReport.addFinding(
            .ok, "these replicas will keep their table files: \(linking.map(\.text).joined(separator: ", "))")
        if !view.settings.useSlots {
            clusterReport.addFinding(
                .notice,
                "use_slots is off, so a replica takes a base backup if the upgraded primary removes WAL too early",
                hint: "Set wal_keep_size to at least the WAL of five minutes.")
        }
        if method == .linkLastReplica, linking.count == replicas.count {
            clusterReport.addFinding(.notice, "no replica will keep a copy of the old cluster after the commit point")
        }
        // The leader is a replica too if the cluster fails over before the commit point.
        let members = linking + (obstacle(leader) == nil ? [leader.name] : [])
        return ReplicaLinkPlan(members: members, linksLastReplica: method == .linkLastReplica)
    }
}

extension PrecheckReport {
    fileprivate func bundleObstacle(on leader: MemberName) -> String? {
        supportsLinks ? bundleObstacle : "the leader \(leader) runs an earlier release of patroni-swift"
    }
}

extension ControlSession {
    /// Prints for each replica whether it has linked its files, or why it takes a base backup.
    func printLinkOutcomes(of plan: MajorUpgrade, reading read: () async -> Cluster?) async {
        guard let linking = plan.linking else { return }
        var pending = linking.members.filter { $0 != plan.leader }
        for member in await read()?.members ?? [] where member.name != plan.leader && !pending.contains(member.name) {
            terminal.printLine("\(LocalTime.timeOfDay(now))  \(member.name): base backup")
        }
        var lastActivity = time.now
        while !pending.isEmpty, time.now - lastActivity < .seconds(15) {
            for member in await read()?.members ?? [] where pending.contains(member.name) {
                let page = await fetchJSON("why", from: member, within: .seconds(3))
                if let method = page?["rebuild_method"]?.string, page?["rebuild_method_tentative"] != true {
                    terminal.printLine("\(LocalTime.timeOfDay(now))  \(member.name): \(method)")
                } else if !member.hasTimeline(after: plan) {
                    if page != nil, member.state == .creatingReplica { lastActivity = time.now }
                    continue
                }
                pending.removeAll { $0 == member.name }
            }
            if !pending.isEmpty { await time.sleep(until: deadline(.milliseconds(250))) }
        }
        for name in pending { terminal.printLine("\(LocalTime.timeOfDay(now))  \(name) has not been upgraded yet") }
    }
}
