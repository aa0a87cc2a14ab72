// Describes HA cycles, jobs and their results for transition reports.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension FlightEntry {
    /// Returns the report lines for this entry. `previous` is the preceding HA cycle in the report.
    package func reportLines(after previous: CycleRecord?) -> [TransitionReport.Line] {
        func line(_ text: String, took: Duration? = nil) -> [TransitionReport.Line] {
            [TransitionReport.Line(at: at, text: text, took: took)]
        }
        switch event {
        case .agentStarted(let version): return line("agent started (version \(version))")
        case .jobRequested(let job):
            return [
                TransitionReport.Line(
                    at: at, text: "an operator asked for this operation: \(job.name)", kind: .operatorRequest)
            ]
        case .jobEnded(let job, let outcome, took: let took): return line("\(job.name): \(outcome.text)", took: took)
        case .noLeader(let report): return line(report.text)
        case .shutdown(let record): return record.reportLines
        case .promotion(let record): return record.reportLines
        case .fenced(let processes, ago: let ago):
            let text =
                """
                the fencer killed PostgreSQL (\(processes) processes) to prevent split-brain: the agent did not \
                stop it in time
                """
            return [TransitionReport.Line(at: at - ago, text: text)]
        case .primarySuspended:
            return line(
                "suspended PostgreSQL to prevent split-brain: the DCS was unreachable and too few standbys responded")
        case .primaryResumed(after: let span):
            return line("resumed PostgreSQL: the DCS or enough standbys are responding again", took: span)
        case .transactionsLost(let sentence): return line(sentence)
        case .cycle(let cycle): return cycle.reportLines(after: previous)
        }
    }
}

extension CycleRecord {
    /// Returns lines for the changes that the cycle observed, its queries and actions, and its outcome.
    package func reportLines(after previous: CycleRecord?) -> [TransitionReport.Line] {
        observedChangeLines(after: previous) + steps.flatMap(stepLines)
    }

    private func stepLines(_ step: Step) -> [TransitionReport.Line] {
        guard let line = reportLine(for: step) else { return [] }
        switch step.verdict.decision {
        case .act(.takeOverInSealedFailover, let reason):
            return [TransitionReport.Line(at: line.at, text: reason.logLine(for: observation.me)), line]
        case .endCycle(.sealed, _):
            // If this cycle sealed the replica, the line for that action already reports it.
            let hasSealed = actions.contains { if case .sealAgainstLeader = $0 { true } else { false } }
            return hasSealed ? [] : [line]
        default: return [line]
        }
    }

    /// Appends the reason for starting a job to `text`, unless the reason only repeats the job's name.
    static func appendingReason(_ reason: String, to text: String) -> String {
        if text.hasSuffix(": \(reason)") { return text }
        return reason.contains("(") ? "\(text); \(reason)" : "\(text) (\(reason))"
    }

    private func reportLine(for step: Step) -> TransitionReport.Line? {
        let at = wallTime(of: step.began)
        let because = Rules.explanation(of: step.verdict.ruleName)
        switch step.verdict.decision {
        case .fetch:
            guard let learned = step.result, let text = describe(learned) else { return nil }
            var line = TransitionReport.Line(at: at, text: text, took: step.took)
            if case .peerStatuses(let peers) = learned {
                line.unreachableMembers = peers.filter { $0.response == nil }.map(\.name)
            }
            return line
        case .act(let action, let reason):
            guard let learned = step.result else { return nil }
            if case .leaderLockOutcome(.renewLeaderLock, .held, _) = learned { return nil }
            var text = describe(learned) ?? action.text
            if case .startJob = action { text = Self.appendingReason(reason.logLine(for: observation.me), to: text) }
            // Omit the duration of a job that has only just started. A later line reports it when the job ends.
            let took: Duration? = if case .startJob = action { nil } else { step.took }
            return TransitionReport.Line(
                at: at, text: text, took: took, rule: step.verdict.ruleName, ruleExplanation: because)
        case .endCycle(let reason, _), .exitAgent(let reason), .exitLeavingPostgresUntouched(let reason):
            return TransitionReport.Line(
                at: at, text: reason.logLine(for: observation.me), rule: step.verdict.ruleName, ruleExplanation: because
            )
        }
    }

