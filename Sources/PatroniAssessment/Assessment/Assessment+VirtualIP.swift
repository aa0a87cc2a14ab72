// The cluster's summary of the virtual IP.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    package var virtualIPSummary: VirtualIPSummary {
        let responses = facts.responses.filter { $0.value.reportedStatus != nil && $0.value.diagnosis != nil }
        return VirtualIPSummary(
            reports: responses.mapValues { $0.diagnosis?.virtualIP }, cluster: facts.cluster)
    }
}
