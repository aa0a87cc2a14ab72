// Evaluates the health of each member: whether it is the leader, whether it could be promoted, and what is wrong with
// it. `patronictl top`, `why` and `ready`, the dashboard and the notifications all use this evaluation.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

package struct Assessment: Sendable {
    /// The health of one member, for display.
    package struct Member: Sendable {
        package var name: MemberName
        package var overviewRow: ClusterOverview.Row?
        package var isLeader = false
        /// The member's agent is not responding. Its PostgreSQL might still be running.
        package var isUnreachable = false
        package var problem: ClusterProblem?
        /// Why this replica would not be promoted if the leader failed.
        var promotionObstacle: PromotionObstacle?
        package var isFailoverCandidate: Bool { !isLeader && promotionObstacle == nil }
        /// The larger of the replay lag and the receive lag.
        package var lag: ByteCount?
        /// Whether this member is the leader and either its agent is unreachable or its PostgreSQL is not running. In
        /// that case ``problem`` is nil, because the cluster's status summary reports the failure.
        var isFailingLeader = false

        package var severity: Headline.Level {
            if isFailingLeader || problem?.isSevere == true { return .bad }
            return problem == nil ? .good : .warning
        }
    }

    package let facts: ClusterFacts
    /// All members: the leader first, then the others sorted by name.
    package private(set) var members: [Member] = []
    /// If true, advice names the `patronictl top` hotkey for the recommended action, such as " (press p)". Otherwise it
    /// names the `patronictl` command.
    let showsHotkeys: Bool

    package var settings: ClusterSettings { facts.settings }
    package var leader: Member? { members.first(where: \.isLeader) }
    package var failoverCandidates: [Member] { members.filter(\.isFailoverCandidate) }

    package init(_ facts: ClusterFacts, showsHotkeys: Bool = false) {
        self.facts = facts
        self.showsHotkeys = showsHotkeys
        let rows = ClusterOverview(cluster: facts.clusterWithLiveFailures, settings: facts.settings).rows
        let leader = Self.leader(in: facts)
        let leading = rows.first { $0.name == leader }
        members = rows.map { assessMember($0, leader: leading) }
        for (name, since) in facts.absentSince {
            members.append(
                status(of: name) == nil ? absentMember(name, since) : runningMemberWithoutKey(name))
        }
        for name in membersAbsentBeforeObservation { members.append(absentMember(name, nil)) }
        let departed = Set((etcdReports.first?.departedNodes ?? []).map { MemberName($0).slotName })
        members.removeAll {
            $0.overviewRow == nil && $0.isUnreachable
                && (departed.contains($0.name.slotName) || !facts.settings.expects($0.name))
        }
        members.sort { $0.isLeader != $1.isLeader ? $0.isLeader : $0.name < $1.name }
        let obstacles = promotionObstaclesOfReplicas()
        for index in members.indices { members[index].promotionObstacle = obstacles[members[index].name] }
    }

    var platform: PlatformAdvice {
        facts.settings.chartMembers != nil || facts.cluster.members.contains { $0.pod != nil } ? .pods : .hosts
    }

    func actionHint(hotkey letter: Character, command: String) -> String {
        showsHotkeys ? " (press \(letter))" : " (patronictl \(command))"
    }

    private func absentMember(_ name: MemberName, _ since: WallTime?) -> Member {
        if let leader = Self.leader(in: facts), isStreaming(name, from: leader) {
            let trouble = ClusterProblem(
                .memberMissing, on: name, shortLabel: "not in DCS",
                message: "\(name) is streaming, but is not registered in the DCS.",
                advice: platform.checkRegistration(of: name), isSevere: true)
            return Member(name: name, isUnreachable: true, problem: trouble)
        }
        let removed = ((settings.removedMembers ?? []) + [name]).map(\.text).joined(separator: ",")
        let removal =
            settings.chartMembers != nil
            ? "lower the chart value \"replicas\", or, if its node or volume is lost, delete its pod and its volume claim"
            : etcdReports.isEmpty
                ? "run \"patronictl edit-config -s removed_members=\(removed)\"" : "run \"patroni remove \(name)\""
        let length = since.map { (facts.observedAt - $0).roundedDescription }
        let trouble = ClusterProblem(
            .memberMissing, on: name, shortLabel: "missing" + (length.map { " for \($0)" } ?? ""),
            message: length.map { "\(name) has been missing from the DCS for \($0)." }
                ?? "\(name) is missing from the DCS.",
            advice: "\(platform.checkAgent(of: name)) If it will not return, \(removal).",
            isSevere: true)
        return Member(name: name, isUnreachable: true, problem: trouble)
    }

    private func runningMemberWithoutKey(_ name: MemberName) -> Member {
        let trouble = ClusterProblem(
            .memberMissing, on: name, shortLabel: "not in DCS",
            message: "\(name) is running, but is not registered in the DCS.",
            advice: "It will register again as soon as it can reach the DCS.")
        return Member(name: name, problem: trouble)
    }

    /// The members that left the DCS before this process started observing the cluster. The agents report those that
    /// they have seen, and the leader retains their replication slots for `member_slots_ttl`. Slot names are normalized,
    /// so the original member name is looked up where possible.
    private var membersAbsentBeforeObservation: [MemberName] {
        let known = Set(members.map(\.name.slotName))
        let cluster = facts.cluster
        let reported = facts.responses.values.flatMap { $0.diagnosis?.missingMembers ?? [] }.sorted()
        let names =
            (cluster.history?.rows ?? []).compactMap(\.newLeader) + (cluster.failsafe ?? [:]).keys.sorted()
            + cluster.sync.standbys + reported
        return Set((cluster.status.retainedSlots ?? []) + reported.map(\.slotName)).subtracting(known).map { slot in
            names.last { $0.slotName == slot } ?? MemberName(slot)
        }
    }

    /// Returns the leader. While the DCS is unreachable, the last known leader lock is unreliable, so the member that
    /// accepts writes is treated as the leader.
    static func leader(in facts: ClusterFacts) -> MemberName? {
        let named = facts.cluster.leaderName
        guard facts.dcsError != nil else { return named }
        if let named, facts.responses[named]?.acceptsWrites != false { return named }
        return facts.responses.first { $0.value.acceptsWrites }?.key ?? named
    }

    private func assessMember(_ row: ClusterOverview.Row, leader: ClusterOverview.Row?) -> Member {
        var member = Member(name: row.name, overviewRow: row)
        let response = facts.responses[row.name]
        member.isUnreachable = response?.requestError != nil
        member.isLeader = row.name == leader?.name
        if member.isLeader {
            // A standby leader reports its replication state instead of "running".
            member.isFailingLeader = member.isUnreachable || row.state != "running" && !settings.isStandbyCluster
            return member
        }
        if let progress = row.progress {
            member.lag = [progress.furthest, progress.received, progress.replayed].compactMap(\.lag).max()
        }
        member.problem = replicaProblem(of: row, leader: leader, member: member)
        return member
    }

    /// Returns the problem of a replica, or nil if it is healthy.
    private func replicaProblem(of row: ClusterOverview.Row, leader: ClusterOverview.Row?, member: Member)
        -> ClusterProblem?
    {
        let name = row.name
        if member.isUnreachable { return unreachableProblem(of: name, leader) }
        if let trouble = secondPrimaryProblem(of: name, leader) ?? fullVolumeProblem(of: name) ?? cloneProblem(of: name)
            ?? rebuildProblem(of: row)
            ?? rejoinProblem(of: name)
            ?? problem(withState: row)
        {
            return trouble
        }
        let isDelayed = applyDelay(of: name) != nil
        // A replica that is not streaming reports the timeline of its last restart point, which can be much older.
        if row.state == "streaming", !isDelayed, let own = row.timeline, let theirs = leader?.timeline, own < theirs {
            return ClusterProblem(
                .outdatedTimeline, on: name, shortLabel: "still on timeline \(own)",
                message: "\(name) is still on timeline \(own).",
                advice: Self.checkLogIfPersistent(on: name))
        }
        if facts.responses[name]?.isReplayPaused == true {
            let lag = member.lag.map { $0 > .zero ? " (lag: \($0.humanReadable))" : "" } ?? ""
            return ClusterProblem(
                .replayStalled, on: name, shortLabel: "replay paused",
                message: "WAL replay is paused on \(name)\(lag), so its queries return stale data.",
                advice: "To resume replay, run \"SELECT pg_wal_replay_resume()\" on \(name).")
        }
        let leaderRuns = leader.map { facts.responses[$0.name]?.requestError == nil && $0.state != "stopped" } ?? false
        let isArchiveOnly = facts.cluster.member(name)?.tags.isArchiveOnly ?? false
        let isUpgrading = facts.cluster.upgrade?.blocksWrites == true
        let lacksStream = leaderRuns && !isUpgrading && row.state != "streaming" && !isArchiveOnly
        let reason = lacksStream ? diagnosis(of: name)?.problem : nil
        // It is normal for a delayed replica not to stream. After a restart or a timeline switch, PostgreSQL streams
        // only when it has replayed the WAL that it already has.
        if isDelayed, lacksStream, reason == nil { return nil }
        if !lacksStream, let stall = stallProblem(of: name) { return stall }
        // Report excessive lag only if the replica gives no reason for not streaming. Such a reason is the more useful
        // diagnosis.
        if reason == nil, lastErrorAdvice(for: name) == nil, let lag = row.progress?.furthest.lag,
            settings.maximumLagOnFailover > .zero,
            lag > settings.maximumLagOnFailover
        {
            return ClusterProblem(
                .replicationLag, on: name, shortLabel: "lag too high",
                message:
                    "The replication lag of \(name) is \(lag.humanReadable), which exceeds maximum_lag_on_failover.",
                advice: "If \(name) does not catch up, check its storage and network.")
        }
        guard lacksStream else { return nil }
        let brief = row.state == "in archive recovery" ? "in archive recovery" : "not streaming"
        guard let reason else {
            return ClusterProblem(
                .notStreaming, on: name, shortLabel: brief, message: "\(name) is not streaming.",
                advice: lastErrorAdvice(for: name) ?? Self.checkLogIfPersistent(on: name))
        }
        if let (why, cure) = reinitAdvice(
            for: name, in: reason.mostSpecificMessage, needsReinit: reason.specificMessageRequiresReinit)
        {
            return ClusterProblem(
                .needsReinit, on: name, shortLabel: "needs reinit",
                message: "\(name) is not streaming: \(why)".withFullStop, advice: cure)
        }
        let isLogin = reason.text.firstRange(of: "password authentication failed") != nil
        return ClusterProblem(
            .notStreaming, on: name, shortLabel: brief,
            message: "\(name) is not streaming: \(reason.mostSpecificMessage)".withFullStop,
            advice: isLogin
                ? "Make sure that postgresql.authentication.replication on \(name) matches the role's password."
                : "Fix the error to resume replication.")
    }

    static func checkLogIfPersistent(on name: MemberName) -> String {
        "If this lasts longer than a few seconds, check the PostgreSQL log on \(name)."
    }

    private func isStreaming(_ name: MemberName, from leader: MemberName) -> Bool {
        status(of: leader)?.streams.contains { $0.name.matches(name) } ?? false
    }

    private func unreachableProblem(of name: MemberName, _ leader: ClusterOverview.Row?) -> ClusterProblem {
        if let leader, isStreaming(name, from: leader.name) {
            let url = facts.cluster.member(name)?.apiURL.map(Redaction.redactURL)
            return ClusterProblem(
                .memberUnreachable, on: name, shortLabel: "agent not responding",
                message: "The agent on \(name) is not responding, but PostgreSQL is still streaming.",
                advice: platform.checkAPI(of: name, at: url),
                isSevere: true)
        }
        return ClusterProblem(
            .memberUnreachable, on: name, shortLabel: "not responding", message: "\(name) is not responding.",
            advice: platform.checkAgent(of: name), isSevere: true)
    }

    private func secondPrimaryProblem(of name: MemberName, _ leader: ClusterOverview.Row?) -> ClusterProblem? {
        guard let leader, [name, leader.name].allSatisfy({ facts.responses[$0]?.acceptsWrites == true }) else {
            return nil
        }
        return ClusterProblem(
            .notStreaming, on: name, shortLabel: "second primary",
            message: "\(name) is running as a primary without the leader lock.", advice: "", isSevere: true)
    }

    private func rebuildProblem(of row: ClusterOverview.Row) -> ClusterProblem? {
        let method = diagnosis(of: row.name)?.rebuildMethod
        return row.rebuild.map {
            ClusterProblem(
                .replicaRebuilding, on: row.name, shortLabel: "rebuilding, \($0.percentage)%",
                message: "\(row.name) is being rebuilt: \($0)." + (method.map { " Method: \($0.withFullStop)" } ?? ""),
                advice: facts.cluster.isLeaderLockFree && $0.step == .replay
                    ? "The rebuild needs the former leader's WAL. To accept the loss of commits, run \"patronictl failover --candidate \(row.name)\"."
                    : "Wait for the rebuild to finish.")
        }
    }

    private func problem(withState row: ClusterOverview.Row) -> ClusterProblem? {
        let name = row.name
        switch MemberState(rawValue: row.state) {
        case .creatingReplica, .initializing, .runningCustomBootstrap:
            let method = diagnosis(of: name)?.rebuildMethod
            return ClusterProblem(
                .replicaRebuilding, on: name, shortLabel: "initializing",
                message: "\(name) is being initialized." + (method.map { " Method: \($0.withFullStop)" } ?? ""),
                advice: "Wait for the \(method == nil ? "base backup or bootstrap" : "rebuild") to finish.")
        case .starting, .startingAfterCustomBootstrap, .restarting, .stopping:
            if let reason = postgresFailureReason(of: name) { return startFailureProblem(of: name, reason: reason) }
            return ClusterProblem(
                .replicaStarting, on: name, shortLabel: row.state, message: "\(name) is \(row.state).",
                advice: waitingAdvice(for: name))
        case .stopped, .crashed, .startFailed, .restartFailed, .stopFailed, .initdbFailed, .customBootstrapFailed:
            if let reason = postgresFailureReason(of: name) {
                return startFailureProblem(of: name, reason: reason, state: row.state)
            }
            if let problem = firstDCSContactProblem(of: name) { return problem }
            return ClusterProblem(
                .replicaDown, on: name, shortLabel: row.state,
                message: "PostgreSQL on \(name) \(Self.statePhrase(row.state)).",
                advice: row.state == "stopped"
                    ? Self.checkLogIfPersistent(on: name)
                    : "Check the PostgreSQL log on \(name).",
                isSevere: true)
        case .running, nil: return nil
        }
    }

    private func startFailureProblem(
        of name: MemberName, reason: String, state: String = MemberState.startFailed.rawValue
    ) -> ClusterProblem {
        let summary = "PostgreSQL on \(name) \(Self.statePhrase(state))"
        let needsReinit = diagnosis(of: name)?.problem?.needsReinit == true
        if let (why, cure) = reinitAdvice(for: name, in: reason, needsReinit: needsReinit) {
            return ClusterProblem(
                .needsReinit, on: name, shortLabel: "needs reinit", message: "\(summary): \(why)".withFullStop,
                advice: cure, isSevere: true)
        }
        return ClusterProblem(
            .replicaDown, on: name, shortLabel: state, message: "\(summary): \(reason)".withFullStop,
            advice: "Fix the error. The agent will then start PostgreSQL automatically.", isSevere: true)
    }

    /// Returns the phrase that describes a member state in a sentence about PostgreSQL, such as "has crashed".
    static func statePhrase(_ state: String) -> String {
        switch MemberState(rawValue: state) {
        case .startFailed, .restartFailed: "could not start"
        case .stopFailed: "could not be stopped"
        case .crashed: "has crashed"
        case .initdbFailed, .customBootstrapFailed: "could not be initialized"
        case nil where state.isEmpty: "is in an unknown state"
        default: "is \(state)"
        }
    }

    /// Returns why PostgreSQL is down on the member, using PostgreSQL's own error message if there is one.
    func postgresFailureReason(of name: MemberName) -> String? {
        let (trouble, failure) = (diagnosis(of: name)?.problem, diagnosis(of: name)?.lastFailure)
        // If the member has to be reinitialized, report that instead of the start failures that result from it.
        if let trouble, trouble.needsReinit { return trouble.text }
        switch facts.cluster.member(name)?.state {
        // PostgreSQL is being stopped, so the last recorded failure belongs to an earlier operation.
        case .stopping: return nil
        // Report only a recent failed start. If PostgreSQL cannot start, the agent retries in every HA cycle.
        case .starting, .startingAfterCustomBootstrap, .restarting:
            guard failure?.kind == .start, isRecent(failure, at: name) else { return nil }
        case .crashed, .stopped:
            // The agent's current problem takes precedence over a job that failed long ago.
            if let trouble { return trouble.text }
            guard isRecent(failure, at: name) else { return nil }
        default: break
        }
        guard let text = failure?.reason, !text.isEmpty else { return nil }
        return text.last == "." ? String(text.dropLast()) : text
    }
}

