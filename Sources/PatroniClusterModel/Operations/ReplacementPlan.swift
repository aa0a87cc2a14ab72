// What the plans of a restore and of a major upgrade have in common. Both replace the data of the whole cluster.

/// The steps of a replacement. Each plan stores them under its own names.
package enum ReplacementStep: Sendable, Hashable, CaseIterable {
    /// The leader stages the new data next to its running primary. Clients are not affected.
    case prepare
    case stop
    /// The leader completes the staged data from the stopped primary.
    case convert
    /// The plan is committed, and only its leader has the new data. The previous data must never start again.
    case activate
    /// Clients can write again, and the replicas clone the primary.
    case rebuild
    case done, failed, cancelled
}

/// What a member has staged next to its data directory.
package enum StagingState: Sendable, Hashable {
    case empty
    case incomplete
    /// An empty cluster of the new major version is ready for pg_upgrade.
    case prepared
    /// An upgraded cluster is complete. The data directory is inaccessible until that cluster is activated or discarded.
    case converted(SystemIdentifier)
    /// The data for the restore that starts this timeline is complete.
    case restored(Timeline)
    /// The directories are being swapped, which can only be completed.
    case activating
}

/// The plan and progress of a replacement.
///
/// Every write of the key is conditional on its previous value, and every promotion resets an uncommitted plan. A former
/// leader therefore cannot commit. The key remains afterwards, so that a member that returns later still detects that
/// its data was replaced.
package protocol ReplacementPlan: OperationKeyValue {
    associatedtype Step: Equatable

    static var kind: ClusterOperation.Kind { get }
    static func storedStep(for step: ReplacementStep) -> Step
    static func stored(in cluster: Cluster) -> Self?

    var step: Step { get set }
    /// The member that performs the current attempt.
    var leader: MemberName? { get set }
    var attempts: Int { get set }
    /// Why the plan has failed, or why the new data does not start after the commit point.
    var problem: String? { get set }

    /// What the data is replaced with, such as "PostgreSQL 17".
    var target: String { get }
    /// The current step for operators, shown after ``title``.
    var statusMessage: String { get }
    /// The status if the only member with the new data is not the leader.
    var missingLeaderMessage: String { get }
    /// Whether a replica is allowed to clone the leader of a committed plan.
    var allowsCloning: Bool { get }

    /// Whether the plan belongs to this cluster, and not to one that has since been re-created.
    func applies(to cluster: Cluster) -> Bool
    func isSameRequest(as other: Self) -> Bool
    /// Whether a commit has replaced the data directory that has this control file.
    func hasReplaced(_ control: ControlData) -> Bool
    /// Whether `staged` is the data that the step ``ReplacementStep/stop`` continues with.
    func canSwitch(to staged: StagingState) -> Bool
    /// Whether `staged` is the data of the last commit.
    func hasCommitted(_ staged: StagingState) -> Bool
    /// Whether the step ``ReplacementStep/rebuild`` has to wait for a member of `cluster`.
    func awaitsReplicas(in cluster: Cluster) -> Bool
    /// Records the timeline of the staged data and the progress of staging it, if the format has these fields.
    mutating func recordStaging(on timeline: Timeline?, progress: String?)
}

extension ReplacementPlan {
    package static var key: String { kind.rawValue }

    /// The latest plan, unless the cluster has been re-created since.
    package static func current(in cluster: Cluster) -> Self? {
        stored(in: cluster).flatMap { $0.applies(to: cluster) ? $0 : nil }
    }

    package var commonStep: ReplacementStep {
        get { ReplacementStep.allCases.first { Self.storedStep(for: $0) == step } ?? .failed }
        set { step = Self.storedStep(for: newValue) }
    }

    /// Whether the plan is in progress and has not reached its commit point.
    package var isUncommitted: Bool { [.prepare, .stop, .convert].contains(commonStep) }
    package var isCommitted: Bool { [.activate, .rebuild, .done].contains(commonStep) }
    package var isInProgress: Bool { ![.done, .failed, .cancelled].contains(commonStep) }
    package var blocksWrites: Bool { [.stop, .convert, .activate].contains(commonStep) }

    /// For example, "upgrade to PostgreSQL 17".
    package var title: String { "\(Self.kind.rawValue) to \(target)" }

    /// The status for operators, which also accounts for the absence of a leader.
    package func statusMessage(in cluster: Cluster) -> String {
        [.activate, .rebuild].contains(commonStep) && problem == nil && cluster.isLeaderLockFree
            ? missingLeaderMessage : statusMessage
    }

    package func isSameAttempt(as other: Self) -> Bool {
        isSameRequest(as: other) && attempts == other.attempts && leader == other.leader
    }

    package func advanced(to step: ReplacementStep, problem: String? = nil) -> Self {
        var next = self
        (next.commonStep, next.problem) = (step, problem)
        return next
    }

    /// Returns the plan without its current attempt, whose staged data can then never be committed.
    package func reset() -> Self {
        var next = advanced(to: .prepare)
        next.leader = nil
        next.recordStaging(on: nil, progress: nil)
        return next
    }

    package func startingAttempt(by member: MemberName) -> Self {
        var next = reset()
        (next.leader, next.attempts) = (member, attempts + 1)
        return next
    }
}
