// Finds the members that are down and are expected to return.

import PatroniAssessment
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

extension Cluster {
    /// Returns the slots that the leader retains for members whose keys have disappeared from the DCS. The slots of nodes
    /// that have left the cluster or were removed are excluded.
    func absentMemberSlots(reports: [EtcdReport]) -> [String] {
        let departed = (reports.max { $0.at < $1.at }?.departedNodes ?? []).map { MemberName($0) }
        let accountedFor = Set((members.map(\.name) + departed).map(\.slotName))
        return (status.retainedSlots ?? []).filter { !accountedFor.contains($0) && settings.expects(MemberName($0)) }
    }
}

extension ControlSession {
    func fetchAbsentMemberSlots(of cluster: Cluster) async -> [String] {
        if cluster.absentMemberSlots(reports: []).isEmpty { return [] }
        let reports = await cluster.members.queryAll { member -> EtcdReport? in
            EtcdReport(await self.fetchJSON("why", from: member, within: .seconds(3))?["etcd"])
        }
        return cluster.absentMemberSlots(reports: reports.values.compactMap(\.self))
    }
}