    private func describe(_ learned: CycleStepResult) -> String? {
        switch learned {
        case .peerStatuses(let peers):
            // Older releases search this line for the prefix "asked " and for "NAME: no answer".
            peers.isEmpty
                ? nil : "asked the other members for their status; " + peers.map(describe).joined(separator: "; ")
        case .membersReachingLeader(let names):
            names.isEmpty
                ? "members that can still reach the leader: none"
                : "members that can still reach the leader: \(names.map(\.text).joined(separator: ", "))"
        case .ownPrimaryLiveness(.noSignOfLife): "rechecked PostgreSQL: no activity detected"
        case .ownPrimaryLiveness(.unknown): "rechecked PostgreSQL: the check has not finished"
        case .ownPrimaryLiveness(.seen(let sign, _)): "rechecked PostgreSQL, last activity: \(sign.text)"
        case .ownPrimaryLiveness(.respondedWithoutStorage):
            "rechecked PostgreSQL: it responds, but cannot use its storage"
        case .storageOfPeers(let results):
            "members whose storage completes writes: "
                + (results.values.contains(true)
                    ? results.filter(\.value).keys.sorted().map(\.text).joined(separator: ", ") : "none")
        case .isFormerLeaderServerRunning(let isRunning):
            "PostgreSQL on the former leader is \(isRunning ? "running" : "not responding")"
        case .upstreamSettingsChecked(.upToDate): nil
        case .upstreamSettingsChecked: "the recovery settings need to be updated"
        case .leaderLockOutcome(.acquireLeaderLock, let outcome, _),
            .leaderLockOutcome(.reclaimLockAfterDCSRestore, let outcome, _):
            "acquiring the leader lock: \(outcome.text)"
        case .leaderLockOutcome(.takeOverInSealedFailover, let outcome, _):
            "updating /sync and acquiring the leader lock: \(outcome.text)"
        case .leaderLockOutcome(_, let outcome, _): "renewing the leader lock: \(outcome.text)"
        case .dcsWriteOutcome(let action, .written): action.text
        case .dcsWriteOutcome(let action, .conflict):
            "could not \(action.attemptText): another member changed the key first"
        case .dcsWriteOutcome(let action, .unknown(let failure)):
            "tried to \(action.attemptText), but the DCS did not confirm the write: \(failure)"
        case .cancelledJobEnded(_, .succeeded):
            "tried to cancel the running operation, but it had already completed successfully"
        case .actionPerformed(let action), .cancelledJobEnded(let action, _): action.text
        case .failsafeResponses(let responses, _):
            responses.haveAllAccepted
                ? "failsafe check succeeded: all members accepted this member as the leader"
                : "failsafe check failed: "
                    + responses.objections.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }.joined(
                        separator: "; ")
        }
    }

    private func describe(_ peer: PeerStatus) -> String {
        guard let response = peer.response else { return "\(peer.name): no answer" }
        guard let position = response.position else { return "\(peer.name): PostgreSQL is not running" }
        let timeline = response.timeline.map { " on timeline \($0)" } ?? ""
        let place = "\(peer.name): \(response.isInRecovery ? "" : "primary at ")LSN \(position)\(timeline)"
        guard let own = observation.server.running?.position else { return place }
        let ahead = own.lag(behind: position)
        return place + (ahead > .zero ? ", \(ahead) ahead of this member" : ", not ahead of this member")
    }

    // MARK: Observed changes

    private func observedChangeLines(after previous: CycleRecord?) -> [TransitionReport.Line] {
        let before = previous?.observation
        var news: [TransitionReport.Line] = []
        func add(_ text: String, kind: TransitionReport.Line.Kind = .other) {
            news.append(TransitionReport.Line(at: observation.wallTime, text: text, kind: kind))
        }
        if let text = leaderLockText, text != previous?.leaderLockText { add(text + leaderKeyDetails(previous)) }
        if observation.settings.isPaused != before?.settings.isPaused ?? false {
            add(observation.settings.isPaused ? "maintenance mode is on" : "maintenance mode is off")
        }
        if let request = cluster?.failover, request != previous?.cluster?.failover {
            add(
                "an operator asked for a \(request.operationName)"
                    + (request.leader.map { " from \($0)" } ?? "") + (request.candidate.map { " to \($0)" } ?? ""),
                kind: .operatorRequest)
        }
        if observation.server.category != before?.server.category { add(postgresStatusText) }
        return news
    }

    private var leaderLockText: String? {
        switch observation.dcs {
        case .unreachable: "the DCS is unreachable"
        case .cluster(let cluster) where cluster.isLeaderLockFree: "no member holds the leader lock"
        case .cluster(let cluster):
            cluster.leader.map {
                $0.name == observation.me ? "this member holds the leader lock" : "\($0.name) holds the leader lock"
            }
        }
    }

    private func leaderKeyDetails(_ previous: CycleRecord?) -> String {
        switch observation.dcs {
        case .unreachable(let failure): return ": \(failure)"
        case .cluster(let cluster) where cluster.isLeaderLockFree:
            guard let former = observation.lastClusterWithLeader?.leader?.name else { return "" }
            let seen = leaderLastSeen.map { ", last seen \((observation.now - $0).preciseDescription) ago" } ?? ""
            return " (previous leader: \(former)\(seen), ttl \(observation.settings.ttl.wholeSeconds) s)"
        case .cluster: return ""
        }
    }

    private var postgresStatusText: String {
        switch observation.server {
        case .stopped:
            if case .initialized(let control) = observation.dataDirectory {
                "PostgreSQL is not running (pg_control state: \"\(control.state.rawValue)\")"
            } else {
                "the data directory does not contain a usable database"
            }
        case .starting: "PostgreSQL is starting"
        case .unresponsive(let why): "PostgreSQL is not responding: \(why)"
        case .running(let running):
            "PostgreSQL is running as a \(running.isPrimary ? "primary" : "replica") at LSN \(running.position)"
                + (running.timeline.map { " on timeline \($0)" } ?? "")
        }
    }
}

