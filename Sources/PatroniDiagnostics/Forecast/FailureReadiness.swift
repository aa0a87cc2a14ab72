// Checks whether the cluster can tolerate the failure of any single member within acceptable downtime and data loss.

import PatroniClusterModel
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
        package var text: String
        package var advice: String
    }

    /// The consequences of losing one member.
    package struct MemberFailureFinding: Sendable, Hashable {
        package var member: MemberName
        package var forecast: Forecast
        package var verdict: Verdict
        package var problems: [Problem]
    }

    package var findings: [MemberFailureFinding]
    package var unreachableMembers: [MemberName]
    /// A problem that the cluster already has, before any hypothetical failure.
    package var currentProblem: Problem?
    /// The replication slots that are missing or unusable on a member. Their consumers could not continue on that
    /// member after a failover.
    package var unusableSlots: [Problem] = []
    package var verdict: Verdict

    package init(_ live: LiveCluster, _ budget: FailureBudget) {
        unreachableMembers = live.unreachableMembers
        let ifAllReachable = unreachableMembers.isEmpty ? live : live.assumingAllReachable
        findings = live.cluster.members.map { member in
            Self.finding(
                for: .hostFailure(member.name), of: member.name, in: live, ifAllReachable: ifAllReachable,
                budget: budget)
        }
        let verdicts = findings.map(\.verdict)
        verdict = verdicts.contains(.notReady) ? .notReady : verdicts.contains(.unknown) ? .unknown : .ready
        unusableSlots = Self.slotProblems(live)
        if !unusableSlots.isEmpty { verdict = .notReady }
        guard let leader = live.leader else {
            currentProblem = Problem(
                text: "nobody leads", advice: "patronictl why tells what stands against each member")
            verdict = .notReady
            return
        }
        if unreachableMembers.contains(leader) {
            currentProblem = Problem(
                text: "\(leader) leads and can't be asked", advice: "see whether its REST API can be reached from here")
            verdict = .unknown
        }
    }

    /// Downgrades the verdict if the cluster is currently unhealthy or its health is unknown, regardless of the failure
    /// forecasts.
    package mutating func apply(_ headline: Headline) {
        switch headline.level {
        case .good, .warning: return
        case .unknown: if verdict == .ready { verdict = .unknown }
        case .bad: if currentProblem == nil { verdict = .notReady }
        }
        currentProblem = Problem(headline)
    }

    /// Creates a result with the verdict `unknown`, for when the DCS is unreachable. The cluster's status summary is
    /// reported as the problem.
    package init(withoutDCS headline: Headline) {
        (findings, unreachableMembers, verdict) = ([], [], .unknown)
        currentProblem = Problem(headline)
    }

    private static func slotProblems(_ live: LiveCluster) -> [Problem] {
        live.cluster.members.flatMap { member in
            let advice =
                member.name == live.leader
                ? "correct the slots setting (patronictl edit-config) or create what the slot requires"
                : "check that the slot's consumer is running; the log of \(member.name) has details"
            return (live.reports[member.name]?.slotProblems ?? [:]).sorted { $0.key < $1.key }.map { slot, problem in
                Problem(text: "replication slot \"\(slot)\" on \(member.name) \(problem)", advice: advice)
            }
        }
    }

    private static func finding(
        for event: WhatIf, of name: MemberName, in live: LiveCluster, ifAllReachable: LiveCluster, budget: FailureBudget
    ) -> MemberFailureFinding {
        let forecast = live.forecast(event)
        let problems = problems(forecast, live, budget)
        if problems.isEmpty || ifAllReachable == live {
            return MemberFailureFinding(
                member: name, forecast: forecast, verdict: problems.isEmpty ? .ready : .notReady, problems: problems)
        }
        let isCertain = !self.problems(ifAllReachable.forecast(event), ifAllReachable, budget).isEmpty
        return MemberFailureFinding(
            member: name, forecast: forecast, verdict: isCertain ? .notReady : .unknown, problems: problems)
    }

    private static func problems(_ forecast: Forecast, _ live: LiveCluster, _ budget: FailureBudget) -> [Problem] {
        var found: [Problem] = []
        if let pause = forecast.maximumDowntime {
            if let most = budget.maximumDowntime, pause > most {
                let span = Duration.zero...pause
                found.append(
                    Problem(
                        text: "nothing could be written for \(span.formatted), allowed are \(most.wholeSeconds) s",
                        advice: downtimeAdvice(forecast, live)))
            }
        } else {
            found.append(permanentOutageProblem(forecast, live))
        }
        if case .unreplicatedWAL(_, let limit) = forecast.loss, let most = budget.maximumDataLoss, limit > most {
            found.append(
                Problem(
                    text: "up to \(limit) of acknowledged changes could be lost, allowed are \(most)",
                    advice: "synchronous_mode: on or quorum loses nothing"
                        + (most == .zero ? "" : "; or set maximum_lag_on_failover to \(most.bytes)")))
        }
        return found
    }

    private static func permanentOutageProblem(_ forecast: Forecast, _ live: LiveCluster) -> Problem {
        if live.settings.isPaused, forecast.possibleNextLeaders.isEmpty {
            return Problem(text: "nobody would be promoted in maintenance mode", advice: "patronictl resume ends it")
        }
        if !forecast.possibleNextLeaders.isEmpty {
            return Problem(
                text: "every commit would wait, as no synchronous standby were left",
                advice: "add a standby, or switch synchronous_mode_strict off")
        }
        let obstacles = forecast.ineligibleMembers.map(\.text).joined(separator: "; ")
        return Problem(
            text: "nobody could take over" + (obstacles.isEmpty ? "" : ": \(obstacles)"),
            advice: obstacles.isEmpty ? "add a standby" : "put that right, or add a standby that may lead")
    }

    private static func downtimeAdvice(_ forecast: Forecast, _ live: LiveCluster) -> String {
        guard forecast.possibleNextLeaders != [forecast.formerLeader] else {
            return "lower ttl: commits wait for a silent standby for half of it; or use synchronous_mode: quorum"
        }
        switch live.cluster.sealedFailoverObstacleForReports(live.settings) {
        case nil where live.settings.effectiveSealedFailoverSilence > Heartbeat.noTakeoverPromiseDuration:
            return "lower sealed_failover_silence"
        case nil: return "that is as quick as it gets"
        case .asynchronousReplication?:
            return
                "with synchronous_mode on or quorum, or sealed_failover: always, standbys take over within seconds; or lower ttl"
        case let obstacle?: return "sealed failover would take seconds, but \(obstacle); or lower ttl"
        }
    }
}

