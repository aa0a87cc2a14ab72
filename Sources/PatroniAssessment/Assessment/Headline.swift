// The summary at the top of `patronictl top` and the dashboard: whether writes work, which member is the leader, and
// what to do.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

package struct Headline: Sendable, Hashable {
    package enum Level: String, Sendable { case good, warning, bad, unknown }

    package var level: Level
    package var message: String
    package var advice: String
    /// Additional details, each describing one problem or fact.
    package var details: [String]
    /// Whether the remaining validity of the leader lock must be appended to `advice` before it is displayed. If true,
    /// `advice` is an unfinished sentence.
    package var adviceNeedsLeaseCountdown: Bool
    /// The problems that the texts already describe, and that are therefore not added to `details`.
    private(set) var presentedProblems: Set<ClusterProblem> = []

    init(
        _ level: Level, _ message: String, _ advice: String, details: [String] = [],
        adviceNeedsLeaseCountdown: Bool = false
    ) {
        self.level = level
        self.message = message
        self.advice = advice
        self.details = details
        self.adviceNeedsLeaseCountdown = adviceNeedsLeaseCountdown
    }

    func presenting(_ problems: [ClusterProblem?]) -> Headline {
        var headline = self
        headline.presentedProblems.formUnion(problems.compactMap(\.self))
        return headline
    }

    package var json: JSONObject {
        [
            "level": .string(level.rawValue), "says": .string(message), "todo": .string(advice),
            "items": .array(details.map(JSON.string)), "waits_for_lease": .bool(adviceNeedsLeaseCountdown),
        ]
    }
}

/// A rule that produces a headline if the cluster is in a particular state.
struct HeadlineRule: Sendable {
    let code: ProblemCode
    let evaluate: @Sendable (Assessment) -> Headline?

    init(_ code: ProblemCode, _ evaluate: @escaping @Sendable (Assessment) -> Headline?) {
        self.code = code
        self.evaluate = evaluate
    }
}

extension Assessment {
    /// The condition that determines whether clients can write, unless they can and will continue to.
    var outage: (code: ProblemCode, headline: Headline)? {
        for rule in Self.rules {
            if let headline = rule.evaluate(self) { return (rule.code, headline) }
        }
        return nil
    }

    /// Presents ``problems``: the most important one in the advice, and the others in the details.
    package var headline: Headline {
        let standing = standingProblems
        var headline = outage?.headline ?? headlineWhileWritesWork(standing)
        let isFailing = headline.level == .bad
        for problem in standing where !headline.presentedProblems.contains(problem) {
            // Repairing etcd does not make a member eligible for promotion.
            let isSeparate = problem.code == .etcd && headline.advice == Self.noPromotableMemberAdvice
            headline.details.append((isSeparate ? "Separate problem: " : "") + problem.text)
        }
        if let commandStatus, !facts.cluster.hasUnreadableClaim { headline.details.insert(commandStatus, at: 0) }
        // If writes are failing, these summaries would only distract from the cause.
        headline.details += sourceSummary + virtualIPSummary.holders
        if !isFailing { headline.details += etcdSummary + backupSummaries + uncheckedLogNotes }
        return headline
    }

    /// Returns the headline with the remaining lease time filled in, for output that is not refreshed. If the leader
    /// has not reported its last renewal, a full `ttl` is assumed.
    package func headline(at now: WallTime) -> Headline {
        var headline = self.headline
        guard headline.adviceNeedsLeaseCountdown else { return headline }
        let remaining = facts.lease.map { $0.expiresAt - now } ?? settings.ttl
        headline.advice +=
            remaining > .zero ? ", in \(remaining.secondsRoundedUp) s at the latest." : ", which is imminent."
        headline.adviceNeedsLeaseCountdown = false
        return headline
    }

