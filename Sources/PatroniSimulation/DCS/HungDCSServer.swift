// Simulates a hung DCS server, which keeps responding from its own state but receives no new data.

import PatroniClusterModel
import PatroniSupport

/// A DCS server whose disk hangs, modelled on etcd. Requests that need a quorum receive no response, and all other
/// requests are answered.
struct HungDCSServer {
    var serverIndex: Int
    /// The contents of the DCS when the disk started to hang.
    var staleContents: ModelDCS
    var raftTerm: Int
    /// Whether this server was the Raft leader of the DCS cluster when it hung. If so, it keeps renewing sessions
    /// without informing the other DCS servers.
    var wasRaftLeader: Bool
    /// The fault that caused the hang. The server recovers when this fault ends.
    var fault: Fault
}

/// The consistency level of a DCS request, which determines the DCS servers that must take part.
enum ModelConsistency {
    case quorum
    /// The request is handled by the Raft leader. A hung server that still considers itself the Raft leader handles the
    /// request itself.
    case raftLeader
    /// The request requires only the contacted DCS server, whose data might be stale.
    case anyServer
}

/// A DCS server's response, with that server's revision and Raft term.
struct ModelDCSResponse<Value: Sendable>: Sendable {
    var value: Value
    var revision: Int64
    var term: Int
}

/// The DCS server that a member's client uses.
struct DCSServerSelection {
    static let serverCount = 3

    private(set) var serverIndex: Int
    /// Increases whenever the client switches servers.
    private(set) var serverSwitchCount = 0
    /// The number of DCS leader elections seen in responses.
    private(set) var electionCount = 0
    private var highestTerm: Int?

    /// Connects a member to its initial DCS server. The members are spread over the DCS servers.
    init(member: Int) { serverIndex = member % Self.serverCount }

    mutating func observeTerm(_ term: Int) {
        // An isolated server still reports an old term, which is ignored.
        guard term > highestTerm ?? 0 else { return }
        if highestTerm != nil { electionCount += 1 }
        highestTerm = term
    }

    mutating func switchServer(from number: Int) {
        guard serverIndex == number else { return }
        serverIndex = (serverIndex + 1) % Self.serverCount
        serverSwitchCount += 1
    }
}

extension SimulationWorld {
    func isHung(_ server: Int) -> Bool { dcsFaults.hungServer?.serverIndex == server }

    /// Starts or ends the hang of one DCS server. `usedByLeader` selects the DCS server that the Patroni leader is
    /// connected to, instead of a replica's.
    func setDCSServerHung(_ fault: Fault, usedByLeader: Bool, wasRaftLeader: Bool, isOn: Bool) {
        guard isOn else {
            guard dcsFaults.hungServer?.fault == fault else { return }
            dcsFaults.hungServer = nil
            return closeStuckWatches()
        }
        guard dcsFaults.hungServer == nil else { return }
        let leader = dcs.cluster.leader?.name
        let user = members.first { ($0.name == leader) == usedByLeader && $0.agentProcess != nil } ?? members[0]
        let number = user.agentProcess?.dcsLink.serverIndex ?? user.index % DCSServerSelection.serverCount
        dcsFaults.hungServer = HungDCSServer(
            serverIndex: number, staleContents: dcs, raftTerm: dcsFaults.raftTerm, wasRaftLeader: wasRaftLeader,
            fault: fault)
        guard wasRaftLeader else { return }
        // The remaining DCS servers elect a new Raft leader, which resets every session to its full TTL.
        dcsFaults.raftTerm += 1
        dcs.renewAllSessions(at: now)
    }

    /// Executes an operation on `server` and returns its response.
    func response<Value: Sendable>(
        of server: Int, for audience: ModelConsistency, _ operation: (inout ModelDCS, Moment) -> Value
    ) -> ModelDCSResponse<Value> {
        guard var hung = dcsFaults.hungServer, hung.serverIndex == server, audience != .quorum else {
            let value = mutateDCS { operation(&$0, now) }
            return ModelDCSResponse(value: value, revision: dcs.revision, term: dcsFaults.raftTerm)
        }
        let value: Value
        if audience == .raftLeader, !hung.wasRaftLeader {
            value = mutateDCS { operation(&$0, now) }
        } else {
            value = operation(&hung.staleContents, now)
            dcsFaults.hungServer = hung
        }
        return ModelDCSResponse(value: value, revision: hung.staleContents.revision, term: hung.raftTerm)
    }
}