extension FailureReadiness {
    package var lines: [String] {
        var lines: [String] = []
        switch verdict {
        case .ready: lines.append("Ready: any one member may be lost.\(worstCaseText)")
        case .notReady: lines.append("Not ready.")
        case .unknown: lines.append("Unknown.")
        }
        if let currentProblem { lines += ["  \(currentProblem.text)", "    \(currentProblem.advice)"] }
        for problem in unusableSlots { lines += ["  \(problem.text)", "    \(problem.advice)"] }
        for finding in findings where finding.verdict != .ready {
            let doubt = finding.verdict == .unknown ? " (unless \(unreachableNames) live)" : ""
            for problem in finding.problems {
                lines += ["  If \(finding.member) died, \(problem.text)\(doubt)", "    \(problem.advice)"]
            }
        }
        if !unreachableMembers.isEmpty { lines.append("  \(unreachableNames) can't be asked") }
        return lines
    }

    private var unreachableNames: String { unreachableMembers.map(\.text).joined(separator: ", ") }

    private var worstCaseText: String {
        guard let most = findings.compactMap(\.forecast.maximumDowntime).max(), most > .zero else { return "" }
        return " At worst nothing could be written for \((Duration.zero...most).formatted)."
    }

    package var json: JSONObject {
        [
            "ready": verdict == .unknown ? .null : .bool(verdict == .ready),
            "trouble": currentProblem.map(\.json) ?? .null,
            "silent": .array(unreachableMembers.map { .string($0.text) }),
            "slots": .array(unusableSlots.map(\.json)),
            "members": .array(
                findings.map { finding in
                    [
                        "name": .string(finding.member.text),
                        "may_be_lost": finding.verdict == .unknown ? .null : .bool(finding.verdict == .ready),
                        "problems": .array(finding.problems.map(\.json)), "forecast": .object(finding.forecast.json),
                    ]
                }),
        ]
    }
}

extension FailureReadiness.Problem {
    fileprivate init(_ headline: Headline) {
        self.init(text: headline.message, advice: ([headline.advice] + headline.details).joined(separator: " "))
    }

    fileprivate var json: JSON { ["text": .string(text), "advice": .string(advice)] }
}