    /// The rules in order of precedence. The first match wins. Conditions that block writes come before warnings.
    static let rules: [HeadlineRule] =
        [
            HeadlineRule(.clusterUnreachable) { assessment in
                assessment.members.isEmpty ? assessment.noMembersHeadline : nil
            },
            HeadlineRule(.clusterUnreachable) { assessment in
                assessment.reachableMembers.isEmpty ? assessment.agentsUnreachableHeadline : nil
            },
            HeadlineRule(.splitBrain) { $0.splitBrainHeadline },
            HeadlineRule(.dcsUnreachable) { assessment in assessment.isDCSDown ? assessment.dcsDownHeadline : nil },
            HeadlineRule(.operationBlocksWrites) { assessment in
                guard let plan = assessment.facts.cluster.upgrade, plan.step == .activateNewDatabase,
                    plan.problem != nil
                else {
                    return nil
                }
                return Headline(
                    .bad, "Writes unavailable. The upgrade to PostgreSQL \(plan.targetVersion) is stalled.",
                    "Fix the error below. The upgrade will then resume automatically.", details: [plan.statusMessage])
            },
            HeadlineRule(.operationBlocksWrites) { $0.restoreSwitchHeadline },
            HeadlineRule(.noLeader) { assessment in assessment.leader == nil ? assessment.noLeaderHeadline : nil },
            HeadlineRule(.operationBlocksWrites) { $0.upgradeHeadline(blocksWrites: true) },
            HeadlineRule(.operationInProgress) { $0.upgradeHeadline(blocksWrites: false) },
        ] + leaderAvailabilityRules + writeAvailabilityRules + [
            HeadlineRule(.operationInProgress) { $0.restoreHeadline },
            HeadlineRule(.dcsUnreachable) { $0.leaderWithoutDCSHeadline },
        ]

    private func upgradeHeadline(blocksWrites: Bool) -> Headline? {
        guard let plan = facts.cluster.upgrade, plan.isInProgress, plan.blocksWrites == blocksWrites,
            blocksWrites || !facts.responses.values.contains(where: { $0.writeReport?.isBlocked == true })
        else { return nil }
        return Headline(
            blocksWrites ? .bad : .warning,
            "Writes \(blocksWrites ? "blocked" : "OK"). An upgrade to PostgreSQL \(plan.targetVersion) is in progress.",
            "\(plan.statusMessage.withFullStop) To follow the progress, run \"patronictl upgrade --continue\".")
    }

    /// The operation that a command is running. Restores and upgrades have headlines of their own.
    var commandStatus: String? {
        let cluster = facts.cluster
        return cluster.plansInProgress.isEmpty && cluster.unreadablePlanKey == nil
            ? cluster.operationStatus?.withFullStop : nil
    }

    // MARK: Helpers for the rules

    var reachableMembers: [Member] {
        members.filter { !$0.isUnreachable && status(of: $0.name) != nil }
    }
    /// The longest normal interval between an agent's successful DCS requests. A longer gap means that the agent has
    /// lost the DCS.
    private var maximumDCSContactInterval: Duration { settings.loopWait + settings.retryTimeout }

    /// Whether the member cannot reach the DCS. Python Patroni does not report its clock, so its `dcs_last_seen`
    /// timestamp is trusted only if this process cannot read the DCS either.
    func hasLostDCS(_ member: Member) -> Bool {
        guard let response = facts.responses[member.name] else { return false }
        if response.isFailsafeActive { return true }
        guard let seen = response.dcsLastSeen, response.diagnosis != nil || facts.dcsError != nil else {
            return false
        }
        return (response.receivedAt ?? facts.observedAt) - seen > maximumDCSContactInterval
    }

    /// Whether the DCS is considered down: either no reachable member can reach it, or this process cannot read it and
    /// no leader is known.
    private var isDCSDown: Bool {
        !reachableMembers.isEmpty && (reachableMembers.allSatisfy(hasLostDCS) || facts.dcsError != nil && leader == nil)
    }

    var candidateNames: String {
        failoverCandidates.count > 4
            ? "One of \(failoverCandidates.count) replicas" : failoverCandidates.map(\.name.text).joinedAsList("or")
    }

