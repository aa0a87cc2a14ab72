// Checks whether the cluster can tolerate the failure of any single member or site within acceptable downtime and data loss.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

/// The maximum acceptable downtime and data loss if one member fails. A nil limit is not checked, but the cluster must
/// still recover automatically.
package struct FailureBudget: Sendable, Hashable {
    package var maximumDowntime: Duration?
    package var maximumDataLoss: ByteCount?

    package init(maximumDowntime: Duration? = nil, maximumDataLoss: ByteCount? = nil) {
        self.maximumDowntime = maximumDowntime
        self.maximumDataLoss = maximumDataLoss
    }
}

package struct FailureReadiness: Sendable, Hashable {
    package enum Verdict: String, Sendable {
        case ready
        case notReady = "not ready"
        /// Readiness cannot be determined because a member is unreachable.
        case unknown
    }

    /// A way in which a failure would exceed the acceptable downtime or data loss, with advice on how to fix it.
    package struct Problem: Sendable, Hashable {
        package enum Cause: Sendable {
            case currentState, unusableSlot, downtime, dataLoss, blockedCommits, maintenanceMode
            case noCandidate, noSynchronousStandby, dcsPlacement, dcsMemberDown
        }

        package var cause: Cause
        package var text: String
        package var advice: String
    }

    /// The consequences of losing one member or site.
    package struct Finding: Sendable, Hashable {
        package var name: String
        package var forecast: Forecast
        package var verdict: Verdict
        package var problems: [Problem]
    }

    package var findings: [Finding]
    package var siteFindings: [Finding] = []
    /// Risks and assumptions that do not change the verdict.
    package var warnings: [String] = []
    package var unreachableMembers: [MemberName]
    /// A problem that the cluster already has, before any hypothetical failure.
    package var currentProblem: Problem?
    /// The replication slots that are missing or unusable on a member. Their consumers could not continue on that
    /// member after a failover.
    package var unusableSlots: [Problem] = []
    package var clusterProblems: [ClusterProblem] = []
    package var verdict: Verdict

    /// Sites are checked only if `includesSites` is true and the members are in more than one.
    package init(_ live: LiveCluster, _ budget: FailureBudget, includesSites: Bool = true) {
        unreachableMembers = live.unreachableMembers
        let ifAllReachable = unreachableMembers.isEmpty ? live : live.assumingAllReachable
        findings = live.cluster.members.map { member in
            Self.finding(
                for: .hostFailure(member.name), of: member.name.text, in: live, ifAllReachable: ifAllReachable,
                budget: budget)
        }
        warnings = live.cluster.crossSiteProblems(live.settings).map(\.text)
        if includesSites, live.cluster.sites.count > 1 {
            siteFindings = live.sites.map {
                Self.finding(
                    for: .siteFailure($0), of: $0.text, in: live, ifAllReachable: ifAllReachable, budget: budget)
            }
            warnings += live.siteAssumptions.map { $0 + "." }
        }
        let verdicts = (findings + siteFindings).map(\.verdict)
        verdict = verdicts.contains(.notReady) ? .notReady : verdicts.contains(.unknown) ? .unknown : .ready
        unusableSlots = Self.slotProblems(live)
        if !unusableSlots.isEmpty { verdict = .notReady }
        guard let leader = live.leader else {
            currentProblem = Problem(
                cause: .currentState, text: "The cluster has no leader.",
                advice: "Run \"patronictl why\" to see why each member cannot be promoted.")
            verdict = .notReady
            return
        }
        if unreachableMembers.contains(leader) {
            currentProblem = Problem(
                cause: .currentState, text: "The leader \(leader) is unreachable.",
                advice: "Check that its REST API is reachable from this host.")
            verdict = .unknown
        }
    }

    /// Adds the cluster's current problems, which can downgrade the verdict regardless of the failure forecasts.
    package mutating func apply(_ assessment: Assessment, at now: WallTime) {
        clusterProblems = assessment.problems
        let headline = assessment.headline(at: now)
        if headline.level == .bad || headline.level == .unknown {
            if headline.level == .bad, currentProblem == nil { verdict = .notReady }
            if headline.level == .unknown, verdict == .ready { verdict = .unknown }
            currentProblem = Problem(headline)
            return
        }
        for problem in clusterProblems where problem.severity != .info {
            let isUnknown = problem.code == .memberUnreachable || problem.severity == .unknown
            // Without the DCS, a replica cannot find the leader.
            let isIsolated =
                problem.code == .notStreaming
                && assessment.members.contains { $0.name == problem.member && assessment.hasLostDCS($0) }
            let isFailure =
                !isUnknown && (problem.isSevere || isIsolated || Self.codesOfLostRedundancy.contains(problem.code))
            if isFailure { verdict = .notReady } else if isUnknown, verdict == .ready { verdict = .unknown }
            if isFailure || isUnknown, currentProblem == nil {
                currentProblem = Problem(cause: .currentState, text: problem.message, advice: problem.advice)
            } else if !warnings.contains(problem.text), problem.code != .slotUnusable || problem.member == nil {
                warnings.append(problem.text)
            }
        }
    }

    /// These problems already are the one failure that the cluster has to tolerate.
    private static let codesOfLostRedundancy: Set<ProblemCode> = [
        .needsReinit, .replicationStalled, .directoryNotWritable, .dcsWriteFails, .virtualIP, .dcsUnreachable,
        .pooler, .invalidConfigurationFile,
    ]

    /// Creates a result with the verdict `unknown`, for when the DCS is unreachable. The cluster's status summary is
    /// reported as the problem.
    package init(withoutDCS assessment: Assessment, at now: WallTime) {
        (findings, unreachableMembers, verdict, clusterProblems) = ([], [], .unknown, assessment.problems)
        currentProblem = Problem(assessment.headline(at: now))
    }

    private static func slotProblems(_ live: LiveCluster) -> [Problem] {
        live.cluster.members.flatMap { member in
            (live.reports[member.name]?.slotProblems ?? [:]).sorted { $0.key < $1.key }.map { slot, state in
                let problem = ClusterProblem(
                    slot: slot, on: member.name, state, isLeader: member.name == live.leader)
                return Problem(
                    cause: .unusableSlot, text: "r" + problem.message.dropFirst().dropLast(), advice: problem.advice)
            }
        }
    }

    private static func finding(
        for event: WhatIf, of name: String, in live: LiveCluster, ifAllReachable: LiveCluster, budget: FailureBudget
    ) -> Finding {
        let forecast = live.forecast(event)
        let problems = problems(forecast, live, budget)
        if problems.isEmpty || ifAllReachable == live {
            return Finding(
                name: name, forecast: forecast, verdict: problems.isEmpty ? .ready : .notReady, problems: problems)
        }
        let isCertain = !self.problems(ifAllReachable.forecast(event), ifAllReachable, budget).isEmpty
        return Finding(
            name: name, forecast: forecast, verdict: isCertain ? .notReady : .unknown, problems: problems)
    }

    private static func problems(_ forecast: Forecast, _ live: LiveCluster, _ budget: FailureBudget) -> [Problem] {
        if case .siteFailure(let site) = forecast.event, let problem = live.placementProblem(forecast, losing: site) {
            return [problem]
        }
        if case .hostFailure(let name) = forecast.event, let problem = live.dcsVoters.quorumProblem(withoutNodeOf: name)
        {
            return [problem]
        }
        var found: [Problem] = []
        if let pause = forecast.maximumDowntime {
            if let most = budget.maximumDowntime, pause > most {
                let span = Duration.zero...pause
                found.append(
                    Problem(
                        cause: .downtime,
                        text:
                            """
                            write downtime would be \(span.formatted), which exceeds the limit of \
                            \(most.wholeSeconds) s
                            """,
                        advice: downtimeAdvice(forecast, live)))
            }
        } else {
            let problem = permanentOutageProblem(forecast, live)
            if case .hostFailure(let name) = forecast.event, let node = live.sharedNode(of: name),
                live.ignoringSharedNodes.forecast(forecast.event).maximumDowntime != nil
            {
                found.append(node.explaining(problem))
            } else {
                found.append(problem)
            }
        }
        if case .unreplicatedWAL(_, let limit) = forecast.loss, let most = budget.maximumDataLoss, limit > most {
            found.append(
                Problem(
                    cause: .dataLoss,
                    text:
                        "up to \(limit.humanReadable) of committed changes could be lost, which exceeds the limit of \(most.humanReadable)",
                    advice: "To prevent data loss, set synchronous_mode to \"on\" or \"quorum\"."
                        + (most == .zero ? "" : " Alternatively, set maximum_lag_on_failover to \(most.bytes).")))
        }
        if case .unconfirmedCommits(let level) = forecast.loss, budget.maximumDataLoss != nil {
            found.append(
                Problem(
                    cause: .dataLoss, text: "committed changes could be lost, because synchronous_commit is \(level)",
                    advice: "Set synchronous_commit to on."))
        }
        return found
    }

    private static func permanentOutageProblem(_ forecast: Forecast, _ live: LiveCluster) -> Problem {
        if live.settings.isPaused, forecast.possibleNextLeaders.isEmpty {
            return Problem(
                cause: .maintenanceMode, text: "no replica would be promoted, because maintenance mode is on",
                advice: "Run \"patronictl resume\" to turn off maintenance mode.")
        }
        if !forecast.possibleNextLeaders.isEmpty {
            return Problem(
                cause: .blockedCommits, text: "all commits would block, because no synchronous standby would remain",
                advice: "Add a replica, or turn off synchronous_mode_strict.")
        }
        let obstacles = forecast.ineligibleMembers.map(\.text).joined(separator: "; ")
        let text = "no replica could be promoted" + (obstacles.isEmpty ? "" : ": \(obstacles)")
        if live.cluster.sync.standbys.isEmpty,
            forecast.ineligibleMembers.contains(where: { $0.obstacle == .notSynchronous })
        {
            return Problem(
                cause: .noSynchronousStandby, text: text,
                advice: """
                    It is normal to have no synchronous standby for a few seconds after a leader change. If this \
                    lasts longer, check that a replica is streaming and is not tagged nosync.
                    """)
        }
        return Problem(
            cause: .noCandidate, text: text,
            advice: obstacles.isEmpty
                ? "Add a replica." : "Fix the cause, or add a replica that is eligible for promotion.")
    }

    private static func downtimeAdvice(_ forecast: Forecast, _ live: LiveCluster) -> String {
        guard forecast.possibleNextLeaders != [forecast.formerLeader] else {
            return
                """
                If a synchronous standby stops responding, commits are blocked for ttl/2 seconds. Reduce ttl, or set \
                synchronous_mode to \"quorum\".
                """
        }
        switch live.cluster.sealedFailoverObstacleForReports(live.settings) {
        case nil where live.settings.effectiveSealedFailoverSilence > Heartbeat.noTakeoverPromiseDuration:
            return "Reduce sealed_failover_silence."
        case nil: return "No setting can reduce the downtime further."
        case .asynchronousReplication?:
            return
                """
                For a failover within seconds, set synchronous_mode to \"on\" or \"quorum\", or set sealed_failover \
                to \"always\". Alternatively, reduce ttl.
                """
        case let obstacle?:
            return "Sealed failover (fast failover) is not possible, because \(obstacle). Fix the cause, or reduce ttl."
        }
    }
}

