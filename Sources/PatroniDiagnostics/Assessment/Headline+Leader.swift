// Headlines for a cluster that has a leader: whether the leader is reachable, whether it accepts writes, and what puts
// writes at risk.

import PatroniClusterModel
import PatroniSupport

extension Assessment {
    // MARK: Leader availability

    static let leaderRules = [
        HeadlineRule("leader-is-silent") { now in
            guard let leader = now.leader, leader.isSilent else { return nil }
            let waits = !now.settings.isPaused && !now.candidates.isEmpty
            return Headline(
                .bad, "Writes may not work. \(leader.name) leads, but does not answer.", now.afterFailure(of: leader),
                waitsForLease: waits)
        },
        HeadlineRule("leader-is-being-asked") { now in
            guard let leader = now.leader, now.facts.answers[leader.name] == nil else { return nil }
            return Headline(
                .unknown, "Whether writes work is not known yet. \(leader.name) leads, and is being asked.",
                "Wait some seconds.")
        },
        HeadlineRule("leader-has-stepped-down") { now in
            guard let leader = now.leader, !now.settings.isStandbyCluster, now.missesStore(leader),
                now.facts.answers[leader.name]?.takesWrites == false
            else { return nil }
            let isFinal = now.candidates.isEmpty && !now.settings.isPaused
            return Headline(
                .bad, "Writes don't work. \(leader.name) has stepped down: the store does not answer it.",
                isFinal
                    ? "No replica can take over. Let \(leader.name) reach the store again."
                    : now.afterFailure(of: leader),
                waitsForLease: !isFinal && !now.settings.isPaused)
        },
        HeadlineRule("postgres-is-down") { now in
            guard let leader = now.leader else { return nil }
            var state = leader.row?.state ?? ""
            if ["running", "streaming", "in archive recovery"].contains(state) { return nil }
            let reason = now.failure(of: leader.name)
            if reason != nil, state.hasSuffix("starting") { state = MemberState.startFailed.rawValue }
            let todo =
                now.settings.isPaused
                ? now.afterFailure(of: leader)
                : now.fullVolumeTrouble(of: leader.name).map { "\($0.says) \($0.todo)" }
                    ?? (reason == nil
                        ? "Wait some seconds. If it does not come back, read the server's log on \(leader.name)."
                        : "Mend that; the agent starts it again by itself.")
            return Headline(
                .bad,
                "Writes don't work. \(leader.name) leads, but PostgreSQL there \(Assessment.sentence(state)).",
                todo, items: reason.map { [$0] } ?? [])
        },
        HeadlineRule("leader-takes-over") { now in
            guard let leader = now.leader, !now.settings.isStandbyCluster,
                now.facts.answers[leader.name]?.role == .replica
            else { return nil }
            let failures = now.failedPromotions
            return Headline(
                .bad, "Writes don't work yet. \(leader.name) is taking over.",
                failures.isEmpty ? "Wait some seconds." : Assessment.afterFailedPromotion, items: failures)
        },
        HeadlineRule("standby-cluster-receives-nothing") { now in
            guard let leader = now.leader, now.settings.isStandbyCluster,
                let page = now.facts.answers[leader.name]?.page, page["replication_state"]?.string == nil
            else { return nil }
            let source = now.settings.standbyCluster?.hosts.map { " (\($0))" } ?? ""
            let trouble = ReportedTrouble(page: now.facts.answers[leader.name]?.why)
            return Headline(
                .bad, "This standby cluster receives nothing. \(leader.name) leads it.",
                "Look at the other site's primary\(source), the network to it and the login.",
                items: trouble.map { [$0.detail] } ?? [])
        },
    ]

    static let afterFailedPromotion = "The last promotion failed. Mend that; the agents try again by themselves:"

    private func afterFailure(of leader: Member) -> String {
        if settings.isPaused {
            return
                "Maintenance mode is on, so no member takes over. End it\(key("p", "resume")), or choose another leader\(key("s", "failover"))."
        }
        if candidates.isEmpty { return "No replica can take over. Bring \(leader.name) back." }
        return "Wait. \(candidateNames) takes over when the lease ends"
    }

    // MARK: Write availability