extension ServerStatus {
    fileprivate var category: String {
        switch self {
        case .stopped: "stopped"
        case .starting: "starting"
        case .unresponsive: "unresponsive"
        case .running(let running): running.isPrimary ? "primary" : "standby"
        }
    }
}

extension ShutdownRecord {
    /// The steps that led to the release of the leader lock, excluding waits.
    package var reportLines: [TransitionReport.Line] {
        steps.compactMap { step in
            func line(_ text: String, took: Duration? = nil) -> TransitionReport.Line {
                TransitionReport.Line(at: wallTime(of: step.began + step.took), text: text, took: took)
            }
            switch (step.step, step.event) {
            case (.requestStop(let mode), _): return line("requested PostgreSQL shutdown (\(mode.rawValue) mode)")
            case (_, .checkpointWritten(let checkpoint, _)):
                return line("PostgreSQL wrote its last WAL record at LSN \(checkpoint.lastLeaderLSN)", took: step.took)
            case (_, .successorHasAllWAL(let end)):
                return line(
                    "the shutdown checkpoint was slow, and a replica had all WAL up to LSN \(end)", took: step.took)
            case (_, .serverStopped): return line("PostgreSQL stopped", took: step.took)
            case (_, .stopFailed(let why)): return line("could not stop PostgreSQL: \(why)")
            case (.releaseLock, .lockReleased(.written)): return line("released the leader lock", took: step.took)
            case (.releaseLock, .lockReleased): return line("could not release the leader lock", took: step.took)
            case (.finished(.stoppedWithoutHandover(let why)), _): return line("kept the leader lock: \(why)")
            case (.finished(.leftRunning), _): return line("left PostgreSQL running")
            default: return nil
            }
        }
    }
}

extension JobOutcome {
    package var text: String {
        switch self {
        case .succeeded: "done"
        case .failed(let why): "failed: \(why)"
        case .cancelled: "cancelled"
        case .switchoverCancelled(let why): "cancelled: \(why)"
        case .divergenceChecked(.none): "not diverged from the leader"
        case .divergenceChecked(.diverged): "diverged: this member has WAL that the leader never received"
        case .divergenceChecked(.comparisonFailed(let why)): "no result yet: \(why)"
        case .divergenceChecked(.needsReinit(let why)): "this member must be reinitialized: \(why)"
        case .divergenceChecked: "no result yet"
        }
    }
}

extension RewindOutcome {
    package var text: String {
        switch self {
        case .rewound: "done"
        case .postponed(let why): "postponed: \(why)"
        case .refused(let why): "refused: \(why)"
        case .failed(let why, isFinal: _): "failed: \(why)"
        case .cancelled: "cancelled"
        }
    }
}

