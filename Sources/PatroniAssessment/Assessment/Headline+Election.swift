// The headlines for a cluster that has no leader.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

extension Assessment {
    var maintenanceModeAdvice: String {
        let failover = actionHint(hotkey: "s", command: "failover")
        let resume = actionHint(hotkey: "p", command: "resume")
        return
            """
            Automatic failover is disabled in maintenance mode. Fail over manually\(failover), or turn off \
            maintenance mode\(resume).
            """
    }

    /// Whether every responding member is a streaming replica, which implies an upstream server that is not among them.
    private var areAllReplicasStreaming: Bool {
        !settings.isStandbyCluster && !reachableMembers.isEmpty
            && reachableMembers.allSatisfy { facts.cluster.member($0.name)?.replicationState == "streaming" }
    }

    var noLeaderHeadline: Headline {
        let message = "Writes unavailable. The cluster has no leader."
        if settings.isPaused,
            let primary = promotionObstacles.first(where: {
                $0.obstacleCode == PromotionObstacle.primaryWithoutLock.code
            })?
            .name
        {
            return Headline(
                .bad, "\(primary) is running as a primary without the leader lock.",
                "Restore the connection between \(primary) and the DCS, or stop its PostgreSQL. "
                    + "Do not fail over until then, because that would cause split-brain.")
        }
        let codes = promotionObstacles.map(\.obstacleCode)
        let isPrimaryUnmanaged =
            codes.contains(PromotionObstacle.otherMemberStillPrimary("").code)
            && !codes.contains(PromotionObstacle.primaryWithoutLock.code)
        if settings.isPaused || isPrimaryUnmanaged, areAllReplicasStreaming {
            return Headline(
                .bad, "Write status unknown. The cluster has no leader, but the replicas are still streaming.",
                """
                The primary is probably running without its agent. Start that agent. Do not fail over until that \
                primary has stopped, because that would cause split-brain.
                """)
        }
        if settings.isPaused {
            return Headline(
                .bad, message, maintenanceModeAdvice,
                details: unavailableSynchronousStandbyDetails + fullVolumeProblems.map(\.text)
            ).presenting(fullVolumeProblems + problems(of: unavailableSynchronousStandbys))
        }
        let against = promotionObstacles
        if !against.isEmpty, against.allSatisfy({ $0.obstacleCode == "no_data" }), against.count >= members.count {
            return noDataHeadline
        }
        if let restore = facts.cluster.currentRestore, restore.isCommitted, restore.isInProgress,
            facts.cluster.membersAwaitingRestoredData.count == facts.cluster.members.count
        {
            return Headline(
                .bad, message, "Bring the member with the restored data back online, or see \"Failures\" in restore.md."
            )
        }
        return electionHeadline(message, obstacles: against)
    }

    private func electionHeadline(_ message: String, obstacles: [MemberDiagnosis.Candidate]) -> Headline {
        // An agent's own report is authoritative. The preview covers a member that has not reported an election yet.
        let able = reachableMembers.filter { member in
            guard let code = obstacles.first(where: { $0.name == member.name })?.obstacleCode else {
                return member.isFailoverCandidate || member.problem?.code == .replicaStarting
                    || diagnosis(of: member.name)?.election != nil && member.problem?.isSevere != true
            }
            return Self.transientPromotionObstacleCodes.contains(code) && member.problem?.isSevere != true
                && facts.cluster.member(member.name)?.isEligibleForPromotion != false
        }
        let (volumes, failures) = (fullVolumeProblems, promotionFailureMessages)
        if !able.isEmpty, !failures.isEmpty {
            return Headline(.bad, message, Self.failedPromotionAdvice, details: volumes.map(\.text) + failures)
                .presenting(volumes)
        }
        let writeFailures = able.compactMap(dcsWriteProblem)
        if let first = writeFailures.first, writeFailures.count == able.count {
            return Headline(.bad, message, first.advice, details: writeFailures.map(\.message)).presenting(
                writeFailures)
        }
        let standbys = able.isEmpty ? unavailableSynchronousStandbys : []
        let described = (able.isEmpty && obstacles.isEmpty ? members.map(\.name) : obstacles.map(\.name))
            .filter { name in !standbys.contains { $0.matches(name) } }
        let reasons = described.filter { name in !volumes.contains { $0.member == name } }.map { name in
            describeObstacle(of: name, reported: obstacles.first { $0.name == name })
        }
        let waiting = """
            Wait for the election. \(able.map(\.name.text).joinedAsList("or")) will be promoted, usually within \
            \(settings.loopWait.roundedDescription).
            """
        return Headline(
            .bad, message, able.isEmpty ? Self.noPromotableMemberAdvice : waiting,
            details: (able.isEmpty ? unavailableSynchronousStandbyDetails : []) + volumes.map(\.text) + reasons
        ).presenting(volumes + problems(of: standbys + described))
    }

    private func problems(of names: [MemberName]) -> [ClusterProblem] {
        members.filter { member in names.contains { $0.matches(member.name) } }.compactMap(\.problem)
    }

    /// Describes why a member cannot be promoted. If PostgreSQL fails to start, returns PostgreSQL's error instead of
    /// the generic "not running" reason.
    private func describeObstacle(of name: MemberName, reported: MemberDiagnosis.Candidate?) -> String {
        let member = members.first { $0.name == name }
        guard let reported else {
            return member?.problem?.message ?? "\(name) \(member?.promotionObstacle ?? .notQueried)."
        }
        let isStartFailure =
            ["not_running", "starting", "busy"].contains(reported.obstacleCode)
            && postgresFailureReason(of: name) != nil
        return (isStartFailure ? member?.problem?.message : nil) ?? reported.text
    }

    /// The codes of the ``PromotionObstacle`` cases that resolve themselves within seconds.
    private static let transientPromotionObstacleCodes: Set<String> = [
        "backing_off", "busy", "lost_race", "not_asked", "settling_down", "starting", "undecided",
    ]

    /// The reason why each member cannot be promoted, taken from its own report if available. Otherwise the reason
    /// comes from the report that lists the most members.
    private var promotionObstacles: [MemberDiagnosis.Candidate] {
        let reports = facts.responses.keys.sorted().compactMap { diagnosis(of: $0)?.election }
        return (reports.max { $0.count < $1.count } ?? [])
            .map { row in diagnosis(of: row.name)?.election?.first { $0.name == row.name } ?? row }
            .filter { $0.obstacleCode != nil }
    }
}
