// How values are printed in the trace of a simulation run. The texts are spelled out, so that renaming a Swift enum
// case does not change a trace.

import PatroniClusterModel
import PatroniHA
import PatroniLoop

extension FactRequest {
    var traceText: String {
        switch self {
        case .statusOfPeers: "statusOfPeers"
        case .failsafe(let members, by: let deadline): "failsafe(\(members), by: \(deadline))"
        case .upstream(.nobody): "upstream(FollowTarget.nobody)"
        case .upstream(.member(let name)): "upstream(FollowTarget.member(\(name)))"
        case .upstream(.remote): "upstream(FollowTarget.remote)"
        case .leaderReachability(let leader, let members): "whoHears(\(leader), \(members))"
        case .liveness: "liveness"
        }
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
        case .requested: "asked"
        case .halted(let reason): "halted(\(reason.debugDescription))"
        }
    }
}