extension LeaderLockOutcome {
    fileprivate var text: String {
        switch self {
        case .held: "succeeded"
        case .lostTo(let other): other.map { "failed, \($0) holds the lock" } ?? "failed, another member holds the lock"
        case .unknown(let failure): "not confirmed by the DCS: \(failure)"
        }
    }
}

extension Action {
    /// A DCS write as an infinitive, for reporting that it failed.
    fileprivate var attemptText: String {
        switch self {
        case .releaseLeaderLock: "release the leader lock"
        case .clearFailoverRequest: "remove the failover or switchover request"
        case .requestSwitchover(let candidate): "request a switchover to \(candidate)"
        case .createInitializeKey: "acquire the initialize key"
        case .writeInitializeKey: "write the system identifier to the initialize key"
        case .resetKeysOfFormerRole(let keys): "reset \(keys)"
        case .registerNewDatabase: "reset the timeline history and write the initialize key"
        case .removeInitializeKey: "release the initialize key"
        case .writeMissingDynamicConfiguration: "write the dynamic configuration"
        case .recordTimelineHistory: "record the timeline history"
        case .rewriteKeysAfterDCSRestore: "rewrite /sync and the reserved timeline ID in the restored DCS"
        default: "write to the DCS"
        }
    }

    /// A description of the action in the past tense.
    package var text: String {
        switch self {
        case .renewLeaderLock: "renewed the leader lock"
        case .acquireLeaderLock: "acquired the leader lock"
        case .releaseLeaderLock: "released the leader lock"
        case .clearFailoverRequest: "removed the failover or switchover request"
        case .requestSwitchover(let candidate): "requested a switchover to \(candidate)"
        case .createInitializeKey: "acquired the initialize key to bootstrap the cluster"
        case .writeInitializeKey: "wrote the system identifier to the initialize key"
        case .resetKeysOfFormerRole(let keys): "reset \(keys)"
        case .registerNewDatabase: "reset the timeline history and wrote the initialize key"
        case .removeInitializeKey: "released the initialize key"
        case .writeMissingDynamicConfiguration: "wrote the dynamic configuration"
        case .recordTimelineHistory: "recorded the timeline history"
        case .announceRole(let role), .setRoleAfterBootstrap(let role):
            "set the role of this member to \"\(role.rawValue)\""
        case .startJob(let job): "started operation: \(job.name)"
        case .cancelJob: "cancelled the running operation"
        case .resumeReplay:
            "checked for settings that are lower than on the primary, and resumed WAL replay if any were found"
        case .disconnectUpstream: "terminated the WAL receiver"
        case .sealAgainstLeader(let seal): "stopped receiving WAL from \(seal.leader) (sealed failover)"
        case .reclaimLockAfterDCSRestore: "reclaimed the leader lock"
        case .rewriteKeysAfterDCSRestore: "rewrote /sync and the reserved timeline ID in the restored DCS"
        case .takeOverInSealedFailover: "tried to take over the leader lock from the unreachable leader"
        }
    }
}

extension Duration {
    /// The duration with two or three significant digits, such as `3.2 ms`, `110 ms`, `1.25 s` or `42 s`.
    package var preciseDescription: String {
        let tenths = (inNanoseconds + 50_000) / 100_000
        if tenths < 100 { return "\(tenths / 10).\(tenths % 10) ms" }
        if tenths < 10_000 { return "\((tenths + 5) / 10) ms" }
        let hundredths = (inNanoseconds + 5_000_000) / 10_000_000
        if hundredths < 1000 { return "\(hundredths / 100).\(Int(hundredths % 100).zeroPadded(2)) s" }
        return "\((hundredths + 50) / 100) s"
    }
}

extension Rules {
    /// Returns the explanation of the rule with this full name, without specification IDs. Returns nil if the rule no
    /// longer exists.
    package static func explanation(of name: String) -> String? { explanations[name] }

    private static let explanations: [String: String] = Dictionary(
        tables.flatMap { table in table.rules.map { ("\(table.name)/\($0.name)", removingSpecIDs($0.explanation)) } },
        uniquingKeysWith: { first, _ in first })

    private static func removingSpecIDs(_ sentence: String) -> String {
        guard let begin = sentence.firstRange(of: " (HA-"), let end = sentence[begin.upperBound...].firstIndex(of: ")")
        else { return sentence }
        return removingSpecIDs(String(sentence[..<begin.lowerBound] + sentence[sentence.index(after: end)...]))
    }
}