extension FailureReadiness {
    package var lines: [String] {
        var lines: [String] = []
        switch verdict {
        case .ready:
            let unit = siteFindings.isEmpty ? "member" : "member or site"
            lines.append("Ready: the cluster can tolerate the failure of any single \(unit).\(worstCaseText)")
        case .notReady: lines.append("Not ready.")
        case .unknown: lines.append("Readiness unknown.")
        }
        if let currentProblem { lines += ["  \(currentProblem.text)", "    \(currentProblem.advice)"] }
        for problem in unusableSlots { lines += ["  \(problem.text)", "    \(problem.advice)"] }
        let subjects = findings.map { ($0.name, $0) } + siteFindings.map { ("site \($0.name)", $0) }
        for (subject, finding) in subjects where finding.verdict != .ready {
            let doubt = finding.verdict == .unknown ? " (assuming that the unreachable members are down)" : ""
            for problem in finding.problems {
                lines += ["  If \(subject) failed, \(problem.text)\(doubt)", "    \(problem.advice)"]
            }
        }
        if !unreachableMembers.isEmpty { lines.append("  Unreachable members: \(unreachableNames)") }
        return lines + warnings.map { "  WARNING: \($0)" }
    }

    private var unreachableNames: String { unreachableMembers.map(\.text).joined(separator: ", ") }

