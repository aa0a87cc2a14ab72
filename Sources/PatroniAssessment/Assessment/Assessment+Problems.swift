// The list of a cluster's problems, which every command, page, metric and notification presents.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

extension Assessment {
    /// All problems. The one that blocks writes is first, and those without a risk are last.
    package var problems: [ClusterProblem] {
        guard let (code, headline) = outage else { return standingProblems }
        let advice = headline.advice + (headline.adviceNeedsLeaseCountdown ? "." : "")
        let evidence = ([headline.message] + headline.details.map(\.withFullStop)).joined(separator: " ")
        let candidates = code.isWriteFailureOfRunningPrimary ? candidateProblems : []
        return [ClusterProblem(code, message: evidence, advice: advice)] + candidates + standingProblems
    }

    /// The problems other than ``outage``.
    var standingProblems: [ClusterProblem] {
        if reachableMembers.isEmpty { return [] }
        let candidates = outage == nil ? candidateProblems : []
        let all =
            clusterWideProblems + replicaProblems + candidates + reachableMembers.flatMap(reportedProblems)
            + watchdogProblems + sourceProblems + unreadyNodeProblems + componentProblems + pendingRestartProblems
        return all.filter { $0.severity != .info } + all.filter { $0.severity == .info }
    }

    /// Those of replicas that are out of service come first.
    var replicaProblems: [ClusterProblem] {
        let all = members.compactMap(\.problem)
        return all.filter(\.isSevere) + all.filter { !$0.isSevere }
    }

    private var clusterWideProblems: [ClusterProblem] {
        var problems: [ClusterProblem] = []
        let (cluster, advice) = (facts.cluster, "See \"Unreadable keys\" in cluster-operations.md.")
        if let reason = cluster.unreadablePlanMessage {
            let message = "No replica can be promoted, because \(reason)."
            problems.append(ClusterProblem(.unreadableKey, message: message, advice: advice))
        } else if cluster.hasUnreadableClaim, let status = commandStatus {
            problems.append(ClusterProblem(.unreadableKey, message: status, advice: advice))
        }
        if let error = facts.dcsError, outage?.code != .dcsUnreachable {
            let message = "This host cannot reach the DCS, so the information below might be out of date: \(error)"
            problems.append(ClusterProblem(.memberWithoutDCS, message: message, advice: ""))
        }
        for name in cluster.members.map(\.name) where settings.isRemoved(name) {
            problems.append(
                ClusterProblem(
                    .unsafeSetting, on: name, about: "removed_members",
                    message:
                        "\(name) is registered, but removed_members lists it, so its failure would not be reported.",
                    advice: "Unless \(name) is about to leave, delete it from removed_members."))
        }
        guard let leader else { return problems }
        if let problem = fullVolumeProblem(of: leader.name) { problems.append(problem) }
        if let maintenanceModeProblem { problems.append(maintenanceModeProblem) }
        if settings.isSynchronous, !settings.isStandbyCluster, let level = health(of: leader.name)?.levelWithoutStandbys
        {
            problems.append(
                ClusterProblem(
                    .commitsNotSynchronous, on: leader.name,
                    message: "synchronous_commit is \(level) on \(leader.name), so a failover can lose commits.",
                    advice: "Set it to on. \"patronictl config explain synchronous_commit\" shows where it is set."))
        }
        return problems
    }

    var maintenanceModeProblem: ClusterProblem? {
        guard settings.isPaused, let leader else { return nil }
        return ClusterProblem(
            .maintenanceMode,
            message: "Maintenance mode is on, so there is no automatic failover if \(leader.name) fails.",
            advice: "Turn it off when the maintenance is complete\(actionHint(hotkey: "p", command: "resume")).")
    }

    func diagnosis(of name: MemberName) -> MemberDiagnosis? { facts.responses[name]?.diagnosis }
    func status(of name: MemberName) -> ReportedStatus? { facts.responses[name]?.reportedStatus }
    func health(of name: MemberName) -> MemberHealth? { diagnosis(of: name)?.health }

    func dcsWriteProblem(of member: Member) -> ClusterProblem? {
        let name = member.name
        guard let error = diagnosis(of: name)?.dcsWriteError, !hasLostDCS(member), facts.dcsError == nil else {
            return nil
        }
        let remedy =
            error.contains("space exceeded") ? "Compact and defragment etcd, and disarm its alarm" : "Fix the DCS"
        return ClusterProblem(
            .dcsWriteFails, on: name, message: "\(name) could not write to the DCS: \(error)".withFullStop,
            advice: "\(remedy), because a failover requires writes.")
    }

