// Simulates a hung DCS server, which keeps responding from its own state but receives no new data.

import PatroniClusterModel
import PatroniSupport

/// A DCS server whose disk hangs, modelled on etcd. Requests that need a quorum receive no response, and all other
/// requests are answered.
struct HungServer {
    var number: Int
    /// The contents of the DCS when the disk started to hang.
    var dcs: ModelDCS
    var term: Int
    /// Whether this server was the leader of the DCS cluster and still acts as the leader. If so, it renews sessions
    /// without informing the other DCS servers.
    var wasLeader: Bool
    /// The fault that caused the hang. The server recovers when this fault ends.
    var fault: Fault
}

/// Which DCS servers a request requires.
enum ModelConsistency {
    case quorum
    /// The server that the contacted DCS server considers to be the leader of the DCS cluster.
    case leader
    /// Only the contacted DCS server, whose data might be stale.
    case anyServer
}

/// A DCS server's response, with that server's revision and Raft term.
struct ModelDCSResponse<Value: Sendable>: Sendable {
    var value: Value
    var revision: Int64
    var term: Int
}

/// The DCS server that a member's client uses.
struct DCSLink {
    static let serverCount = 3

    private(set) var server: Int
    /// Increases whenever the client switches servers.
    private(set) var serverSwitchCount = 0
    /// The number of DCS leader elections seen in responses.
    private(set) var electionCount = 0
    private var highestTerm: Int?

    /// Connects a member to its initial DCS server. The members are spread over the DCS servers.
    init(member: Int) { server = member % Self.serverCount }

    mutating func observeTerm(_ term: Int) {
        // An isolated server still reports an old term, which is ignored.
        guard term > highestTerm ?? 0 else { return }
        if highestTerm != nil { electionCount += 1 }
        highestTerm = term
    }

    mutating func switchServer(from number: Int) {
        guard server == number else { return }
        server = (server + 1) % Self.serverCount
        serverSwitchCount += 1
    }
}

extension World {
    func isHung(_ server: Int) -> Bool { dcsFaults.hung?.number == server }

    /// Starts or ends the hang of one DCS server. If `ofLeader` is true, the hung server is the one that the Patroni
    /// leader uses. Otherwise it is one that a replica uses.
    func setHung(_ fault: Fault, ofLeader: Bool, led: Bool, _ isOn: Bool) {
        guard isOn else {
            guard dcsFaults.hung?.fault == fault else { return }
            dcsFaults.hung = nil
            return resumeWatches()
        }
        guard dcsFaults.hung == nil else { return }
        let leader = dcs.cluster.leader?.name
        let user = members.first { ($0.name == leader) == ofLeader && $0.incarnation != nil } ?? members[0]
        let number = user.incarnation?.link.server ?? user.index % DCSLink.serverCount
        dcsFaults.hung = HungServer(number: number, dcs: dcs, term: dcsFaults.term, wasLeader: led, fault: fault)
        guard led else { return }
        // The next DCS leader gives every session its full TTL.
        dcsFaults.term += 1
        dcs.extendAll(at: now)
    }

    /// Executes an operation on `server` and returns its response.
    func response<Value: Sendable>(
        of server: Int, for audience: ModelConsistency, _ operation: (inout ModelDCS, Moment) -> Value
    ) -> ModelDCSResponse<Value> {
        guard var hung = dcsFaults.hung, hung.number == server, audience != .quorum else {
            let value = mutateDCS { operation(&$0, now) }
            return ModelDCSResponse(value: value, revision: dcs.revision, term: dcsFaults.term)
        }
        let value: Value
        if audience == .leader, !hung.wasLeader {
            value = mutateDCS { operation(&$0, now) }
        } else {
            value = operation(&hung.dcs, now)
            dcsFaults.hung = hung
        }
        return ModelDCSResponse(value: value, revision: hung.dcs.revision, term: hung.term)
    }
}