    static let writeRules = [
        HeadlineRule("no-new-client-gets-in") { now in
            guard let (leader, report) = now.writes else { return nil }
            switch report.outcome {
            case .silent(let why):
                return Headline(
                    .bad, "Writes don't work. PostgreSQL on \(leader) gives a new client no answer.",
                    "Look at \(leader): is its disk full or frozen, is the postmaster stopped (kill -CONT)? Slow authentication or a locked system catalog has the same effect.\(now.evasion)",
                    items: why.isEmpty ? [] : [why])
            case .refused(let why):
                return now.refusal(by: leader, why, cause: report.refusalCause)
            default: return nil
            }
        },
        HeadlineRule("agent-may-not-log-in") { now in
            guard let (leader, report) = now.writes, case .unasked(let why) = report.outcome else { return nil }
            return Headline(
                .unknown, "Whether writes work is not known. PostgreSQL on \(leader) refuses the agent's login.",
                "\(RefusalAdvice.forAgent(why)) PostgreSQL says: \(why)")
        },
        HeadlineRule("read-only") { now in
            guard let (leader, report) = now.writes, case .readOnly(let setting) = report.outcome else { return nil }
            return Headline(
                .bad, "Writes are refused. \(leader) leads, but \(setting) is on.",
                "Switch it off: patronictl edit-config, or ALTER SYSTEM RESET \(setting) on \(leader) and a reload.")
        },
        HeadlineRule("commits-wait") { now in
            guard let (leader, report) = now.writes, report.outcome == .unconfirmed else { return nil }
            return Headline(
                .bad, "Writes wait. \(leader) leads, but no standby confirms its commits.", now.cure(of: report, leader)
            )
        },
        HeadlineRule("strict-without-standby") { now in
            guard let leader = now.leader, now.settings.isSynchronousModeStrict, now.lacksSynchronous,
                now.writes?.report.outcome != .written
            else { return nil }
            return Headline(
                .bad, "Writes wait. \(leader.name) leads, but no synchronous replica confirms them.",
                "Bring a replica back. Only synchronous_mode_strict: false lets writes go on without one.")
        },
    ]

    /// Builds the headline for a rejected client connection from PostgreSQL's error message, without libpq's address
    /// prefix, and adds advice.
    private func refusal(by leader: MemberName, _ message: String, cause: WriteReport.RefusalCause) -> Headline {
        let words = message.firstRange(of: "FATAL:").map { message[$0.upperBound...] } ?? message[...]
        let why = words.drop { $0 == " " }
        let lacksSpace = cause == .diskFull || message.contains("No space left") || fullVolume(of: leader) != nil
        let todo =
            lacksSpace
            ? "Make room on \(leader), but delete nothing in the data directory.\(evasion)"
            : RefusalAdvice.forClients(
                message, cause: cause, on: leader, restart: key("r", "restart \(facts.scope) \(leader)"))
                ?? "Fix the error. The server log on \(leader) has the details.\(evasion)"
        return Headline(.bad, "New clients can't write. PostgreSQL on \(leader) refuses them: \(why).", todo)
    }

    /// A hint to switch over. It is empty unless the DCS is reachable and a replica can be promoted.
    private var evasion: String {
        if facts.storeTrouble != nil || candidates.isEmpty { return "" }
        return " A switchover\(key("s", "switchover")) moves the writes."
    }

    private var writes: (leader: MemberName, report: WriteReport)? {
        guard let leader, let report = facts.answers[leader.name]?.writes else { return nil }
        return (leader.name, report)
    }

    /// Synchronous replication is on, and no replica is synchronous.
    private var lacksSynchronous: Bool {
        settings.isSynchronous
            && !members.contains { member in
                !member.isSilent && (member.row?.role == .syncStandby || member.row?.role == .quorumStandby)
            }
    }

