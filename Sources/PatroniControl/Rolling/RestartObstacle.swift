// The reasons why a rolling restart waits, and eventually stops.

import PatroniClusterModel
import PatroniSupport

/// A condition under which no member is allowed to be stopped.
enum RestartObstacle: Error, Sendable, Hashable {
    case maintenanceMode
    case otherOperation(Finding)
    case scheduledSwitchover
    case scheduledRestart(MemberName)
    case requestRejected(MemberName, status: Int)
    case otherRollingRestart
    case dcsUnreachable(String)
    case slowResponses
    case noLeader
    case leaderChanging
    case notResponding(MemberName)
    case notRunning(MemberName, MemberState?)
    case notStreaming(MemberName)
    case lagging(MemberName)
    case synchronousStandbyMissing
    case configurationNotRead(MemberName)
    case failoverSlotsMissing(MemberName, Set<String>)

    static let generalHint = "Run \"patronictl why\" to find the cause. Repeat the command when the cluster is healthy."

    /// How long to wait for the obstacle to disappear. Nil means the whole timeout, because work is in progress.
    var waitLimit: Duration? {
        switch self {
        case .maintenanceMode, .otherOperation, .scheduledSwitchover,
            .scheduledRestart, .requestRejected:
            .zero
        // The lock of a killed rolling restart expires within this time.
        case .otherRollingRestart: .seconds(12)
        case .notRunning(_, .starting), .notRunning(_, .stopping), .notRunning(_, .restarting): nil
        case .dcsUnreachable, .slowResponses, .noLeader, .notResponding, .notRunning: .seconds(30)
        case .leaderChanging, .notStreaming, .lagging, .synchronousStandbyMissing, .configurationNotRead,
            .failoverSlotsMissing:
            nil
        }
    }

    var text: String {
        switch self {
        case .maintenanceMode: "the cluster is in maintenance mode"
        case .otherOperation(let obstacle): obstacle.message
        case .scheduledSwitchover: "a switchover is scheduled"
        case .scheduledRestart(let name): "a restart is scheduled on member \"\(name)\""
        case .requestRejected(let name, let status): "the REST API of member \"\(name)\" returned status \(status)"
        case .otherRollingRestart: "another rolling restart holds the restart lock"
        case .dcsUnreachable(let reason): "the DCS is unreachable (\(reason))"
        case .slowResponses: "the DCS or the members are responding too slowly"
        case .noLeader: "the cluster has no leader"
        case .leaderChanging: "a switchover or failover is in progress"
        case .notResponding(let name): "member \"\(name)\" is not responding"
        case .notRunning(let name, let state): "member \"\(name)\" is in state \"\(state?.rawValue ?? "unknown")\""
        case .notStreaming(let name): "replica \"\(name)\" is not streaming"
        case .lagging(let name): "replica \"\(name)\" has not caught up"
        case .synchronousStandbyMissing: "synchronous replication is not fully established"
        case .configurationNotRead(let name): "member \"\(name)\" has not read the current configuration"
        case .failoverSlotsMissing(let name, let slots):
            "replica \"\(name)\" has not synchronized these failover slots: \(slots.listText)"
        }
    }

    var hint: String {
        switch self {
        case .maintenanceMode: "Run \"patronictl resume\" first."
        case .otherOperation(let obstacle): obstacle.hint ?? Self.generalHint
        case .scheduledSwitchover, .scheduledRestart:
            "Wait for the scheduled event, or cancel it with \"patronictl flush\"."
        case .requestRejected: "Check the REST API credentials in the \"ctl\" section of the configuration."
        case .failoverSlotsMissing: "A switchover would lose the slots. Start their consumers, or drop the slots."
        case .otherRollingRestart: "Wait until the other rolling restart has finished."
        case .notStreaming, .lagging:
            "Check the replica with \"patronictl why\". To wait longer, repeat the command with a higher --timeout."
        case .dcsUnreachable, .slowResponses, .noLeader, .leaderChanging, .notResponding, .notRunning,
            .synchronousStandbyMissing, .configurationNotRead:
            Self.generalHint
        }
    }
}
