// The steps by which the leader replaces the cluster's data in a restore or a major upgrade.

import PatroniClusterModel

/// A state machine for a replacement. Perform ``step`` and record the resulting event, until the step is
/// ``Step/finished(failure:)``.
///
/// | Interruption            | Outcome                                                                        |
/// |-------------------------|--------------------------------------------------------------------------------|
/// | Before the commit point | The previous data runs again. The same or the next leader begins a new attempt. |
/// | After the commit point  | This member completes the switch when it returns. No other member is promoted.  |
///
/// Only the steps that stop the primary run in a job. The others can take hours, and a job would keep the agent from
/// replacing a failed synchronous standby or restarting PostgreSQL.
package struct DataReplacement: Sendable, Hashable {
    package enum Step: Sendable, Hashable {
        case claimOperation, beginAttempt, stage, checkpoint
        /// Write this step to the plan. The write fails if the plan was cancelled or reset in the meantime.
        case announce(ReplacementStep)
        case verifyStagedData, prepareStop, stopPrimary, convert
        /// After this DCS write, the previous data must never start.
        case commit
        case activate, startPrimary, complete
        /// Reset the plan, because its staged data is gone.
        case reset
        case recordFailure(String)
        /// Publish an error after the commit point, where the plan can no longer fail.
        case recordProblem(String)
        case finished(failure: String?)
    }

    package enum Event: Sendable, Hashable {
        case succeeded
        case failed(String)
        /// The step has failed because the agent or the primary is stopping, so a later attempt can succeed.
        case interrupted(String)
    }

    /// A plan fails after this many interruptions, because another attempt is unlikely to succeed.
    package static let maximumAttempts = 5

    /// The job that stops the primary, commits the plan and starts the new data.
    package static let switching = DataReplacement([
        .verifyStagedData, .prepareStop, .announce(.stop), .stopPrimary, .announce(.convert), .convert, .commit,
        .activate, .startPrimary,
    ])
    /// Completes a switch that was interrupted after the commit point. The rules then start PostgreSQL.
    package static let activating = DataReplacement([.activate])

    private var remainingSteps: [Step]
    private var failure: String?

    private init(_ steps: [Step]) { remainingSteps = steps }

    /// Returns the work that the leader of `cluster` has to do next to its primary, or nil if there is none.
    package init?(
        continuing plan: some ReplacementPlan, in cluster: Cluster, as me: MemberName, onTimeline timeline: Timeline,
        at position: LSN, isPaused: Bool
    ) {
        let isPublished = cluster.timeline == timeline && cluster.status.leaderLSN ?? .zero <= position
        let needsAttempt = plan.isUncommitted && (plan.commonStep == .prepare || plan.leader != me)
        // A suspended plan would stop the primary at some unexpected later time.
        if plan.isUncommitted, isPaused {
            self.init([.recordFailure("maintenance mode was enabled before the switch")])
        } else if needsAttempt, plan.attempts >= Self.maximumAttempts {
            self.init([.recordFailure("the \(type(of: plan).kind.name) was interrupted \(plan.attempts) times")])
        } else if needsAttempt {
            self.init([.claimOperation, .beginAttempt, .stage, .checkpoint, .announce(.stop)])
        } else if plan.commonStep == .activate, plan.allowsCloning || isPublished {
            self.init([.announce(.rebuild)])
        } else if plan.commonStep == .rebuild, !plan.awaitsReplicas(in: cluster) {
            self.init([.complete])
        } else {
            return nil
        }
    }

    package var step: Step { remainingSteps.first ?? .finished(failure: failure) }

    package mutating func record(_ event: Event) {
        switch (step, event) {
        case (.finished, _): break
        case (.recordFailure(let reason), _), (.recordProblem(let reason), _): (remainingSteps, failure) = ([], reason)
        case (_, .succeeded): remainingSteps.removeFirst()
        case (.verifyStagedData, _): remainingSteps = [.reset]
        case (.activate, .failed(let reason)), (.activate, .interrupted(let reason)),
            (.startPrimary, .failed(let reason)):
            remainingSteps = [.recordProblem(reason)]
        case (_, .interrupted(let reason)), (.reset, .failed(let reason)), (.announce(.rebuild), .failed(let reason)),
            (.complete, .failed(let reason)):
            (remainingSteps, failure) = ([], reason)
        // If the outcome of the commit is unknown, this conditional write either conflicts with it or prevents it.
        case (_, .failed(let reason)): remainingSteps = [.recordFailure(reason)]
        }
    }
}

/// What a member does with staged data that no step is working on.
package enum StagedDataDisposition: Sendable, Hashable {
    case keep, activate, discard
    /// Reset the plan before the data is discarded, because the commit of a previous agent process might still arrive.
    case resetPlan

    /// `directory` is the state of the member's data directory.
    package init<Plan: ReplacementPlan>(
        of staged: StagingState, _: Plan.Type, in cluster: Cluster, me: MemberName, directory: DataDirectoryState
    ) {
        let plan = Plan.stored(in: cluster)
        let isSwitching = plan.map { $0.isUncommitted && $0.blocksWrites && $0.leader == me } ?? false
        switch staged {
        case .empty, .activating: self = .keep
        case .incomplete: self = .discard
        case _ where cluster.unreadablePlanKey != nil: self = .keep
        case .converted where plan?.hasCommitted(staged) == true: self = .activate
        case _ where plan?.hasCommitted(staged) == true:
            // The rules activate restored data, because PostgreSQL has to be stopped first.
            if case .initialized(let control) = directory, plan?.hasReplaced(control) == false {
                self = .discard
            } else {
                self = .keep
            }
        case _ where isSwitching: self = plan?.canSwitch(to: staged) == true ? .keep : .resetPlan
        default: self = .discard
        }
    }
}
