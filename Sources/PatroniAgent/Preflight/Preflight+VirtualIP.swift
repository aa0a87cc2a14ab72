// Reports which member holds the virtual IP, and any conflict.

import PatroniAPI
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniMembers
import PatroniPlatform
import PatroniSupport

extension Preflight {
    /// Problems are only warnings, because the member can run without the virtual IP.
    func virtualIPFindings(_ cluster: Cluster?) async -> [PreflightFinding] {
        guard let own = await VirtualIPReport.read(localConfiguration.virtualIP, time: time) else { return [] }
        var reports: [MemberName: VirtualIPReport?] = [localConfiguration.name: own]
        if let cluster, let client = try? MemberClient(localConfiguration.apiClient, time: time) {
            for member in cluster.members where member.name != localConfiguration.name {
                guard let why = await client.fetchJSON("why", from: member, by: time.now + .seconds(2)) else {
                    continue
                }
                reports.updateValue(VirtualIPReport(why["virtual_ip"]), forKey: member.name)
            }
        }
        let summary = VirtualIPSummary(reports: reports, cluster: cluster ?? Cluster())
        let name = "virtual IP"
        guard summary.problems.isEmpty else {
            return summary.holders.map { .ok(name, $0) }
                + summary.problems.map { PreflightFinding(name, .warning, $0.text) }
        }
        let unassigned = "No reachable member holds virtual IP \(own.configured.joinedAsList("or"))."
        return (summary.holders.isEmpty ? [unassigned] : summary.holders).map { .ok(name, $0) }
    }
}
