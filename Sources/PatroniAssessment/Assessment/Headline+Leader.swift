// Headlines for a cluster that has a leader: whether the leader is reachable, whether it accepts writes, and what puts
// writes at risk.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    // MARK: Leader availability

    static let leaderAvailabilityRules = [
        HeadlineRule(.leaderUnreachable) { assessment in
            guard let leader = assessment.leader, leader.isUnreachable else { return nil }
            let waits = assessment.isFailoverExpected
            let loss = """
                Replication is asynchronous, so a failover loses the commits that no replica has received. To keep \
                them, bring \(leader.name) back online first.
                """
            return Headline(
                .bad, "Writes might be unavailable. The leader \(leader.name) is not responding.",
                assessment.failoverAdvice(for: leader),
                details: waits && !assessment.settings.isSynchronous ? [loss] : [], adviceNeedsLeaseCountdown: waits
            ).presenting([assessment.maintenanceModeProblem])
        },
        HeadlineRule(.checkFailed) { assessment in
            guard let leader = assessment.leader, assessment.facts.responses[leader.name] == nil else { return nil }
            return Headline(
                .unknown, "Write status unknown. Waiting for the first response from the leader \(leader.name).",
                "Wait a few seconds.")
        },
        HeadlineRule(.dcsUnreachable) { assessment in
            guard let leader = assessment.leader, !assessment.settings.isStandbyCluster, assessment.hasLostDCS(leader),
                assessment.facts.responses[leader.name]?.acceptsWrites == false
            else { return nil }
            let isFinal = assessment.failoverCandidates.isEmpty && !assessment.settings.isPaused
            return Headline(
                .bad, "Writes unavailable. \(leader.name) was demoted because it cannot reach the DCS.",
                isFinal
                    ? "No replica can be promoted. Restore the connection between \(leader.name) and the DCS."
                    : assessment.failoverAdvice(for: leader),
                adviceNeedsLeaseCountdown: assessment.isFailoverExpected
            ).presenting([assessment.maintenanceModeProblem])
        },
        HeadlineRule(.standbyClusterNotReceiving) { $0.standbyLeaderRebuildHeadline },
        HeadlineRule(.leaderDown) { assessment in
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
                        ? assessment.lastErrorAdvice(for: leader.name)
                            ?? Assessment.checkLogIfPersistent(on: leader.name)
                        : "Fix the error below. The agent will then start PostgreSQL automatically.")
            return Headline(
                .bad,
                "Writes unavailable. PostgreSQL on the leader \(leader.name) \(Assessment.statePhrase(state)).",
                todo, details: reason.map { [$0] } ?? []
            ).presenting([assessment.maintenanceModeProblem ?? assessment.fullVolumeProblem(of: leader.name)])
        },
        HeadlineRule(.promotionInProgress) { assessment in
            guard let leader = assessment.leader, !assessment.settings.isStandbyCluster,
                assessment.facts.responses[leader.name]?.role == .replica
            else { return nil }
            let failures = assessment.promotionFailureMessages
            return Headline(
                .bad, "Writes unavailable. \(leader.name) is being promoted.",
                failures.isEmpty ? assessment.waitingAdvice(for: leader.name) : Assessment.failedPromotionAdvice,
                details: failures)
        },
        HeadlineRule(.standbyClusterNotReceiving) { $0.notReceivingHeadline },
    ]

    static let failedPromotionAdvice = "The last promotion failed. Fix the error below. The agents retry automatically."

    /// Whether the headline promises a promotion if the leader has failed.
    package var isFailoverExpected: Bool { !settings.isPaused && !failoverCandidates.isEmpty }

    private func failoverAdvice(for leader: Member) -> String {
        if settings.isPaused {
            let warning = " If PostgreSQL is still running on \(leader.name), a failover causes split-brain."
            return maintenanceModeAdvice + (leader.isUnreachable ? warning : "")
        }
        if lacksVoters {
            let names = ([leader.name] + unavailableSynchronousStandbys).map(\.text).joinedAsList("or")
            return "Too few quorum standbys are responding for an automatic failover. Bring \(names) back online."
        }
        if failoverCandidates.isEmpty { return "No replica can be promoted. Bring \(leader.name) back online." }
        return "Wait for automatic failover. \(candidateNames) will be promoted when the leader lock expires"
    }

    // MARK: Write availability

    static let writeAvailabilityRules = [
        HeadlineRule(.connectionsRefused) { assessment in
            guard let (leader, report) = assessment.leaderWriteReport else { return nil }
            switch report.outcome {
            case .timedOut(let why):
                return Headline(
                    .bad, "Writes unavailable. PostgreSQL on \(leader) is not responding to new clients.",
                    """
                    Check \(leader) for full or hung storage, a suspended postmaster (resume it with \"kill -CONT \
                    PID\"), slow authentication or a locked system catalog.\(assessment.failoverHint)
                    """,
                    details: why.isEmpty ? [] : [why])
            case .connectionRefused(let why):
                return assessment.refusedConnectionHeadline(on: leader, message: why, cause: report.refusalCause)
            default: return nil
            }
        },
        HeadlineRule(.agentLoginRefused) { assessment in
            guard let (leader, report) = assessment.leaderWriteReport, case .loginRefused(let why) = report.outcome
            else { return nil }
            return Headline(
                .unknown, "Write status unknown. The agent cannot log in to PostgreSQL on \(leader).",
                "\(ConnectionErrorAdvice.forAgentLoginError(why, on: assessment.platform)) PostgreSQL error: \(why)")
        },
        HeadlineRule(.readOnly) { assessment in
            guard let (leader, report) = assessment.leaderWriteReport, case .readOnly(let setting) = report.outcome
            else { return nil }
            return Headline(
                .bad, "Writes rejected. The primary \(leader) is read-only because \(setting) is on.",
                """
                Turn the setting off with \"patronictl edit-config\", or run \"ALTER SYSTEM RESET \(setting)\" on \
                \(leader) and reload PostgreSQL. If ALTER DATABASE or ALTER ROLE has set it, reset it there.
                """
            )
        },
        HeadlineRule(.commitsBlocked) { assessment in
            guard let (leader, report) = assessment.leaderWriteReport, report.outcome == .unconfirmedByStandbys else {
                return nil
            }
            return Headline(
                .bad, "Writes blocked. Commits on \(leader) are waiting for a synchronous standby.",
                assessment.blockedCommitAdvice(of: report, leader)
            )
        },
        HeadlineRule(.commitsBlocked) { assessment in
            guard let leader = assessment.leader, assessment.settings.isSynchronousModeStrict,
                assessment.lacksSynchronousStandby,
                assessment.leaderWriteReport?.report.outcome != .written
            else { return nil }
            return Headline(
                .bad, "Writes blocked. The primary \(leader.name) has no synchronous standby.",
                assessment.missingStandbyAdvice
            )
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
            ? "Free up disk space on \(leader). Do not delete files in the data directory.\(switchoverHint)"
            : ConnectionErrorAdvice.forErrorAffectingClients(
                message, cause: cause, on: leader,
                restartHint: actionHint(hotkey: "r", command: "restart \(facts.scope) \(leader)"))
                ?? "Fix the error. The PostgreSQL log on \(leader) has the details.\(switchoverHint)"
        // External scripts match "can't write", so the contraction must stay.
        return Headline(.bad, "New clients can't write to PostgreSQL on \(leader): \(why)".withFullStop, todo)
    }

    /// An unresponsive primary cannot perform a switchover.
    private var failoverHint: String {
        switchoverHint.isEmpty
            ? "" : " If it does not recover, run \"patronictl failover\", which can lose the latest commits."
    }

    /// Advice that suggests a switchover, or an empty string if the DCS is unreachable or no replica can be promoted.
    private var switchoverHint: String {
        if facts.dcsError != nil || failoverCandidates.isEmpty { return "" }
        return " Alternatively, switch over to a replica\(actionHint(hotkey: "s", command: "switchover"))."
    }

    private var leaderWriteReport: (leader: MemberName, report: WriteReport)? {
        guard let leader, let report = facts.responses[leader.name]?.writeReport else { return nil }
        return (leader.name, report)
    }

    /// Whether synchronous replication is enabled but no reachable replica is synchronous.
    var lacksSynchronousStandby: Bool {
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
                """
                synchronous_commit is remote_apply, and WAL replay is paused on \(paused.joinedAsList("and")). To \
                resume replay, run \"SELECT pg_wal_replay_resume()\" there.
                """
        }
        let streams = status(of: leader)?.streams ?? []
        let chosen = streams.filter(\.isSynchronous)
        if !streams.isEmpty, chosen.isEmpty {
            if isKeptInStrictMode(report.synchronousStandbyNames) { return missingStandbyAdvice }
            return
                """
                synchronous_standby_names is \"\(report.synchronousStandbyNames)\", which does not match any \
                connected standby. If it was set manually, run \"ALTER SYSTEM RESET synchronous_standby_names\" on \
                \(leader) and reload PostgreSQL.
                """
        }
        if streams.isEmpty { return "No replica is streaming from \(leader). Bring a replica back online." }
        let stalled = chosen.filter { stallProblem(of: $0.name) != nil }
        return
            "Check the storage and network of \((stalled.isEmpty ? chosen : stalled).map(\.name.text).joinedAsList("and"))."
    }

    // MARK: Warnings while writes work

    private var healthySummary: String {
        guard let leader else { return "" }
        if settings.isStandbyCluster {
            return "This is a read-only standby cluster. Standby leader: \(leader.name)."
        }
        // A leader that runs Python Patroni has no write probe, so the only evidence is its own report that the primary
        // is running.
        if leaderWriteReport == nil { return "\(leader.name) reports that it is the primary (writes not verified)." }
        return leaderRejectsClients
            ? "Some clients are rejected, but the agent can write. Leader: \(leader.name)."
            : "Writes OK. Leader: \(leader.name)."
    }

    private var leaderRejectsClients: Bool {
        guard let leader, !settings.isStandbyCluster, leaderWriteReport != nil else { return false }
        return health(of: leader.name)?.problems.contains {
            $0.code == .clientsRejected && $0.subject != ClusterProblem.replicationLoginSubject
        } == true
    }

    var leaderWithoutDCSHeadline: Headline? {
        guard let leader, hasLostDCS(leader) else { return nil }
        return Headline(
            .warning, healthySummary,
            """
            \(leader.name) cannot reach the DCS. Restore the connection. Otherwise writes will stop before the leader \
            lock expires
            """,
            adviceNeedsLeaseCountdown: true)
    }

    func headlineWhileWritesWork(_ problems: [ClusterProblem]) -> Headline {
        guard let first = problems.first else {
            let failover =
                members.count == 1
                ? "The cluster has no replicas, so failover is not possible." : failoverCandidatesText
            return Headline(.good, healthySummary, "\(reassurance) \(failover)", details: delayedReplicaNotes)
        }
        let poolers = problems.filter { $0.code == .pooler }
        let down = poolers.filter { $0.subject == ClusterProblem.poolerDownSubject }.compactMap(\.member)
        if poolers.contains(where: { $0.subject == ClusterProblem.noPoolerSubject })
            || !down.isEmpty && members.allSatisfy({ $0.isUnreachable || down.contains($0.name) })
        {
            return Headline(
                .bad, "Clients cannot connect through PgBouncer.", "Direct connections to the primary work.")
        }
        let replicas = replicaProblems
        guard first == replicas.first else {
            let level: Headline.Level = first.severity == .info && !leaderRejectsClients ? .good : .warning
            return Headline(level, healthySummary, first.text, details: delayedReplicaNotes).presenting([first])
        }
        let missingCandidate = problems.first { $0.code == .noFailoverCandidate }
        let none = missingCandidate.map { "\($0.message) " } ?? ""
        let some = failoverCandidates.isEmpty ? "" : " \(failoverCandidatesText)"
        let text =
            replicas.count == 1 ? first.text : "\(replicas.count) of \(members.count - 1) replicas are unhealthy."
        return Headline(.warning, healthySummary, none + text + some)
            .presenting([missingCandidate, replicas.count == 1 ? first : nil])
    }

    /// "No action needed" requires that every member has run its checks.
    private var reassurance: String {
        let unchecked = members.filter { health(of: $0.name) == nil }.map(\.name.text)
        if unchecked.isEmpty { return "No action needed." }
        return
            "No problem was found, but \(unchecked.joinedAsList("and")) reported no checks (as with Patroni or an older release)."
    }
}
