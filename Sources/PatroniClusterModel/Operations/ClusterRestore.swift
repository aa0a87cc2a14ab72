// The `restore` key: the plan and progress of a point-in-time recovery of the whole cluster, and the earlier restores.

import PatroniSupport

/// The state to which an operator wants to return the cluster.
package struct RestoreRequest: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The recovery target, or nil to undo the restore that ended ``timeline``.
    package var target: RestoreTarget?
    /// The timeline that contains the target, or nil to derive it from the target.
    package var timeline: Timeline?
    /// The label of the only backup to use, or nil to choose one.
    package var backup: String?

    private enum CodingKeys: String, CodingKey { case target, timeline, backup }

    package init(to target: RestoreTarget, on timeline: Timeline? = nil, from backup: String? = nil) {
        (self.target, self.timeline, self.backup) = (target, timeline, backup)
    }

    package init(undoing last: ClusterRestore.Switch) { timeline = last.previousTimeline }

    package var description: String {
        target?.description ?? "the end of timeline \(timeline?.description ?? "unknown") (undo)"
    }
}

/// The plan and progress of a restore.
///
/// The restored and the previous data have the same system identifier, and the previous data has the higher LSN. Only
/// the timeline distinguishes them. The restored data starts on a reserved timeline ID, and every promotion takes over
/// an uncommitted plan and cancels that reservation. All data on a lower timeline therefore predates the restore.
package struct ClusterRestore: ReplacementPlan, Codable {
    package enum Step: String, Sendable, Hashable, Codable, CaseIterable {
        case prepare, stop, activate, replicas, done, failed, cancelled
    }

    /// A committed restore.
    package struct Switch: Sendable, Hashable, Codable {
        package var request: RestoreRequest
        /// When the previous primary had stopped.
        package var time: WallTime
        /// The first timeline of the restored data.
        package var timeline: Timeline
        package var previousTimeline: Timeline
        /// The start of a WAL record on ``previousTimeline`` that follows the last commit.
        package var previousEnd: LSN

        private enum CodingKeys: String, CodingKey {
            case request, time, timeline, previousTimeline = "previous_timeline", previousEnd = "previous_end"
        }

        package init(
            _ request: RestoreRequest, at time: WallTime, timeline: Timeline, previousTimeline: Timeline,
            previousEnd: LSN
        ) {
            (self.request, self.time, self.timeline) = (request, time, timeline)
            (self.previousTimeline, self.previousEnd) = (previousTimeline, previousEnd)
        }

        /// Whether the restored data branched off at this row of the `history` key. The key can have a row for skipped
        /// timeline IDs at the same LSN.
        package func branches(at row: TimelineHistory.Row, in history: [TimelineHistory.Row]) -> Bool {
            TimelineHistory(rows: history).promotions.contains {
                $0.timeline == timeline && $0.row.switchpoint == row.switchpoint
            }
        }
    }

    package var request: RestoreRequest
    package var requestedAt: WallTime
    package var systemIdentifier: SystemIdentifier
    package var step = Step.prepare
    package var leader: MemberName?
    package var attempts = 0
    /// The timeline of the recovered data. It is set from the step ``Step/stop`` on.
    package var timeline: Timeline?
    /// The progress of the recovery, or its result once it has finished.
    package var progress: String?
    package var problem: String?
    /// The size of the restored data. It is an estimate until the restore has committed.
    package var restoredBytes: Int64?
    /// The largest size of the restored data for which a replica had room when the restore was requested.
    package var maximumBytes: Int64?
    /// The committed restores, oldest first. Each new plan inherits them.
    package private(set) var switches: [Switch]

    private enum CodingKeys: String, CodingKey {
        case request, requestedAt = "requested_at", systemIdentifier = "system_identifier", step, leader, attempts
        case timeline, progress, problem, switches, restoredBytes = "restored_bytes", maximumBytes = "maximum_bytes"
    }

    package static let kind = ClusterOperation.Kind.restore
    private static let maximumSwitches = 20

    package init(_ request: RestoreRequest, of identifier: SystemIdentifier, at now: WallTime, after last: Self?) {
        (self.request, requestedAt, systemIdentifier) = (request, now, identifier)
        switches = last.flatMap { $0.systemIdentifier == identifier ? $0.switches : nil } ?? []
    }

    package init?(stored text: String) {
        guard let plan = try? JSON.parse(text).decoded(Self.self) else { return nil }
        self = plan
    }

    package var storedText: String { ((try? JSON(encoding: self)) ?? .null).text() }

    package static func stored(in cluster: Cluster) -> Self? { cluster.restore }

    package static func storedStep(for step: ReplacementStep) -> Step {
        switch step {
        case .prepare: .prepare
        case .stop, .convert: .stop
        case .activate: .activate
        case .rebuild: .replicas
        case .done: .done
        case .failed: .failed
        case .cancelled: .cancelled
        }
    }

    // MARK: Progress

    package var target: String { request.description }

    package var statusMessage: String {
        let who = leader?.text ?? "the primary"
        return switch step {
        case .prepare:
            progress.map { "\(who) is recovering the data: \($0)" }
                ?? "\(who) is recovering the data; clients are not affected"
        case .stop: "\(who) is stopping and archiving its last WAL; writes are unavailable"
        case .activate:
            problem.map { "\(who) could not start the restored data and is retrying: \($0)" }
                ?? "\(who) is starting the restored data"
        case .replicas: "the primary is running the restored data; replicas are being reinitialized"
        case .done: "done"
        case .failed: "failed, and the cluster keeps its data: \(problem ?? "unknown error")"
        case .cancelled: "cancelled, and the cluster keeps its data"
        }
    }

    package var missingLeaderMessage: String {
        """
        only \(leader?.text ?? "the former leader") has the restored data, and it is not running as the leader. HINT: \
        Bring that member back online, or see "Failures" in restore.md.
        """
    }

    // MARK: Earlier restores

    /// Whether data on `timeline` was replaced by a committed restore.
    package func hasReplaced(_ timeline: Timeline?) -> Bool {
        guard let timeline, let last = switches.last else { return false }
        return timeline < last.timeline
    }

    package func hasReplaced(_ control: ControlData) -> Bool {
        control.systemIdentifier == systemIdentifier && hasReplaced(control.newestTimeline)
    }

    /// The timelines that the cluster can have been on at the target time.
    ///
    /// The switches do not determine the timeline. They omit failovers, and some are missing if there were more than
    /// `maximumSwitches`, or if the DCS was re-created or restored.
    package var timelinesAtTarget: TimelineBounds {
        guard case .time(let time)? = request.target else { return TimelineBounds() }
        let earlier = switches.prefix { $0.time <= time.time }
        return TimelineBounds(
            oldest: earlier.last?.timeline, newest: switches.dropFirst(earlier.count).first?.previousTimeline)
    }

    // MARK: Transitions

    /// In the step ``Step/activate``, the DCS still has the LSN of the previous data, which would keep a replica with
    /// the restored data from being promoted.
    package var allowsCloning: Bool { step != .activate }

    package func applies(to cluster: Cluster) -> Bool {
        cluster.systemIdentifier ?? systemIdentifier == systemIdentifier
    }
    package func isSameRequest(as other: Self) -> Bool { requestedAt == other.requestedAt }
    package func canSwitch(to staged: StagingState) -> Bool { staged == timeline.map(StagingState.restored) }
    package func hasCommitted(_ staged: StagingState) -> Bool { staged == switches.last.map { .restored($0.timeline) } }
    package func awaitsReplicas(in cluster: Cluster) -> Bool { !cluster.membersAwaitingRestoredData.isEmpty }

    package mutating func recordStaging(on timeline: Timeline?, progress: String?) {
        (self.timeline, self.progress) = (timeline, progress)
    }

    /// Returns the plan of a cluster whose data has returned to `timeline` by replication from another cluster.
    package func discardingSwitches(after timeline: Timeline) -> Self {
        var plan = self
        plan.switches.removeAll { $0.timeline > timeline }
        plan.step = .cancelled
        return plan
    }

    package mutating func commit(_ new: Switch) {
        step = .activate
        switches = Array((switches + [new]).suffix(Self.maximumSwitches))
    }
}

extension Cluster {
    /// The latest restore, unless the cluster has been re-created or upgraded since.
    package var currentRestore: ClusterRestore? { ClusterRestore.current(in: self) }

    /// The members that have not reported the restored data yet.
    package var membersAwaitingRestoredData: [Member] {
        members.filter { $0.timeline == nil || currentRestore?.hasReplaced($0.timeline) == true }
    }
}

/// A request about restores to one member (`POST /restore`).
package struct MemberRestoreRequest: Sendable, Hashable, Codable {
    package enum Action: String, Sendable, Hashable, Codable {
        /// Report whether the member is ready for ``MemberRestoreRequest/restore``.
        case check
        case listPreviousData = "list-previous"
        case deletePreviousData = "delete-previous"
    }

    package var action: Action
    package var restore: RestoreRequest?
    /// The leader's estimate of the size of the restored data.
    package var restoredBytes: Int64?

    private enum CodingKeys: String, CodingKey { case action, restore, restoredBytes = "restored_bytes" }

    /// A check can take this long, because it searches the archived WAL for a restore point.
    package static let timeout: Duration = .seconds(3600)

    package init(_ action: Action, _ restore: RestoreRequest? = nil) { (self.action, self.restore) = (action, restore) }
}
