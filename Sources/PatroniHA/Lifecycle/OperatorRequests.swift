// Accepts or rejects an operator's restart and reinitialize requests, using Patroni's messages.

import PatroniClusterModel
import PatroniSupport

/// The parameters of `POST /restart` (API-162). The REST module parses and validates them.
package struct RestartRequest: Sendable, Hashable {
    /// Restart only if the member has this role.
    package var role: MemberRole?
    /// Restart only if `server_version_num` is lower than this (HA-411).
    package var onlyIfVersionBelow: Int?
    /// If true, restart only if a setting change is pending a restart. `false` and nil have the same effect. They are
    /// stored separately because the JSON of a scheduled restart shows the value, as in Patroni.
    package var onlyIfRestartPending: Bool?
    /// The timeout for starting PostgreSQL again. If nil, `primary_start_timeout` applies.
    package var startTimeout: Duration?

    package init(
        role: MemberRole? = nil, onlyIfVersionBelow: Int? = nil, onlyIfRestartPending: Bool? = nil,
        startTimeout: Duration? = nil
    ) {
        self.role = role
        self.onlyIfVersionBelow = onlyIfVersionBelow
        self.onlyIfRestartPending = onlyIfRestartPending
        self.startTimeout = startTimeout
    }
}

package enum OperatorRequest: Sendable, Hashable {
    case restart(RestartRequest)
    /// `force` cancels a running job. `fromLeader` clones from the leader even if a replica is available as a source
    /// (HA-159).
    case reinitialize(force: Bool, fromLeader: Bool)
}

/// The decision on an operator's request.
package enum OperatorRequestOutcome: Sendable, Hashable {
    /// Start the job, after cancelling the running job if one is given.
    case startJob(Job, cancelling: Job?)
    case refused(OperatorRequestRefusal)
}

/// The reason for rejecting an operator's request. `text` is the message for the operator (API-168, API-176).
package enum OperatorRequestRefusal: Sendable, Hashable {
    case restartConditionNotMet(UnmetRestartCondition)
    case alreadyInProgress(Job)
    case noLeader
    case isLeader
    /// The leader's address is unknown, so there is no clone source and the data directory is kept.
    case leaderAddressUnknown(MemberName)
    case dcsUnreachable(DCSError)
    /// The member is waiting for its first clone. Patroni reports this as a server that is still starting.
    case noDatabase

    package var text: String {
        switch self {
        case .restartConditionNotMet: "restart conditions are not satisfied"
        case .alreadyInProgress(let job): "\(job.name) already in progress"
        case .noLeader: "Cluster has no leader, can not reinitialize"
        case .isLeader: "I am the leader, can not reinitialize"
        case .leaderAddressUnknown(let leader):
            "could not reinitialize: leader \"\(leader)\" has not published its address in the DCS"
        case .dcsUnreachable(let failure): "DCS is not accessible: \(failure)"
        case .noDatabase: "postgres is still starting"
        }
    }
}

/// The condition of a restart request that was not met. `text` is the line for the agent's log (HA-154).
package enum UnmetRestartCondition: String, Sendable, Hashable {
    case roleMismatch = "host role mismatch"
    case versionMismatch = "postgres version mismatch"
    case noRestartPending = "pending restart flag is not set"

    package var text: String { "not proceeding with the restart: \(rawValue)" }
}

extension OperatorRequest {
    /// Accepts or rejects the operator's request. The observation must be current, because a stale observation could
    /// cause a leader to be reinitialized.
    package func evaluate(_ observation: Observation, _ memory: RuleState, isRestartPending: Bool)
        -> OperatorRequestOutcome
    {
        switch self {
        case .restart(let request):
            if let condition = request.unmetCondition(by: observation, memory, isRestartPending: isRestartPending) {
                return .refused(.restartConditionNotMet(condition))
            }
            if let job = observation.job?.job { return .refused(.alreadyInProgress(job)) }
            guard case .initialized = observation.dataDirectory else { return .refused(.noDatabase) }
            return .startJob(.restart(startTimeout: request.startTimeout), cancelling: nil)
        case .reinitialize(let force, let fromLeader):
            return Self.evaluateReinitialize(Situation(observation, memory), force: force, fromLeader: fromLeader)
        }
    }

    private static func evaluateReinitialize(_ situation: Situation, force: Bool, fromLeader: Bool)
        -> OperatorRequestOutcome
    {
        if case .unreachable(let failure) = situation.observation.dcs { return .refused(.dcsUnreachable(failure)) }
        // A leader that is still being demoted has WAL that the other site needs.
        let canCopySource = situation.isStandbyCluster && !situation.mayBeWritable && situation.job?.isDemotion != true
        if situation.leader == nil, !canCopySource || situation.settings.standbyCluster?.hasRemoteServer != true {
            return .refused(.noLeader)
        }
        if situation.leader == situation.me, !canCopySource { return .refused(.isLeader) }
        if let job = situation.job, !force || job == .promote { return .refused(.alreadyInProgress(job)) }
        guard let leader = situation.leader, leader != situation.me else {
            return .startJob(.reinitialize(from: .remote), cancelling: situation.job)
        }
        guard situation.cluster?.leaderMember?.connectionURL != nil else {
            return .refused(.leaderAddressUnknown(leader))
        }
        if fromLeader { return .startJob(.reinitializeFromLeader(leader), cancelling: situation.job) }
        let source = EmptyDataDirectoryRules.cloneSource(situation, leader: leader)
        return .startJob(.reinitialize(from: source), cancelling: situation.job)
    }
}

extension RestartRequest {
    /// Returns the first restart condition that is not met, or nil if all are met. Patroni logs the last unmet
    /// condition instead.
    fileprivate func unmetCondition(by observation: Observation, _ memory: RuleState, isRestartPending: Bool)
        -> UnmetRestartCondition?
    {
        if onlyIfRestartPending == true, !isRestartPending { return .noRestartPending }
        if let onlyIfVersionBelow, let version = observation.server.running?.version, version >= onlyIfVersionBelow {
            return .versionMismatch
        }
        if let role, role != memory.role { return .roleMismatch }
        return nil
    }
}

/// A restart scheduled for a later time. Each member has at most one, and keeps it only in memory (HA-158).
package struct ScheduledRestart: Sendable, Hashable {
    package var at: ScheduledTime
    package var request: RestartRequest
    /// The start time of the postmaster that the operator intends to restart.
    package var postmasterStartTime: WallTime?

    package init(at: ScheduledTime, request: RestartRequest, postmasterStartTime: WallTime?) {
        self.at = at
        self.request = request
        self.postmasterStartTime = postmasterStartTime
    }

    package enum DueState: Sendable, Hashable {
        /// The restart is not due yet, or the cluster is in maintenance mode.
        case notYetDue
        /// Drop the request, because PostgreSQL has been restarted in the meantime.
        case alreadyRestarted
        /// Drop the request, because its time passed while a restart was not possible.
        case missed
        /// Restart now, and drop the request whatever the result.
        case dueNow
    }

    package func dueState(_ observation: Observation) -> DueState {
        if observation.job != nil { return .notYetDue }
        if let seen = observation.server.running?.postmasterStartTime, let postmasterStartTime,
            seen != postmasterStartTime
        {
            return .alreadyRestarted
        }
        if observation.settings.isPaused || at.time > observation.wallTime { return .notYetDue }
        return observation.wallTime - at.time > observation.settings.loopWait * 3 / 2 ? .missed : .dueNow
    }
}
