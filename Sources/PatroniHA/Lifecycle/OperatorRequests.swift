// An operator asks this member for something: accept it, or say why not, in Patroni's words.

import PatroniClusterModel
import PatroniSupport

/// What `POST /restart` asks for (API-162). Parsing and its errors belong to the REST module.
package struct RestartRequest: Sendable, Hashable {
    /// Only if this member has this role.
    package var role: MemberRole?
    /// Only if the server is older than this, as in `server_version_num` (HA-411).
    package var olderThan: Int?
    /// Only if a changed setting waits for a restart. `false` means the same as nil; the schedule repeats it, as Patroni does.
    package var onlyIfPending: Bool?
    /// A start that takes longer counts as failed; nil: `primary_start_timeout`.
    package var timeout: Duration?

    package init(
        role: MemberRole? = nil, olderThan: Int? = nil, onlyIfPending: Bool? = nil, timeout: Duration? = nil
    ) {
        self.role = role
        self.olderThan = olderThan
        self.onlyIfPending = onlyIfPending
        self.timeout = timeout
    }
}

package enum OperatorRequest: Sendable, Hashable {
    case restart(RestartRequest)
    /// `force` ends a job that is under way; `fromLeader` copies from the leader, even if a replica could serve (HA-159).
    case reinitialize(force: Bool, fromLeader: Bool)
}

/// What becomes of an operator's request.
package enum OperatorAnswer: Sendable, Hashable {
    /// Begin this job; end the other one first, if one is named.
    case begin(Job, cancelling: Job?)
    case refused(Refusal)
}

/// Why a request is refused. `text` is what the operator reads (API-168, API-176).
package enum Refusal: Sendable, Hashable {
    case restartConditions(RestartCondition)
    case alreadyInProgress(Job)
    case noLeader
    case isLeader
    /// There is a leader, but nothing is known to copy from; the data directory stays.
    case noSource(MemberName)
    case storeSilent(StoreFailure)
    /// A member that waits for its first copy. Patroni calls that a server that starts.
    case noDatabase

    package var text: String {
        switch self {
        case .restartConditions: "restart conditions are not satisfied"
        case .alreadyInProgress(let job): "\(job.name) already in progress"
        case .noLeader: "Cluster has no leader, can not reinitialize"
        case .isLeader: "I am the leader, can not reinitialize"
        case .noSource(let leader): "Address of the leader (\(leader)) is not known, can not reinitialize"
        case .storeSilent(let failure): "DCS is not accessible: \(failure)"
        case .noDatabase: "postgres is still starting"
        }
    }
}

/// The filter of a restart request that did not match; `text` is the line for the agent's log (HA-154).
package enum RestartCondition: String, Sendable, Hashable {
    case role = "host role mismatch"
    case version = "postgres version mismatch"
    case pending = "pending restart flag is not set"

    package var text: String { "not proceeding with the restart: \(rawValue)" }
}

extension OperatorRequest {
    /// Answers from what is known now. `observation` should be fresh: a reinitialize on an old view could hit a leader.
    package func answer(_ now: Observation, _ memory: Memory, isRestartPending: Bool) -> OperatorAnswer {
        switch self {
        case .restart(let request):
            if let condition = request.unmet(by: now, memory, isRestartPending: isRestartPending) {
                return .refused(.restartConditions(condition))
            }
            if let job = now.job?.job { return .refused(.alreadyInProgress(job)) }
            guard case .holds = now.directory else { return .refused(.noDatabase) }
            return .begin(.restart(startTimeout: request.timeout), cancelling: nil)
        case .reinitialize(let force, let fromLeader):
            return Self.reinitialize(Situation(now, memory), force: force, fromLeader: fromLeader)
        }
    }

    private static func reinitialize(_ now: Situation, force: Bool, fromLeader: Bool) -> OperatorAnswer {
        if case .silent(let failure) = now.observation.store { return .refused(.storeSilent(failure)) }
        guard let leader = now.leader else { return .refused(.noLeader) }
        if leader == now.me { return .refused(.isLeader) }
        if let job = now.job, !force { return .refused(.alreadyInProgress(job)) }
        guard now.cluster?.leaderMember?.connectionURL != nil else { return .refused(.noSource(leader)) }
        if fromLeader { return .begin(.reinitializeFromLeader(leader), cancelling: now.job) }
        let source = EmptyDataDirectory.cloneSource(now, leader: leader)
        return .begin(.reinitialize(from: source), cancelling: now.job)
    }
}

extension RestartRequest {
    /// The first filter that does not match; nil when all do. Patroni logs the last one instead.
    fileprivate func unmet(by now: Observation, _ memory: Memory, isRestartPending: Bool) -> RestartCondition? {
        if onlyIfPending == true, !isRestartPending { return .pending }
        if let olderThan, let version = now.server.running?.version, version >= olderThan { return .version }
        if let role, role != memory.role { return .role }
        return nil
    }
}

/// A restart that waits for its time: one a member, in memory only (HA-158).
package struct ScheduledRestart: Sendable, Hashable {
    package var at: ScheduledTime
    package var request: RestartRequest
    /// When the postmaster was started that the operator wants restarted.
    package var postmasterStart: WallTime?

    package init(at: ScheduledTime, request: RestartRequest, postmasterStart: WallTime?) {
        self.at = at
        self.request = request
        self.postmasterStart = postmasterStart
    }

    package enum Due: Sendable, Hashable {
        /// Not yet, or the cluster is paused.
        case later
        /// Drop the request: PostgreSQL has been restarted since.
        case alreadyRestarted
        /// Drop the request: its time passed while no restart was possible.
        case stale
        /// Restart now, and drop the request whatever the result.
        case now
    }

    package func due(_ now: Observation) -> Due {
        if now.job != nil { return .later }
        if let seen = now.server.running?.postmasterStart, let postmasterStart, seen != postmasterStart {
            return .alreadyRestarted
        }
        if now.settings.isPaused || at.time > now.wallTime { return .later }
        return now.wallTime - at.time > now.settings.loopWait * 3 / 2 ? .stale : .now
    }
}