extension Assessment {
    /// The reasons for recently failed promotions, one per member. A failure is omitted if the timeline history records
    /// a later successful promotion.
    var promotionFailureMessages: [String] {
        let succeeded = facts.cluster.history?.rows.last?.time.flatMap(WallTime.init(text:))
        return members.compactMap { member in
            guard let failure = diagnosis(of: member.name)?.lastFailure, failure.kind == .promote,
                let why = failure.reason, let at = failure.at, succeeded.map({ $0 < at }) ?? true,
                age(of: at, at: member.name) < settings.ttl + settings.ttl
            else { return nil }
            return "\(member.name): \(why)"
        }
    }

    /// Whether the job failed within the last two HA cycles.
    private func isRecent(_ failure: FailedJobReport?, at name: MemberName) -> Bool {
        guard let time = failure?.at else { return false }
        return age(of: time, at: name) < settings.loopWait + settings.loopWait + .seconds(5)
    }

    /// Returns how long ago `time` was. `time` is measured on the member's clock.
    func age(of time: WallTime, at name: MemberName) -> Duration {
        facts.observedAt + (facts.responses[name]?.clockAhead ?? .zero) - time
    }
}

extension Duration {
    package var secondsRoundedUp: Int64 { components.seconds + (components.attoseconds > 0 ? 1 : 0) }
}
