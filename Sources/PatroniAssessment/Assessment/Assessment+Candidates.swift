// Which replicas would be promoted if the leader failed. The election's own rules decide that.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

extension Assessment {
    /// Returns why each replica could not be promoted. A failover candidate has no entry.
    func promotionObstaclesOfReplicas() -> [MemberName: PromotionObstacle] {
        let replicas = members.filter { !$0.isLeader }
        let peers = replicas.map { PeerStatus(name: $0.name, response: status(of: $0.name)?.peer) }
        let election = Election(withoutLeaderOf: facts.cluster, settings, replicas: peers)
        var obstacles: [MemberName: PromotionObstacle] = [:]
        for replica in replicas {
            obstacles[replica.name] =
                obstacleOutsideElection(for: replica) ?? election.failoverObstacle(of: replica.name)
        }
        return obstacles
    }

    /// Returns what the input of an election does not show: that the member cannot take part, or could not run as a primary.
    private func obstacleOutsideElection(for replica: Member) -> PromotionObstacle? {
        if replica.isUnreachable { return .unreachable }
        if facts.dcsError == nil, hasLostDCS(replica) { return .other("cannot reach the DCS") }
        if replica.problem?.isSevere == true || !facts.cluster.hasMember(replica.name) { return .notRunning }
        // A promotion waits for the WAL receiver to exit, and a hung one might not.
        if replica.problem?.code == .replicationStalled { return .other("is not receiving WAL") }
        let problem = diagnosis(of: replica.name)?.problem
        return problem?.needsReinit == true && problem?.reasonNotStreaming == nil ? .other("has diverged") : nil
    }

    var candidateProblems: [ClusterProblem] {
        guard let leader, failoverCandidates.isEmpty, members.count > 1, facts.cluster.unreadablePlanKey == nil
        else { return [] }
        let message = "No replica can be promoted if \(leader.name) fails."
        return [ClusterProblem(.noFailoverCandidate, message: message, advice: missingCandidateAdvice(leader.name))]
    }

    /// One problem for each replica that only its watchdog keeps from being promoted. It is harmless until a failover.
    var watchdogProblems: [ClusterProblem] {
        members.filter { $0.promotionObstacle == .watchdogUnusable }.map {
            ClusterProblem(
                .watchdogUnusable, on: $0.name,
                message: "\($0.name) cannot be promoted, because it requires a watchdog and has no working one.",
                advice: "Correct watchdog.device or its permissions, or change watchdog.mode.")
        }
    }

    private func missingCandidateAdvice(_ leader: MemberName) -> String {
        if !replicaProblems.isEmpty || !watchdogProblems.isEmpty || reachableMembers.contains(where: hasLostDCS) {
            return ""
        }
        if delayedReplicaNotes.count == members.count - 1 {
            return "All replicas are delayed. Add a replica without recovery_min_apply_delay."
        }
        if lacksSynchronousStandby {
            return facts.cluster.members.contains { $0.name != leader && $0.tags.canBeSynchronous }
                ? "There is no synchronous standby. If this lasts longer than a few seconds, check the log on \(leader)."
                : "No replica can be a synchronous standby. Remove the nosync or sync_priority tag from a replica."
        }
        let obstacles = members.compactMap { member in member.promotionObstacle.map { (name: member.name, cause: $0) } }
        if obstacles.allSatisfy({ $0.cause == .taggedNoFailover }) {
            return "The replicas' tags prevent promotion. Remove the nofailover tag from a replica, or add a replica."
        }
        return obstacles.map { "\($0.name) \($0.cause)." }.joined(separator: " ")
    }

    /// Whether a replica could be promoted if more of the quorum standbys were responding.
    var lacksVoters: Bool {
        failoverCandidates.isEmpty && !unavailableSynchronousStandbys.isEmpty
            && members.contains { if case .tooFewVotes? = $0.promotionObstacle { true } else { false } }
    }
}
