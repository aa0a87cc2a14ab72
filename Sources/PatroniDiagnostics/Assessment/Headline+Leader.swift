// Headlines for a cluster that has a leader: whether the leader is reachable, whether it accepts writes, and what puts
// writes at risk.

import PatroniClusterModel
import PatroniSupport

extension Assessment {
    // MARK: Leader availability

    static let leaderAvailabilityRules = [
        HeadlineRule("leader-is-silent") { assessment in
            guard let leader = assessment.leader, leader.isUnreachable else { return nil }
            let waits = !assessment.settings.isPaused && !assessment.failoverCandidates.isEmpty
            return Headline(
                .bad, "Writes may not work. \(leader.name) leads, but does not answer.",
                assessment.failoverAdvice(for: leader),
                adviceNeedsLeaseCountdown: waits)
        },
        HeadlineRule("leader-is-being-asked") { assessment in
            guard let leader = assessment.leader, assessment.facts.responses[leader.name] == nil else { return nil }
            return Headline(
                .unknown, "Whether writes work is not known yet. \(leader.name) leads, and is being asked.",
                "Wait some seconds.")
        },
        HeadlineRule("leader-has-stepped-down") { assessment in
            guard let leader = assessment.leader, !assessment.settings.isStandbyCluster, assessment.hasLostDCS(leader),
                assessment.facts.responses[leader.name]?.acceptsWrites == false
            else { return nil }
            let isFinal = assessment.failoverCandidates.isEmpty && !assessment.settings.isPaused
            return Headline(
                .bad, "Writes don't work. \(leader.name) has stepped down: the store does not answer it.",
                isFinal
                    ? "No replica can take over. Let \(leader.name) reach the store again."
                    : assessment.failoverAdvice(for: leader),
                adviceNeedsLeaseCountdown: !isFinal && !assessment.settings.isPaused)
        },
        HeadlineRule("postgres-is-down") { assessment in
            guard let leader = assessment.leader else { return nil }
            var state = leader.overviewRow?.state ?? ""
            if ["running", "streaming", "in archive recovery"].contains(state) { return nil }
            let reason = assessment.postgresFailureReason(of: leader.name)
            if reason != nil, state.hasSuffix("starting") { state = MemberState.startFailed.rawValue }
            let todo =
                assessment.settings.isPaused
                ? assessment.failoverAdvice(for: leader)
                : assessment.fullVolumeProblem(of: leader.name).map { "\($0.message) \($0.advice)" }
                    ?? (reason == nil
                        ? "Wait some seconds. If it does not come back, read the server's log on \(leader.name)."
                        : "Mend that; the agent starts it again by itself.")
            return Headline(
                .bad,
                "Writes don't work. \(leader.name) leads, but PostgreSQL there \(Assessment.statePhrase(state)).",
                todo, details: reason.map { [$0] } ?? [])
        },
        HeadlineRule("leader-takes-over") { assessment in
            guard let leader = assessment.leader, !assessment.settings.isStandbyCluster,
                assessment.facts.responses[leader.name]?.role == .replica
            else { return nil }
            let failures = assessment.promotionFailureMessages
            return Headline(
                .bad, "Writes don't work yet. \(leader.name) is taking over.",
                failures.isEmpty ? "Wait some seconds." : Assessment.failedPromotionAdvice, details: failures)
        },
        HeadlineRule("standby-cluster-receives-nothing") { assessment in
            guard let leader = assessment.leader, assessment.settings.isStandbyCluster,
                let page = assessment.facts.responses[leader.name]?.statusPage, page["replication_state"]?.string == nil
            else { return nil }
            let source = assessment.settings.standbyCluster?.hosts.map { " (\($0))" } ?? ""
            let trouble = ReportedMemberProblem(page: assessment.facts.responses[leader.name]?.whyResponse)
            return Headline(
                .bad, "This standby cluster receives nothing. \(leader.name) leads it.",
                "Look at the other site's primary\(source), the network to it and the login.",
                details: trouble.map { [$0.mostSpecificMessage] } ?? [])
        },
    ]

    static let failedPromotionAdvice = "The last promotion failed. Mend that; the agents try again by themselves:"

    private func failoverAdvice(for leader: Member) -> String {
        if settings.isPaused {
            return
                "Maintenance mode is on, so no member takes over. End it\(actionHint(hotkey: "p", command: "resume")), or choose another leader\(actionHint(hotkey: "s", command: "failover"))."
        }
        if failoverCandidates.isEmpty { return "No replica can take over. Bring \(leader.name) back." }
        return "Wait. \(candidateNames) takes over when the lease ends"
    }

    // MARK: Write availability