    /// The problems that the member's agent has found, unless the assessment already contains them.
    private func reportedProblems(of member: Member) -> [ClusterProblem] {
        let name = member.name
        let managedSlots = (status(of: name)?.slotProblems ?? [:]).sorted { $0.key < $1.key }
        var problems = (health(of: name)?.problems ?? []).filter { problem in
            switch problem.code {
            case .archivingFails: diagnosis(of: name)?.backup?.problems.isEmpty != false
            case .clientsRejected:
                // A replica's failed login is reported as that replica's problem.
                problem.subject != ClusterProblem.replicationLoginSubject || replicaProblems.isEmpty
            case .slotUnusable: !managedSlots.contains { $0.key == problem.subject }
            // The copy of a permanent slot lags because the leader's does.
            case .slotAbandoned:
                member.isLeader || !PermanentSlots.logicalNames(in: facts.cluster).contains(problem.subject ?? "")
            case .checkFailed: !member.isLeader || outage == nil
            // Without a cause, the report of a full volume has the same information.
            case .diskFilling: directoryOnFullVolume(of: name) == nil || problem.subject != nil
            default: !members.contains { $0.problem == problem }
            }
        }
        for (slot, state) in managedSlots {
            problems.append(ClusterProblem(slot: slot, on: name, state, isLeader: member.isLeader))
        }
        if let delay = applyDelay(of: name), !member.isLeader,
            facts.cluster.member(name)?.isEligibleForPromotion == true
        {
            problems.append(
                ClusterProblem(
                    .delayedCandidate, on: name,
                    message: "\(name) has recovery_min_apply_delay = \(delay), but can be promoted.",
                    advice:
                        "Remove the setting, or tag \(name) as a delayed replica with nofailover, nosync and noloadbalance."
                ))
        }
        if let problem = dcsWriteProblem(of: member) { problems.append(problem) }
        guard member.problem == nil, outage == nil, !problems.contains(where: { $0.code == .checkFailed }) else {
            return problems
        }
        if hasLostDCS(member) {
            problems.append(
                ClusterProblem(
                    .memberWithoutDCS, on: name, message: "\(name) cannot reach the DCS, so it cannot be promoted.",
                    advice: "Check its network and its DCS credentials."))
        } else if let trouble = diagnosis(of: name)?.problem {
            problems.append(
                ClusterProblem(.other, on: name, message: "\(name) reports: \(trouble.text)".withFullStop, advice: ""))
        }
        return problems
    }

    private var unreadyNodeProblems: [ClusterProblem] {
        reachableMembers.compactMap { member in
            guard let pod = facts.cluster.member(member.name)?.pod, pod.isNodeUnready else { return nil }
            let handover = member.isLeader ? " The leader hands over if a replica on a ready node can be promoted." : ""
            return ClusterProblem(
                .nodeNotReady, on: member.name,
                message: "The Kubernetes node \(pod.node.map { "\($0) " } ?? "")of \(member.name) is not ready.",
                advice: "Check its kubelet and its connection to the API server, before the pod is evicted.\(handover)")
        }
    }

    private var componentProblems: [ClusterProblem] {
        virtualIPSummary.problems + facts.cluster.crossSiteProblems(settings) + etcdProblems + backupProblems
            + failoverSlotProblems
    }

    private var pendingRestartProblems: [ClusterProblem] {
        var (names, limits) = ([String](), [String: String]())
        var parameters: Set<String> = []
        for member in members where member.overviewRow?.pendingRestart == true {
            // In other clusters, a rolling restart lowers the limit on the primary first.
            let required = settings.isStandbyCluster ? health(of: member.name)?.limitsOfUpstream ?? [:] : [:]
            limits.merge(required) { first, _ in first }
            let changed = member.overviewRow?.pendingRestartReason?.pairs ?? []
            if required.isEmpty || changed.contains(where: { required[$0.key] == nil }) {
                names.append(member.name.text)
                parameters.formUnion(changed.map(\.key).filter { required[$0] == nil })
            }
        }
        let hint = actionHint(hotkey: "r", command: "restart \(facts.scope) --rolling --pending")
        let reason = parameters.isEmpty ? "" : " for \(parameters.sorted().joinedAsList("and"))"
        let restart = ClusterProblem(
            .pendingRestart, message: "Pending restart on \(names.joinedAsList("and"))\(reason).",
            advice: "Restart when convenient to apply the changed settings\(hint).")
        return (names.isEmpty ? [] : [restart])
            + limits.sorted { $0.key < $1.key }.map { name, value in
                ClusterProblem(
                    .limitBelowUpstream,
                    message: "\(name) is \(value) on the remote primary, so a restart cannot apply a lower value here.",
                    advice: "Set \(name) to \(value) in this cluster, or lower it on the remote primary first.")
            }
    }
}
