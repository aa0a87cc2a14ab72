// Conditions that a job checks again, because the state might have changed since the rules started it.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension JobToken {
    /// Throws if the job has been cancelled or its lease has expired.
    func requireLeadership(at now: Moment) throws(JobFailure) {
        if let refusal = reasonToAbort(at: now, asPrimary: true) { throw JobFailure(refusal) }
    }
}

extension ClusterSettings {
    /// Returns the remote primary of a standby cluster.
    func requireRemoteSource() throws(JobFailure) -> StandbyClusterSource {
        guard let standbyCluster else {
            throw JobFailure("\"standby_cluster\" is no longer set in the dynamic configuration")
        }
        return standbyCluster
    }
}

extension ClusterCache {
    func requireMember(_ name: MemberName) throws(JobFailure) -> Member {
        guard let member = lastKnownMember(name) else {
            throw JobFailure("member \"\(name)\" is no longer registered in the DCS")
        }
        return member
    }
}
