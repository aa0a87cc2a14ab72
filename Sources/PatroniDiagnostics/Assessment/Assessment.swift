// What the facts mean for each member: whether it leads, whether it could take over, and what is wrong with it. `patronictl top`,
// `why` and `ready`, the dashboard and the notifications all judge by this.

import PatroniClusterModel
import PatroniSupport

package struct Assessment: Sendable {
    /// One member as it is shown.
    package struct Member: Sendable {
        package var name: MemberName
        package var row: ClusterPage.Row?
        package var leads = false
        /// The member's agent does not answer. PostgreSQL may run all the same.
        package var isSilent = false
        package var trouble: Trouble?
        /// The member would take over if the leader failed.
        package var isCandidate = false
        /// What it has yet to replay or to receive, whichever is more.
        package var lag: ByteCount?
        /// The leader's agent is silent, or its PostgreSQL doesn't run. The headline says the rest, so it is no ``trouble``.
        var isFailingLeader = false

        package var level: Headline.Level {
            if isFailingLeader || trouble?.isGrave == true { return .bad }
            return trouble == nil ? .good : .warning
        }
    }

    package struct Trouble: Sendable, Hashable {
        /// In a few words, beside the member's name.
        package var brief: String
        /// As a sentence, and what to do about it.
        package var says: String
        package var todo: String
        package var isGrave = false
    }

    package let facts: ClusterFacts
    /// The leader first, then by name.
    package private(set) var members: [Member] = []
    /// `top` names the key that carries out an advice, such as " (p)"; where there are no keys, the command stands there.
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

    /// Members that went away before the observer began: the leader keeps their slots for a while (`member_slots_ttl`). A
    /// slot's name may be a folded one, so the member's own name is looked up where the store still has it.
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

    /// While the store is away its leader key counts for nothing: the member that takes writes leads.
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
            // The state of a standby leader is that of its replication.
            member.isFailingLeader = member.isSilent || row.state != "running" && !settings.isStandbyCluster
            return member
        }
        if let progress = row.progress {
            member.lag = [progress.current, progress.received, progress.replayed].compactMap(\.lag).max()
        }
        member.trouble = trouble(row, leader, member)
        let mayLead = facts.cluster.member(row.name)?.mayLead ?? false
        let isSafe = !settings.isSynchronous || row.role == .syncStandby || row.role == .quorumStandby
        // A promotion ends the pause and replays what was received. A standby without a stream may have all there is.
        let isHarmless = answer?.isReplayPaused == true || hasNearlyAll(row)
        // A delayed replica can be without trouble and yet lack WAL.
        let isStalled = applyDelay(of: row.name) != nil && row.state != "streaming" && !hasNearlyAll(row)
        let isFit = member.trouble == nil && !isStalled || isHarmless && member.trouble?.isGrave == false
        let isOutdated = row.timeline.map { own in leader?.timeline.map { own < $0 } ?? false } ?? false
        member.isCandidate = isFit && !isOutdated && !member.isSilent && mayLead && isSafe
        return member
    }

    /// A running standby that lacks no more than `maximum_lag_on_failover`.
    private func hasNearlyAll(_ row: ClusterPage.Row) -> Bool {
        guard ["running", "in archive recovery"].contains(row.state), let lag = row.progress?.current.lag else {
            return false
        }
        return lag <= settings.maximumLagOnFailover
    }

    /// What keeps a member that doesn't lead from being well.
    private func trouble(_ row: ClusterPage.Row, _ leader: ClusterPage.Row?, _ member: Member) -> Trouble? {
        let name = row.name
        if member.isSilent { return silence(of: name, leader) }
        if let trouble = fullVolumeTrouble(of: name) ?? cloneTrouble(of: name) ?? trouble(withState: row) {
            return trouble
        }
        let isDelayed = applyDelay(of: name) != nil
        // A standby that doesn't stream reports the timeline of its last restart point, which may be long past.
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
        // A standby that says why it doesn't stream is behind for that reason.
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

    /// What a state says of PostgreSQL.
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

    /// Why PostgreSQL is down at this member, in its own words where it has said something.
    func failure(of name: MemberName) -> String? {
        let why = facts.answers[name]?.why
        let failure = why?["last_failure"]
        // If the member has to be reinitialized, failed starts are only a consequence.
        if let trouble = ReportedTrouble(page: why), trouble.needsReinit { return trouble.text }
        switch facts.cluster.member(name)?.state {
        // The next task is under way: what failed was an earlier one.
        case .stopping: return nil
        // An agent whose PostgreSQL can't start tries again in every turn.
        case .starting, .startingAfterCustomBootstrap, .restarting:
            guard FailedJobKind(lastFailure: failure) == .start, isRecent(failure, at: name) else { return nil }
        case .crashed, .stopped:
            // What the agent says now counts before a task that failed long ago.
            if let trouble = why?["trouble"]?.string { return trouble }
            guard isRecent(failure, at: name) else { return nil }
        default: break
        }
        guard let text = failure?["why"]?.string, !text.isEmpty else { return nil }
        return text.last == "." ? String(text.dropLast()) : text
    }
}

extension Assessment {
    /// Why promotions fail, one reason a member that has tried of late. A later one that succeeded stands in the history.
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

    /// Within the last two turns.
    private func isRecent(_ event: JSON?, at name: MemberName) -> Bool {
        guard let time = event?["at"]?.wallTime else { return false }
        return age(of: time, at: name) < settings.loopWait + settings.loopWait + .seconds(5)
    }

    /// `time` is by the member's clock.
    private func age(of time: WallTime, at name: MemberName) -> Duration {
        facts.at + (facts.answers[name]?.clockAhead ?? .zero) - time
    }
}

extension ClusterPage.Distance {
    var lag: ByteCount? { if case .known(_, let lag) = self { lag } else { nil } }
}

extension Duration {
    package var secondsRoundedUp: Int64 { components.seconds + (components.attoseconds > 0 ? 1 : 0) }

    /// `40 s`, `12 min`, `3 h`, `5 days`.
    package var spoken: String {
        let seconds = max(0, wholeSeconds)
        if seconds < 100 { return "\(seconds) s" }
        if seconds < 5400 { return "\((seconds + 30) / 60) min" }
        return seconds < 129_600 ? "\((seconds + 1800) / 3600) h" : "\((seconds + 43200) / 86400) days"
    }
}