    static let writeAvailabilityRules = [
        HeadlineRule("no-new-client-gets-in") { assessment in
            guard let (leader, report) = assessment.leaderWriteReport else { return nil }
            switch report.outcome {
            case .timedOut(let why):
                return Headline(
                    .bad, "Writes don't work. PostgreSQL on \(leader) gives a new client no answer.",
                    "Look at \(leader): is its disk full or frozen, is the postmaster stopped (kill -CONT)? Slow authentication or a locked system catalog has the same effect.\(assessment.switchoverHint)",
                    details: why.isEmpty ? [] : [why])
            case .connectionRefused(let why):
                return assessment.refusedConnectionHeadline(on: leader, message: why, cause: report.refusalCause)
            default: return nil
            }
        },
        HeadlineRule("agent-may-not-log-in") { assessment in
            guard let (leader, report) = assessment.leaderWriteReport, case .loginRefused(let why) = report.outcome
            else { return nil }
            return Headline(
                .unknown, "Whether writes work is not known. PostgreSQL on \(leader) refuses the agent's login.",
                "\(ConnectionErrorAdvice.forAgentLoginError(why)) PostgreSQL says: \(why)")
        },
        HeadlineRule("read-only") { assessment in
            guard let (leader, report) = assessment.leaderWriteReport, case .readOnly(let setting) = report.outcome
            else { return nil }
            return Headline(
                .bad, "Writes are refused. \(leader) leads, but \(setting) is on.",
                "Switch it off: patronictl edit-config, or ALTER SYSTEM RESET \(setting) on \(leader) and a reload.")
        },
        HeadlineRule("commits-wait") { assessment in
            guard let (leader, report) = assessment.leaderWriteReport, report.outcome == .unconfirmedByStandbys else {
                return nil
            }
            return Headline(
                .bad, "Writes wait. \(leader) leads, but no standby confirms its commits.",
                assessment.blockedCommitAdvice(of: report, leader)
            )
        },
        HeadlineRule("strict-without-standby") { assessment in
            guard let leader = assessment.leader, assessment.settings.isSynchronousModeStrict,
                assessment.lacksSynchronousStandby,
                assessment.leaderWriteReport?.report.outcome != .written
            else { return nil }
            return Headline(
                .bad, "Writes wait. \(leader.name) leads, but no synchronous replica confirms them.",
                "Bring a replica back. Only synchronous_mode_strict: false lets writes go on without one.")
        },
    ]

    /// Builds the headline for a rejected client connection from PostgreSQL's error message, without libpq's address
    /// prefix, and adds advice.
    private func refusedConnectionHeadline(on leader: MemberName, message: String, cause: WriteReport.RefusalCause)
        -> Headline
    {
        let words = message.firstRange(of: "FATAL:").map { message[$0.upperBound...] } ?? message[...]
        let why = words.drop { $0 == " " }
        let lacksSpace =
            cause == .diskFull || message.contains("No space left") || directoryOnFullVolume(of: leader) != nil
        let todo =
            lacksSpace
            ? "Make room on \(leader), but delete nothing in the data directory.\(switchoverHint)"
            : ConnectionErrorAdvice.forErrorAffectingClients(
                message, cause: cause, on: leader,
                restartHint: actionHint(hotkey: "r", command: "restart \(facts.scope) \(leader)"))
                ?? "Fix the error. The server log on \(leader) has the details.\(switchoverHint)"
        return Headline(.bad, "New clients can't write. PostgreSQL on \(leader) refuses them: \(why).", todo)
    }

    /// Advice that suggests a switchover, or an empty string if the DCS is unreachable or no replica can be promoted.
    private var switchoverHint: String {
        if facts.dcsError != nil || failoverCandidates.isEmpty { return "" }
        return " A switchover\(actionHint(hotkey: "s", command: "switchover")) moves the writes."
    }

    private var leaderWriteReport: (leader: MemberName, report: WriteReport)? {
        guard let leader, let report = facts.responses[leader.name]?.writeReport else { return nil }
        return (leader.name, report)
    }

    /// Whether synchronous replication is enabled but no reachable replica is synchronous.
    private var lacksSynchronousStandby: Bool {
        settings.isSynchronous
            && !members.contains { member in
                !member.isUnreachable
                    && (member.overviewRow?.role == .syncStandby || member.overviewRow?.role == .quorumStandby)
            }
    }

    /// Explains why commits are not confirmed: replay is paused, no standby matches `synchronous_standby_names`, or the
    /// standbys are unreachable.
    private func blockedCommitAdvice(of report: WriteReport, _ leader: MemberName) -> String {
        let paused = members.filter { facts.responses[$0.name]?.isReplayPaused == true }.map(\.name.text)
        if report.synchronousCommit == "remote_apply", !paused.isEmpty {
            return
                "synchronous_commit is remote_apply, and replay is paused on \(paused.joinedAsList("and")): SELECT pg_wal_replay_resume() there."
        }
        let streams = facts.responses[leader]?.streamingReplicas ?? []
        let chosen = streams.filter { $0.syncState == "sync" || $0.syncState == "quorum" }
        if !streams.isEmpty, chosen.isEmpty {
            return
                "synchronous_standby_names is \"\(report.synchronousStandbyNames)\", and no connected standby has such a name. Was it set by hand? ALTER SYSTEM RESET synchronous_standby_names on \(leader), and a reload."
        }
        if streams.isEmpty { return "Bring a replica back: none streams from \(leader)." }
        return "Look at disk and network of \(chosen.map(\.name).joinedAsList("and"))."
    }

