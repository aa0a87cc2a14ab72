// Problems that a member reports about itself: a full volume, a deliberate replay delay, or a base backup that keeps
// failing.

import PatroniClusterModel
import PatroniSupport

extension Assessment {
    /// Returns the member's data or WAL directory if its volume is full.
    func directoryOnFullVolume(of name: MemberName) -> String? {
        facts.responses[name]?.whyResponse?["full_volume"]?.string
    }

    /// The member's `recovery_min_apply_delay`; nil if replay is not delayed.
    func applyDelay(of name: MemberName) -> String? { facts.responses[name]?.whyResponse?["apply_delay"]?.string }

    func fullVolumeProblem(of name: MemberName) -> Problem? {
        directoryOnFullVolume(of: name).map { path in
            Problem(
                shortLabel: "disk full", message: "The volume that contains \"\(path)\" on \(name) is full.",
                advice: "Free up space or enlarge the volume. Do not delete files in the data directory.",
                isSevere: true
            )
        }
    }

    /// One line for each delayed replica, so that its lag is not mistaken for a fault.
    var delayedReplicaNotes: [String] {
        members.filter { !$0.isLeader }.compactMap { member in
            applyDelay(of: member.name).map { "\(member.name) is a delayed replica (recovery_min_apply_delay = \($0))" }
        }
    }

    /// Returns a problem if the member's base backup has failed. The member's state does not show the failure, because
    /// the agent keeps retrying.
    func cloneProblem(of name: MemberName) -> Problem? {
        guard let reason = facts.responses[name]?.whyResponse?["clone_failure"]?.string else { return nil }
        let advice =
            reason.contains("checksum")
            ? """
            The source server of the base backup has a corrupt data page. Its PostgreSQL log shows the affected file. \
            Repair the page, or switch over to a healthy replica. Do not reinitialize other replicas, because they \
            might have the only intact copy of the page.
            """
            : "Fix the error. The agent retries automatically."
        return Problem(
            shortLabel: "clone failed", message: "\(name) could not be cloned: \(reason)".withFullStop, advice: advice,
            isSevere: true)
    }
}