    /// Explains why commits are not confirmed: replay is paused, no standby matches `synchronous_standby_names`, or the
    /// standbys are unreachable.
    private func cure(of report: WriteReport, _ leader: MemberName) -> String {
        let paused = members.filter { facts.answers[$0.name]?.isReplayPaused == true }.map(\.name.text)
        if report.commitLevel == "remote_apply", !paused.isEmpty {
            return
                "synchronous_commit is remote_apply, and replay is paused on \(paused.listed("and")): SELECT pg_wal_replay_resume() there."
        }
        let streams = facts.answers[leader]?.streams ?? []
        let chosen = streams.filter { $0.syncState == "sync" || $0.syncState == "quorum" }
        if !streams.isEmpty, chosen.isEmpty {
            return
                "synchronous_standby_names is \"\(report.names)\", and no connected standby has such a name. Was it set by hand? ALTER SYSTEM RESET synchronous_standby_names on \(leader), and a reload."
        }
        if streams.isEmpty { return "Bring a replica back: none streams from \(leader)." }
        return "Look at disk and network of \(chosen.map(\.name).listed("and"))."
    }

    // MARK: Warnings while writes work

    private var working: String {
        guard let leader else { return "" }
        if settings.isStandbyCluster {
            return "This is a standby cluster: it takes no writes. \(leader.name) leads it."
        }
        // Patroni has no write probe, so the only evidence is its own report that the primary is running.
        return writes == nil
            ? "\(leader.name) leads and takes writes, by its own account." : "Writes work. \(leader.name) leads."
    }

    static let warningRules = [
        HeadlineRule("store-is-not-seen") { now in
            guard let leader = now.leader else { return nil }
            if now.missesStore(leader) {
                return Headline(
                    .warning, now.working,
                    "The store does not answer \(leader.name). Mend that: writes stop when the lease ends",
                    waitsForLease: true)
            }
            guard let trouble = now.facts.storeTrouble else { return nil }
            return Headline(
                .warning, now.working,
                "The store does not answer this machine, so what stands below may be old: \(trouble)")
        },
        HeadlineRule("leader-volume-is-full") { now in
            guard let leader = now.leader, let trouble = now.fullVolumeTrouble(of: leader.name) else { return nil }
            return Headline(.warning, now.working, "\(trouble.says) \(trouble.todo)")
        },
        HeadlineRule("maintenance-mode") { now in
            guard let leader = now.leader, now.settings.isPaused else { return nil }
            return Headline(
                .warning, now.working,
                "Maintenance mode is on: no member takes over if \(leader.name) fails. End it\(now.key("p", "resume")) when your work is done."
            )
        },
        HeadlineRule("replicas-are-ill") { now in
            let others = now.members.filter { !$0.leads }
            let ill = others.compactMap(\.trouble).sorted { $0.isGrave && !$1.isGrave }
            guard let leader = now.leader, let first = ill.first else { return nil }
            let none = now.candidates.isEmpty ? "No replica can take over if \(leader.name) fails. " : ""
            let some = now.candidates.isEmpty ? "" : " \(now.candidateNames) can take over."
            if ill.count == 1 {
                return Headline(.warning, now.working, "\(none)\(first.says) \(first.todo)\(some)")
            }
            return Headline(
                .warning, now.working, "\(none)\(ill.count) of \(others.count) replicas are not well.\(some)",
                items: ill.prefix(5).map { "\($0.says) \($0.todo)" })
        },
        HeadlineRule("no-successor") { now in
            guard let leader = now.leader, now.candidates.isEmpty else { return nil }
            if now.members.count == 1 {
                return Headline(.good, now.working, "Nothing to do. There is no replica that could take over.")
            }
            if now.delayNotes.count == now.members.count - 1 {
                return Headline(
                    .warning, now.working,
                    "No replica can take over if \(leader.name) fails. Add a replica without a delay.",
                    items: now.delayNotes)
            }
            let why =
                now.lacksSynchronous
                ? "none is synchronous. Wait some seconds; if it stays so, take the tag nosync off one of them"
                : "their tags forbid it. Take nofailover off one of them, or add a replica"
            return Headline(.warning, now.working, "No replica can take over if \(leader.name) fails: \(why).")
        },
        HeadlineRule("restart-is-due") { now in
            let names = now.members.filter { $0.row?.pendingRestart == true }.map(\.name.text)
            if names.isEmpty { return nil }
            return Headline(
                .good, now.working,
                "Nothing urgent. Changed settings wait for a restart\(now.key("r", "restart")) of \(names.listed("and"))."
            )
        },
        HeadlineRule("all-is-well") { now in
            now.leader.map { _ in
                Headline(
                    .good, now.working, "Nothing to do. \(now.candidateNames) can take over.", items: now.delayNotes)
            }
        },
    ]
}
