// Evaluates the health of each member: whether it is the leader, whether it could be promoted, and what is wrong with
// it. `patronictl top`, `why` and `ready`, the dashboard and the notifications all use this evaluation.

import PatroniClusterModel
import PatroniSupport

package struct Assessment: Sendable {
    /// The health of one member, for display.
    package struct Member: Sendable {
        package var name: MemberName
        package var row: ClusterPage.Row?
        package var leads = false
        /// The member's agent is not responding. Its PostgreSQL might still be running.
        package var isSilent = false
        package var trouble: Trouble?
        /// The member would take over if the leader failed.
        package var isCandidate = false
        /// The larger of the replay lag and the receive lag.
        package var lag: ByteCount?
        /// The member is the leader, and its agent is unreachable or its PostgreSQL is not running. The headline
        /// reports the details, so ``problem`` is not set.
        var isFailingLeader = false

        package var level: Headline.Level {
            if isFailingLeader || trouble?.isGrave == true { return .bad }
            return trouble == nil ? .good : .warning
        }
    }

    package struct Trouble: Sendable, Hashable {
        /// A label of a few words, shown next to the member's name.
        package var brief: String
        /// The problem as a full sentence.
        package var says: String
        package var todo: String
        package var isGrave = false
    }

    package let facts: ClusterFacts
    /// All members: the leader first, then the others sorted by name.
    package private(set) var members: [Member] = []
    /// If true, advice names the key in `patronictl top` that performs it, such as " (p)". Otherwise it names the
    /// command.
    let namesKeys: Bool

    package var settings: ClusterSettings { facts.settings }
    package var leader: Member? { members.first(where: \.leads) }
    package var candidates: [Member] { members.filter(\.isCandidate) }

    package init(_ facts: ClusterFacts, namesKeys: Bool = false) {
        self.facts = facts
        self.namesKeys = namesKeys
        let rows = ClusterPage(cluster: facts.cluster, settings: facts.settings).rows
        let leader = Self.leader(in: facts)
        let leading = rows.first { $0.name == leader }
        members = rows.map { member($0, leading) }
        for (name, since) in facts.gone {
            members.append(facts.answers[name]?.page == nil ? gone(name, since) : unlisted(name))
        }
        for name in missing { members.append(gone(name, nil)) }
        let departed = Set((etcdReports.first?.departed ?? []).map { MemberName($0).slotName })
        members.removeAll { $0.row == nil && $0.isSilent && departed.contains($0.name.slotName) }
        members.sort { $0.leads != $1.leads ? $0.leads : $0.name < $1.name }
    }

    func key(_ letter: Character, _ command: String) -> String {
        namesKeys ? " (\(letter))" : " (patronictl \(command))"
    }

    private func gone(_ name: MemberName, _ since: WallTime?) -> Member {
        if let leader = Self.leader(in: facts), streams(name, from: leader) {
            let trouble = Trouble(
                brief: "not in the store", says: "\(name) streams, and its key is missing in the store.",
                todo: "Look at \(name): does patroni run there, does the store answer it?", isGrave: true)
            return Member(name: name, isSilent: true, trouble: trouble)
        }
        let length = since.map { (facts.at - $0).spoken }
        let trouble = Trouble(
            brief: "gone" + (length.map { " for \($0)" } ?? ""),
            says: length.map { "\(name) has been gone for \($0)." } ?? "\(name) is gone.",
            todo: "Look at \(name): is its machine up, does patroni run there?", isGrave: true)
        return Member(name: name, isSilent: true, trouble: trouble)
    }

    private func unlisted(_ name: MemberName) -> Member {
        let trouble = Trouble(
            brief: "not in the store", says: "\(name) runs, and its key is missing in the store.",
            todo: "It writes the key again as soon as the store answers it.")
        return Member(name: name, trouble: trouble)
    }

    /// The members that disappeared before the observer started. They are recognized by their slots, which the leader
    /// retains for `member_slots_ttl`. Slot names are normalized, so the original member name is looked up in the DCS
    /// if it is still there.
    private var missing: [MemberName] {
        let known = Set(members.map(\.name.slotName))
        let cluster = facts.cluster
        let names =
            (cluster.history?.rows ?? []).compactMap(\.newLeader) + (cluster.failsafe ?? [:]).keys.sorted()
            + cluster.sync.standbys
        return (cluster.status.retainedSlots ?? []).filter { !known.contains($0) }.map { slot in
            names.last { $0.slotName == slot } ?? MemberName(slot)
        }
    }

    /// Returns the leader. While the DCS is unreachable, the last known leader lock is unreliable, so the member that
    /// accepts writes is treated as the leader.
    static func leader(in facts: ClusterFacts) -> MemberName? {
        let named = facts.cluster.leaderName
        guard facts.storeTrouble != nil else { return named }
        if let named, facts.answers[named]?.takesWrites != false { return named }
        return facts.answers.first { $0.value.takesWrites }?.key ?? named
    }

    private func member(_ row: ClusterPage.Row, _ leader: ClusterPage.Row?) -> Member {
        var member = Member(name: row.name, row: row)
        let answer = facts.answers[row.name]
        member.isSilent = answer?.silence != nil
        member.leads = row.name == leader?.name
        if member.leads {
            // A standby leader reports its replication state instead of "running".
            member.isFailingLeader = member.isSilent || row.state != "running" && !settings.isStandbyCluster
            return member
        }
        if let progress = row.progress {
            member.lag = [progress.current, progress.received, progress.replayed].compactMap(\.lag).max()
        }
        member.trouble = trouble(row, leader, member)
        let mayLead = facts.cluster.member(row.name)?.mayLead ?? false
        let isSafe = !settings.isSynchronous || row.role == .syncStandby || row.role == .quorumStandby
        // Promotion resumes paused replay and replays all received WAL. A replica that is not streaming might still be
        // up to date.
        let isHarmless = answer?.isReplayPaused == true || hasNearlyAll(row)
        // A delayed replica can be missing WAL even if no problem is reported for it.
        let isStalled = applyDelay(of: row.name) != nil && row.state != "streaming" && !hasNearlyAll(row)
        let isFit = member.trouble == nil && !isStalled || isHarmless && member.trouble?.isGrave == false
        let isOutdated = row.timeline.map { own in leader?.timeline.map { own < $0 } ?? false } ?? false
        member.isCandidate = isFit && !isOutdated && !member.isSilent && mayLead && isSafe
        return member
    }

    /// Whether the replica is running and its lag is at most `maximum_lag_on_failover`.
    private func hasNearlyAll(_ row: ClusterPage.Row) -> Bool {
        guard ["running", "in archive recovery"].contains(row.state), let lag = row.progress?.current.lag else {
            return false
        }
        return lag <= settings.maximumLagOnFailover
    }

    /// Returns the problem of a replica, or nil if it is healthy.
    private func trouble(_ row: ClusterPage.Row, _ leader: ClusterPage.Row?, _ member: Member) -> Trouble? {
        let name = row.name
        if member.isSilent { return silence(of: name, leader) }
        if let trouble = fullVolumeTrouble(of: name) ?? cloneTrouble(of: name) ?? trouble(withState: row) {
            return trouble
        }
        let isDelayed = applyDelay(of: name) != nil
        // A replica that is not streaming reports the timeline of its last restart point, which can be much older.
        if row.state == "streaming", !isDelayed, let own = row.timeline, let theirs = leader?.timeline, own < theirs {
            return Trouble(
                brief: "still on timeline \(own)", says: "\(name) is still on timeline \(own).",
                todo: "Wait some seconds. If it stays so, patronictl why tells the reason.")
        }
        if facts.answers[name]?.isReplayPaused == true {
            let lag = member.lag.map { $0 > .zero ? ", \($0.short) behind" : "" } ?? ""
            return Trouble(
                brief: "replay is paused", says: "\(name) has paused replay\(lag): its readers see old data.",
                todo: "SELECT pg_wal_replay_resume() on \(name) lets it go on.")
        }
        let leaderRuns = leader.map { facts.answers[$0.name]?.silence == nil && $0.state != "stopped" } ?? false
        let isArchiveOnly = facts.cluster.member(name)?.tags.isArchiveOnly ?? false
        let lacksStream = leaderRuns && row.state != "streaming" && !isArchiveOnly
        let reason = lacksStream ? ReportedTrouble(page: facts.answers[name]?.why) : nil
        // After a restart or a timeline switch, PostgreSQL streams only when it has replayed the WAL that it already has.
        if isDelayed, lacksStream, reason == nil { return nil }
        // If the replica reports why it is not streaming, that reason also explains its lag.
        if reason == nil, let lag = row.progress?.current.lag, settings.maximumLagOnFailover > .zero,
            lag > settings.maximumLagOnFailover
        {
            return Trouble(
                brief: "too far behind", says: "\(name) is \(lag.short) behind.",
                todo: "If it does not catch up, look at disk and network of \(name).")
        }
        guard lacksStream else { return nil }
        let brief = row.state == "in archive recovery" ? "reads from the archive" : "does not stream"
        guard let reason else {
            return Trouble(
                brief: brief, says: "\(name) does not stream.",
                todo: "Wait some seconds; then read the server's log on \(name).")
        }
        if let (why, cure) = copyAdvice(for: name, in: reason.detail, needsReinit: reason.detailNeedsReinit) {
            return Trouble(brief: "needs a new copy", says: "\(name) does not stream: \(why).", todo: cure)
        }
        let isLogin = reason.text.firstRange(of: "password authentication failed") != nil
        return Trouble(
            brief: brief, says: "\(name) does not stream: \(reason.detail).",
            todo: isLogin
                ? "Make postgresql.authentication.replication in its configuration and the role's password the same."
                : "Mend that.")
    }

    private func streams(_ name: MemberName, from leader: MemberName) -> Bool {
        facts.answers[leader]?.streams.contains { MemberName($0.name).matches(name) } ?? false
    }

    private func silence(of name: MemberName, _ leader: ClusterPage.Row?) -> Trouble {
        if let leader, streams(name, from: leader.name) {
            return Trouble(
                brief: "agent does not answer", says: "The agent of \(name) does not answer; its PostgreSQL streams.",
                todo: "Look at the service patroni on \(name).", isGrave: true)
        }
        return Trouble(
            brief: "does not answer", says: "\(name) does not answer.",
            todo: "Look at \(name): is its machine up, does patroni run there?", isGrave: true)
    }

    private func trouble(withState row: ClusterPage.Row) -> Trouble? {
        let name = row.name
        switch MemberState(rawValue: row.state) {
        case .creatingReplica, .initializing, .runningCustomBootstrap:
            return Trouble(brief: "is being copied", says: "\(name) is being copied.", todo: "Wait until it is done.")
        case .starting, .startingAfterCustomBootstrap, .restarting, .stopping:
            if let reason = failure(of: name) { return cannotStart(name, reason) }
            return Trouble(brief: row.state, says: "\(name) is \(row.state).", todo: "Wait some seconds.")
        case .stopped, .crashed, .startFailed, .restartFailed, .stopFailed, .initdbFailed, .customBootstrapFailed:
            if let reason = failure(of: name) { return cannotStart(name, reason, row.state) }
            return Trouble(
                brief: row.state, says: "PostgreSQL on \(name) \(Self.sentence(row.state)).",
                todo: row.state == "stopped"
                    ? "Wait some seconds. If it stays so, read the server's log on \(name)."
                    : "Read the server's log on \(name).",
                isGrave: true)
        case .running, nil: return nil
        }
    }

    private func cannotStart(
        _ name: MemberName, _ reason: String, _ state: String = MemberState.startFailed.rawValue
    ) -> Trouble {
        let says = "PostgreSQL on \(name) \(Self.sentence(state))"
        let needsReinit = ReportedTrouble(page: facts.answers[name]?.why)?.needsReinit == true
        if let (why, cure) = copyAdvice(for: name, in: reason, needsReinit: needsReinit) {
            return Trouble(brief: "needs a new copy", says: "\(says): \(why).", todo: cure, isGrave: true)
        }
        return Trouble(
            brief: state, says: "\(says): \(reason).",
            todo: "Mend that; the agent starts it again by itself.", isGrave: true)
    }

    /// Returns the phrase that describes a member state in a sentence about PostgreSQL, such as "has crashed".
    static func sentence(_ state: String) -> String {
        switch MemberState(rawValue: state) {
        case .startFailed, .restartFailed: "can't start"
        case .stopFailed: "can't be stopped"
        case .crashed: "has crashed"
        case .initdbFailed, .customBootstrapFailed: "could not be set up"
        case nil where state.isEmpty: "is in an unknown state"
        default: "is \(state)"
        }
    }

    /// Returns why PostgreSQL is down on the member, using PostgreSQL's own error message if there is one.
    func failure(of name: MemberName) -> String? {
        let why = facts.answers[name]?.why
        let failure = why?["last_failure"]
        // If the member has to be reinitialized, failed starts are only a consequence.
        if let trouble = ReportedTrouble(page: why), trouble.needsReinit { return trouble.text }
        switch facts.cluster.member(name)?.state {
        // Another job is running, so the recorded failure belongs to an earlier one.
        case .stopping: return nil
        // If PostgreSQL cannot start, the agent retries in every HA cycle.
        case .starting, .startingAfterCustomBootstrap, .restarting:
            guard FailedJobKind(lastFailure: failure) == .start, isRecent(failure, at: name) else { return nil }
        case .crashed, .stopped:
            // The agent's current problem takes precedence over a job that failed long ago.
            if let trouble = why?["trouble"]?.string { return trouble }
            guard isRecent(failure, at: name) else { return nil }
        default: break
        }
        guard let text = failure?["why"]?.string, !text.isEmpty else { return nil }
        return text.last == "." ? String(text.dropLast()) : text
    }
}

