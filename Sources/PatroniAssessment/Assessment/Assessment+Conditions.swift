// Problems that a member reports about itself: a full volume, a deliberate replay delay, a slow start, or a base backup
// that keeps failing.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    func directoryOnFullVolume(of name: MemberName) -> String? { diagnosis(of: name)?.directoryOnFullVolume }
    func applyDelay(of name: MemberName) -> String? { diagnosis(of: name)?.applyDelay }

    func fullVolumeProblem(of name: MemberName) -> ClusterProblem? {
        directoryOnFullVolume(of: name).map { path in
            ClusterProblem(
                .diskFull, on: name, shortLabel: "disk full",
                message: "The volume that contains \"\(path)\" on \(name) is full.",
                advice: "Free up space or enlarge the volume. Do not delete files in the data directory.",
                isSevere: true
            )
        }
    }

    /// Returns the step with which a stopped member is rejoining the cluster.
    func rejoinProblem(of name: MemberName) -> ClusterProblem? {
        guard let step = diagnosis(of: name)?.rejoinStep, diagnosis(of: name)?.problem == nil else { return nil }
        return ClusterProblem(
            .replicaStarting, on: name, shortLabel: step == .rewind ? "rewinding" : "crash recovery",
            message: step == .rewind
                ? "\(name) is being rewound with pg_rewind."
                : "\(name) is running crash recovery or comparing its timeline with the leader's.",
            advice: "Do not restart its agent. This can take long on a large database.")
    }

    /// An agent starts PostgreSQL only after its first DCS request has succeeded or timed out.
    func firstDCSContactProblem(of name: MemberName) -> ClusterProblem? {
        guard health(of: name) != nil, status(of: name)?.peer.hasNeverReachedDCS == true else { return nil }
        return ClusterProblem(
            .memberWithoutDCS, on: name, shortLabel: "waiting for the DCS",
            message: "PostgreSQL on \(name) is stopped, and its agent has not reached the DCS since it started.",
            advice: "If this lasts longer than a few seconds, check its DCS settings and its network.", isSevere: true)
    }

    /// Returns the stall that the replica or its upstream server has detected.
    func stallProblem(of name: MemberName) -> ClusterProblem? {
        facts.responses.keys.sorted().filter { status(of: $0) != nil }
            .flatMap { health(of: $0)?.problems ?? [] }
            .first { $0.member == name && [.replicationStalled, .replayStalled].contains($0.code) }
    }

    func lastErrorAdvice(for name: MemberName) -> String? {
        health(of: name)?.serverError.map { "PostgreSQL's last error: \($0)".withFullStop }
    }

    /// Advises waiting only while the member's state is new.
    func waitingAdvice(for name: MemberName) -> String {
        guard let since = diagnosis(of: name)?.stateSince else {
            return Self.checkLogIfPersistent(on: name)
        }
        let duration = age(of: since, at: name)
        if duration < .seconds(20) { return "Wait a few seconds." }
        return "This has lasted \(duration.roundedDescription). "
            + (lastErrorAdvice(for: name) ?? "Check the PostgreSQL log on \(name).")
    }

    /// One line for each delayed replica, so that its lag is not mistaken for a fault.
    var delayedReplicaNotes: [String] {
        members.filter { !$0.isLeader }.compactMap { member in
            applyDelay(of: member.name).map { "\(member.name) is a delayed replica (recovery_min_apply_delay = \($0))" }
        }
    }

    /// One line for each reason why the log of some members was not checked.
    var uncheckedLogNotes: [String] {
        let obstacles = reachableMembers.compactMap { member in
            health(of: member.name)?.logCheckObstacle.map { (name: member.name.text, reason: $0) }
        }
        return Dictionary(grouping: obstacles, by: \.reason).map { reason, members in
            "Errors in PostgreSQL's log are not checked on \(members.map(\.name).joinedAsList("and")), because \(reason)."
        }.sorted()
    }

    /// Returns a problem if the member's base backup has failed. The member's state does not show the failure, because
    /// the agent keeps retrying.
    func cloneProblem(of name: MemberName) -> ClusterProblem? {
        guard let reason = diagnosis(of: name)?.cloneFailure else { return nil }
        let advice =
            reason.contains("checksum")
            ? """
            The source server of the base backup has a corrupt data page. Its PostgreSQL log shows the affected file. \
            Repair the page, or switch over to a healthy replica. Do not reinitialize other replicas, because they \
            might have the only intact copy of the page.
            """
            : "Fix the error. The agent retries automatically."
        return ClusterProblem(
            .cloneFailed, on: name, shortLabel: "clone failed",
            message: "\(name) could not be cloned: \(reason)".withFullStop, advice: advice,
            isSevere: true)
    }
}
