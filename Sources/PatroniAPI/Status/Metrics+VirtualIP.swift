// The metrics of the virtual IP on this node.

import PatroniAssessment
import PatroniDiagnostics
import PatroniPorts

extension Metrics {
    /// Returns no metrics if no virtual IP is configured.
    static func text(_ report: VirtualIPReport?, of snapshot: StatusSnapshot) -> String {
        guard let report else { return "" }
        var page = Page(snapshot)
        page.gauge(
            "patroni_virtual_ip_serving",
            "Value is 1 if clients can reach this node through the virtual IP, 0 otherwise.",
            report.outage == nil)
        page.gauge(
            "patroni_virtual_ip_ready",
            "Value is 1 if this node could serve the virtual IP as the leader, 0 otherwise.",
            report.canHold(report.configured))
        return page.text
    }
}