    // MARK: Warnings while writes work

    private var healthySummary: String {
        guard let leader else { return "" }
        if settings.isStandbyCluster {
            return "This is a standby cluster: it takes no writes. \(leader.name) leads it."
        }
        // A leader that runs Python Patroni has no write probe, so the only evidence is its own report that the primary
        // is running.
        return leaderWriteReport == nil
            ? "\(leader.name) leads and takes writes, by its own account." : "Writes work. \(leader.name) leads."
    }

    static let warningRules = [
        HeadlineRule("store-is-not-seen") { assessment in
            guard let leader = assessment.leader else { return nil }
            if assessment.hasLostDCS(leader) {
                return Headline(
                    .warning, assessment.healthySummary,
                    "The store does not answer \(leader.name). Mend that: writes stop when the lease ends",
                    adviceNeedsLeaseCountdown: true)
            }
            guard let trouble = assessment.facts.dcsError else { return nil }
            return Headline(
                .warning, assessment.healthySummary,
                "The store does not answer this machine, so what stands below may be old: \(trouble)")
        },
        HeadlineRule("leader-volume-is-full") { assessment in
            guard let leader = assessment.leader, let trouble = assessment.fullVolumeProblem(of: leader.name) else {
                return nil
            }
            return Headline(.warning, assessment.healthySummary, "\(trouble.message) \(trouble.advice)")
        },
        HeadlineRule("maintenance-mode") { assessment in
            guard let leader = assessment.leader, assessment.settings.isPaused else { return nil }
            return Headline(
                .warning, assessment.healthySummary,
                "Maintenance mode is on: no member takes over if \(leader.name) fails. End it\(assessment.actionHint(hotkey: "p", command: "resume")) when your work is done."
            )
        },
        HeadlineRule("replicas-are-ill") { assessment in
            let others = assessment.members.filter { !$0.isLeader }
            let problems = others.compactMap(\.problem).sorted { $0.isSevere && !$1.isSevere }
            guard let leader = assessment.leader, let first = problems.first else { return nil }
            let none = assessment.failoverCandidates.isEmpty ? "No replica can take over if \(leader.name) fails. " : ""
            let some = assessment.failoverCandidates.isEmpty ? "" : " \(assessment.candidateNames) can take over."
            if problems.count == 1 {
                return Headline(.warning, assessment.healthySummary, "\(none)\(first.message) \(first.advice)\(some)")
            }
            return Headline(
                .warning, assessment.healthySummary,
                "\(none)\(problems.count) of \(others.count) replicas are not well.\(some)",
                details: problems.prefix(5).map { "\($0.message) \($0.advice)" })
        },
        HeadlineRule("no-successor") { assessment in
            guard let leader = assessment.leader, assessment.failoverCandidates.isEmpty else { return nil }
            if assessment.members.count == 1 {
                return Headline(
                    .good, assessment.healthySummary, "Nothing to do. There is no replica that could take over.")
            }
            if assessment.delayedReplicaNotes.count == assessment.members.count - 1 {
                return Headline(
                    .warning, assessment.healthySummary,
                    "No replica can take over if \(leader.name) fails. Add a replica without a delay.",
                    details: assessment.delayedReplicaNotes)
            }
            let why =
                assessment.lacksSynchronousStandby
                ? "none is synchronous. Wait some seconds; if it stays so, take the tag nosync off one of them"
                : "their tags forbid it. Take nofailover off one of them, or add a replica"
            return Headline(
                .warning, assessment.healthySummary, "No replica can take over if \(leader.name) fails: \(why).")
        },
        HeadlineRule("restart-is-due") { assessment in
            let names = assessment.members.filter { $0.overviewRow?.pendingRestart == true }.map(\.name.text)
            if names.isEmpty { return nil }
            return Headline(
                .good, assessment.healthySummary,
                "Nothing urgent. Changed settings wait for a restart\(assessment.actionHint(hotkey: "r", command: "restart")) of \(names.joinedAsList("and"))."
            )
        },
        HeadlineRule("all-is-well") { assessment in
            assessment.leader.map { _ in
                Headline(
                    .good, assessment.healthySummary, "Nothing to do. \(assessment.candidateNames) can take over.",
                    details: assessment.delayedReplicaNotes)
            }
        },
    ]
}