    private var worstCaseText: String {
        guard let most = (findings + siteFindings).compactMap(\.forecast.maximumDowntime).max(), most > .zero else {
            return ""
        }
        return " Write downtime after a failure: \((Duration.zero...most).formatted)."
    }

    package var json: JSONObject {
        var out: JSONObject = [
            "ready": verdict == .unknown ? .null : .bool(verdict == .ready),
            "trouble": currentProblem.map(\.json) ?? .null,
            "silent": .array(unreachableMembers.map { .string($0.text) }),
            "slots": .array(unusableSlots.map(\.json)),
            "members": .array(findings.map(\.json)), "problems": .array(clusterProblems.map(\.json)),
        ]
        if !siteFindings.isEmpty { out["sites"] = .array(siteFindings.map(\.json)) }
        if !warnings.isEmpty { out["warnings"] = .array(warnings.map(JSON.string)) }
        return out
    }
}

extension FailureReadiness.Finding {
    fileprivate var json: JSON {
        [
            "name": .string(name), "may_be_lost": verdict == .unknown ? .null : .bool(verdict == .ready),
            "problems": .array(problems.map(\.json)), "forecast": .object(forecast.json),
        ]
    }
}

extension FailureReadiness.Problem {
    fileprivate init(_ headline: Headline) {
        self.init(
            cause: .currentState, text: headline.message,
            advice: ([headline.advice] + headline.details).joined(separator: " "))
    }

    fileprivate var json: JSON { ["text": .string(text), "advice": .string(advice)] }
}
