// Determines the steps of a rolling restart and their order. It performs no I/O.

import PatroniClusterModel
import PatroniSupport

/// The criteria for the members to restart. A member must meet all of them.
struct RestartSelection: Sendable, Hashable {
    static let pending = RestartSelection(isPendingOnly: true)

    /// If empty, the name is not a criterion.
    var names: [MemberName] = []
    var role = MemberRoleFilter.any
    var isPendingOnly = false
    /// A value of `server_version_num`. Only members with a lower version are restarted.
    var minimumVersion: Int?
    /// Whether the leader is restarted without a switchover, which would lose unlogged tables and some logical slots.
    var keepsLeader = false

    /// Whether the member has a selected name and role.
    func covers(_ member: RestartMember) -> Bool {
        guard names.isEmpty || names.contains(member.name) else { return false }
        return switch role {
        case .any: true
        case .replica, .standby: member.role == .replica
        case .leader: member.role != .replica
        case .primary: member.role == .primary
        case .standbyLeader: member.role == .standbyLeader
        }
    }

    func isOutdated(_ member: RestartMember) -> Bool { minimumVersion.map { member.version ?? 0 < $0 } ?? false }

    func requiresRestart(_ member: RestartMember) -> Bool {
        covers(member) && (member.hasPendingRestart || !isPendingOnly) && (minimumVersion == nil || isOutdated(member))
    }
}

/// The order follows from PostgreSQL's rule that limits such as `max_connections` must not be lower on a replica than
/// on the primary. Replicas go first, which also tests new settings and binaries before they reach the primary. To lower
/// a limit, the primary is restarted in place and the replicas follow. A switchover cannot lower a limit, because every
/// replica keeps the higher value until it has replayed the primary's change.
struct RestartPlan: Sendable, Hashable {
    enum Step: Sendable, Hashable {
        /// `keeping` names the lowered limits that remain pending, because the primary has not applied them yet.
        case restartReplica(MemberName, keeping: Set<String> = [])
        /// The former primary restarts as part of its demotion.
        case switchOver(from: MemberName)
        case restartLeader(MemberName, because: InPlaceReason)

        var member: MemberName {
            switch self {
            case .restartReplica(let name, _), .switchOver(let name), .restartLeader(let name, _): name
            }
        }
    }

    /// Why the leader is restarted without a switchover.
    enum InPlaceReason: Sendable, Hashable {
        case loweredLimits(Set<String>)
        case noCandidate
        case requested
        case standbyCluster
    }

    enum Refusal: Error, Sendable, Hashable {
        case unknownMember(MemberName)
        case absentMembers([String])
        case lastSynchronousStandby(MemberName)
        case replicaMustGoFirst(MemberName, raised: Set<String>)
        case primaryMustGoFirst(MemberName, lowered: Set<String>)
    }

    private(set) var steps: [Step] = []

    init(_ survey: RestartSurvey, _ selection: RestartSelection) throws(Refusal) {
        if let name = selection.names.first(where: { survey.member($0) == nil }) { throw .unknownMember(name) }
        let leader = survey.leader
        // The limits of a standby cluster depend on the remote primary.
        let lowered = survey.settings.isStandbyCluster ? [] : leader.loweredLimits
        // Asynchronous replicas go first, so that the synchronous standbys change as rarely as possible.
        func rank(_ replica: RestartMember) -> Int {
            replica.lagsByDesign ? 2 : survey.cluster.sync.hasStandby(replica.name) ? 1 : 0
        }
        let replicas = survey.replicas.filter(selection.requiresRestart).sorted { rank($0) < rank($1) }
        steps = replicas.filter { !selection.isPendingOnly || $0.hasPendingRestart(except: lowered) }.map {
            .restartReplica($0.name, keeping: lowered)
        }
        let waitingForLeader = replicas.filter { !$0.loweredLimits.isDisjoint(with: lowered) }
        if selection.requiresRestart(leader) {
            let step = try Self.leaderStep(survey, restarted: Set(replicas.map(\.name)), lowered: lowered)
            let isReplaced = selection.keepsLeader && step == .switchOver(from: leader.name)
            steps.append(isReplaced ? .restartLeader(leader.name, because: .requested) : step)
            steps += waitingForLeader.map { .restartReplica($0.name) }
        } else if !waitingForLeader.isEmpty {
            throw .primaryMustGoFirst(leader.name, lowered: lowered)
        }
        if let last = replicas.first(where: { survey.isLastSynchronousStandby($0.name) }) {
            throw .lastSynchronousStandby(last.name)
        }
        if !steps.isEmpty, selection.names.isEmpty, !survey.absentMemberSlots.isEmpty {
            throw .absentMembers(survey.absentMemberSlots)
        }
    }

    private static func leaderStep(_ survey: RestartSurvey, restarted: Set<MemberName>, lowered: Set<String>)
        throws(Refusal) -> Step
    {
        let leader = survey.leader.name
        if survey.settings.isStandbyCluster { return .restartLeader(leader, because: .standbyCluster) }
        if let replica = survey.replicas.first(where: { !$0.raisedLimits.isEmpty && !restarted.contains($0.name) }) {
            throw .replicaMustGoFirst(replica.name, raised: replica.raisedLimits)
        }
        if !lowered.isEmpty { return .restartLeader(leader, because: .loweredLimits(lowered)) }
        let hasCandidate = survey.possibleCandidates.contains { restarted.contains($0.name) || !$0.hasPendingRestart }
        return hasCandidate ? .switchOver(from: leader) : .restartLeader(leader, because: .noCandidate)
    }
}

extension RestartPlan.Step {
    var text: String {
        switch self {
        case .restartReplica(let name, _): "Restart replica \(name)"
        case .switchOver(let name): "Switch over, and restart \(name) as a replica"
        case .restartLeader(let name, .standbyCluster): "Restart standby leader \(name)"
        case .restartLeader(let name, .requested): "Restart primary \(name)"
        case .restartLeader(let name, .noCandidate):
            "Restart primary \(name) without a switchover, because no replica is a suitable candidate"
        case .restartLeader(let name, .loweredLimits(let limits)):
            "Restart primary \(name) without a switchover, because it must lower \(limits.listText) first"
        }
    }
}

extension RestartPlan.Refusal {
    var text: String {
        switch self {
        case .unknownMember(let name): "\"\(name)\" is not a member of the cluster"
        case .absentMembers(let names):
            """
            some members are down (their replication slots are retained: \(names.joined(separator: ", ")))
            HINT: Start these members. To continue without them, specify the names of the members to restart.
            """
        case .lastSynchronousStandby(let name):
            """
            "\(name)" is the only possible synchronous standby, so commits would block while it restarts
            HINT: Add a replica, or temporarily allow commits without a standby (synchronous_mode_strict=false, or an \
            empty synchronous_standby_names if you set it manually).
            """
        case .replicaMustGoFirst(let name, let raised):
            """
            replica "\(name)" must raise \(raised.listText) before the primary does
            HINT: Include "\(name)" in the rolling restart.
            """
        case .primaryMustGoFirst(let name, let lowered):
            """
            primary "\(name)" must lower \(lowered.listText) before the replicas can
            HINT: Include "\(name)" in the rolling restart.
            """
        }
    }
}

extension Set<String> {
    /// The names in alphabetical order, as a list for a sentence.
    var listText: String { sorted().joinedAsList("and") }
}