extension Assessment {
    /// The reasons for recently failed promotions, one per member. A failure is omitted if the timeline history records
    /// a later successful promotion.
    var failedPromotions: [String] {
        let succeeded = facts.cluster.history?.rows.last?.time.flatMap(WallTime.init(text:))
        return members.compactMap { member in
            let failure = facts.answers[member.name]?.why?["last_failure"]
            guard FailedJobKind(lastFailure: failure) == .promote, let why = failure?["why"]?.string,
                let at = failure?["at"]?.wallTime, succeeded.map({ $0 < at }) ?? true,
                age(of: at, at: member.name) < settings.ttl + settings.ttl
            else { return nil }
            return "\(member.name): \(why)"
        }
    }

    /// Whether the event happened within the last two HA cycles.
    private func isRecent(_ event: JSON?, at name: MemberName) -> Bool {
        guard let time = event?["at"]?.wallTime else { return false }
        return age(of: time, at: name) < settings.loopWait + settings.loopWait + .seconds(5)
    }

    /// Returns how long ago `time` was. `time` is measured on the member's clock.
    private func age(of time: WallTime, at name: MemberName) -> Duration {
        facts.at + (facts.answers[name]?.clockAhead ?? .zero) - time
    }
}

extension ClusterPage.Distance {
    var lag: ByteCount? { if case .known(_, let lag) = self { lag } else { nil } }
}

extension Duration {
    package var secondsRoundedUp: Int64 { components.seconds + (components.attoseconds > 0 ? 1 : 0) }

    /// The duration rounded to one unit, such as `40 s`, `12 min`, `3 h` or `5 days`.
    package var spoken: String {
        let seconds = max(0, wholeSeconds)
        if seconds < 100 { return "\(seconds) s" }
        if seconds < 5400 { return "\((seconds + 30) / 60) min" }
        return seconds < 129_600 ? "\((seconds + 1800) / 3600) h" : "\((seconds + 43200) / 86400) days"
    }
}
