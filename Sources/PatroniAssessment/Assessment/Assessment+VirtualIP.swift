// The cluster's summary of the virtual IP.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    package var virtualIPSummary: VirtualIPSummary {
        let responses = facts.responses.filter { $0.value.statusPage != nil && $0.value.whyResponse != nil }
        return VirtualIPSummary(
            reports: responses.mapValues { VirtualIPReport($0.whyResponse?["virtual_ip"]) }, cluster: facts.cluster)
    }
}