    var failoverCandidatesText: String {
        if failoverCandidates.count > 4 { return "\(failoverCandidates.count) replicas are failover candidates." }
        let names = failoverCandidates.map(\.name.text).joined(separator: ", ")
        let areAllBehind = leader != nil && failoverCandidates.allSatisfy { $0.problem?.code == .notStreaming }
        let caveat = areAllBehind && !failoverCandidates.isEmpty ? " (without the latest commits)" : ""
        return "Failover \(failoverCandidates.count == 1 ? "candidate" : "candidates"): \(names)\(caveat)."
    }

    private var dcsErrorDetails: [String] { facts.dcsError.map { [$0] } ?? [] }

    // MARK: DCS or agents unreachable

    private var noMembersHeadline: Headline {
        guard facts.dcsError != nil else {
            return Headline(
                .unknown, "No members of cluster \"\(facts.scope)\" were found in the DCS.",
                "Check the cluster name (scope), and check that patroni is running.")
        }
        return Headline(
            .unknown, "Write status unknown. The DCS is unreachable.",
            "Check that the DCS is running and reachable from this host.", details: dcsErrorDetails)
    }

    private var agentsUnreachableHeadline: Headline {
        // If only one member is known, name it instead of giving a count. Without the DCS, there might be other members
        // that this process has no address for.
        let only = members.count == 1 ? members.first?.name : nil
        let silent =
            only.map { facts.dcsError == nil ? "\($0) is not responding" : "The DCS and \($0) are unreachable" }
            ?? "None of the \(members.count) agents is responding"
        let message = "Write status unknown. \(silent)."
        let dcs =
            facts.dcsError == nil
            ? leader.map { "\($0.name) still holds the leader lock." } ?? "No member holds the leader lock."
            : only == nil
                ? "The DCS is also unreachable, so this host might be isolated by a network partition."
                : "This host might be isolated by a network partition."
        return Headline(
            .unknown, message, "\(dcs) \(platform.checkAgent(of: nil))",
            details: dcsErrorDetails)
    }

    private var dcsDownHeadline: Headline {
        let action = "Bring the DCS back online."
        guard let writer = reachableMembers.first(where: { facts.responses[$0.name]?.acceptsWrites == true }) else {
            let readable = reachableMembers.filter { status(of: $0.name)?.state == .running }.map(\.name.text)
            let reads = readable.isEmpty ? "" : " Reads are available on \(readable.joinedAsList("and"))."
            if settings.isStandbyCluster {
                return Headline(
                    .warning, "The DCS is unreachable. This standby cluster continues to replicate.\(reads)",
                    "\(action) Failover is not possible until then.", details: dcsErrorDetails)
            }
            let silent = members.filter { status(of: $0.name) == nil }.map(\.name.text)
            if !silent.isEmpty {
                return Headline(
                    .unknown,
                    """
                    Write status unknown. The DCS is unreachable, and there is no response from \
                    \(silent.joinedAsList("or")).\(reads)
                    """,
                    """
                    Check for a network partition: \(silent.joinedAsList("or")) might be the leader on the other \
                    side. If there is no partition, bring the DCS back online.
                    """,
                    details: dcsErrorDetails)
            }
            return Headline(
                .bad, "Writes unavailable. The DCS is unreachable.\(reads)",
                "\(action) A leader will then be elected automatically.", details: dcsErrorDetails)
        }
        for rule in Self.writeAvailabilityRules {
            guard var headline = rule.evaluate(self) else { continue }
            headline.details.append("The DCS is also unreachable" + (facts.dcsError.map { ": \($0)" } ?? "."))
            return headline
        }
        if facts.responses[writer.name]?.isFailsafeActive == true {
            let action = facts.dcsError == nil ? "Restore the connection between \(writer.name) and the DCS." : action
            return Headline(
                .warning, "The DCS is unreachable. \(writer.name) is still accepting writes in failsafe mode.",
                """
                \(action) Until then, failover is not possible, and writes will stop if any member becomes \
                unreachable.
                """,
                details: dcsErrorDetails)
        }
        return Headline(
            .warning, "The DCS is unreachable. \(writer.name) is still accepting writes.",
            "\(action) Otherwise writes will stop before the leader lock expires", details: dcsErrorDetails,
            adviceNeedsLeaseCountdown: true)
    }
}
