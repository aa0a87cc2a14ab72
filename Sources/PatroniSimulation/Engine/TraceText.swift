// Formats values for the trace of a simulation run. The strings are hard-coded, so that renaming a Swift enum case does
// not change a trace.

import PatroniClusterModel
import PatroniHA
import PatroniLoop

extension FactRequest {
    var traceText: String {
        switch self {
        case .statusOfPeers: "statusOfPeers"
        case .failsafeConsent(let members, by: let deadline): "failsafe([\(Self.sortedText(members))], by: \(deadline))"
        case .upstreamSettingsCheck(.nobody): "upstream(FollowTarget.nobody)"
        case .upstreamSettingsCheck(.member(let name)): "upstream(FollowTarget.member(\(name)))"
        case .upstreamSettingsCheck(.remote): "upstream(FollowTarget.remote)"
        case .leaderReachability(let leader, let members): "whoHears(\(leader), \(members))"
        case .ownPrimaryLiveness: "liveness"
        case .storageOfPeers(let names): "storageOfPeers(\(names))"
        case .serverOfFormerLeader(let name): "serverOfFormerLeader(\(name))"
        }
    }

    /// The entries are sorted because the order of a dictionary differs from one process to the next.
    private static func sortedText(_ members: [MemberName: String]) -> String {
        if members.isEmpty { return ":" }
        return members.map { "\($0.key): \($0.value.debugDescription)" }.sorted().joined(separator: ", ")
    }
}

extension FailsafeReply.Response {
    var traceText: String {
        switch self {
        case .accepted(let lsn, for: let duration):
            "accepted(\(lsn.debugDescription), for: \(duration.debugDescription))"
        case .refused(let reason): "refused(\(reason.debugDescription))"
        case .unreachable(let reason): "silent(\(reason.debugDescription))"
        }
    }
}

extension FailsafeRefusal {
    var traceText: String {
        switch self {
        case .selfIsLeader: "leadsItself"
        case .otherLeader(let name): "otherLeader(\(name))"
        case .podIsLost: "podIsLost"
        case .agentIsExiting: "agentIsExiting"
        }
    }
}

extension InitializeKey {
    var traceText: String {
        switch self {
        case .absent: "absent"
        case .inProgress: "inProgress"
        case .done(let identifier): "done(\(identifier))"
        case .invalid(let text): "invalid(\(text.debugDescription))"
        }
    }
}

extension AgentExit {
    var traceText: String {
        switch self {
        case .shutdownRequested: "asked"
        case .halted(let reason): "halted(\(reason.debugDescription))"
        }
    }
}
