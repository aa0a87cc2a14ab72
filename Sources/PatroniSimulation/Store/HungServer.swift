// Simulates a hung DCS server, which keeps responding from its own state but receives no new data.

import PatroniClusterModel
import PatroniSupport

/// A DCS server whose disk hangs, modelled on etcd. Requests that need a quorum receive no response, and all others do.
struct HungServer {
    var number: Int
    /// The contents of the DCS when the disk started to hang.
    var store: ModelStore
    var term: Int
    /// Whether it was the DCS leader and still acts as such. It then renews sessions without the other servers being
    /// informed.
    var led: Bool
    /// The fault that causes the hang, and whose end resolves it.
    var fault: Fault
}

/// Which DCS servers a request requires.
enum StoreAudience {
    case majority
    /// The DCS leader according to the contacted server.
    case leader
    /// Only the contacted server, in its current state.
    case anyServer
}

/// A server's response, with its revision and term.
struct StoreAnswer<Value: Sendable>: Sendable {
    var value: Value
    var revision: Int64
    var term: Int
}

/// The DCS server that a member's client uses.
struct StoreLink {
    static let servers = 3

    private(set) var server: Int
    /// Increases whenever the client switches servers.
    private(set) var generation = 0
    /// The number of DCS leader elections seen in responses.
    private(set) var terms = 0
    private var heard: Int?

    /// Members start with different servers.
    init(member: Int) { server = member % Self.servers }

    mutating func hear(_ term: Int) {
        // An isolated server still reports an old term, which is ignored.
        guard term > heard ?? 0 else { return }
        if heard != nil { terms += 1 }
        heard = term
    }

    mutating func leave(_ number: Int) {
        guard server == number else { return }
        server = (server + 1) % Self.servers
        generation += 1
    }
}

extension World {
    func isHung(_ server: Int) -> Bool { storeTrouble.hung?.number == server }

    /// If `ofLeader` is true, the server that the leader uses hangs. Otherwise one that a replica uses does.
    func setHung(_ fault: Fault, ofLeader: Bool, led: Bool, _ isOn: Bool) {
        guard isOn else {
            guard storeTrouble.hung?.fault == fault else { return }
            storeTrouble.hung = nil
            return resumeWatches()
        }
        guard storeTrouble.hung == nil else { return }
        let leader = store.cluster.leader?.name
        let user = members.first { ($0.name == leader) == ofLeader && $0.life != nil } ?? members[0]
        let number = user.life?.link.server ?? user.index % StoreLink.servers
        storeTrouble.hung = HungServer(number: number, store: store, term: storeTrouble.term, led: led, fault: fault)
        guard led else { return }
        // The next DCS leader gives every session its full TTL.
        storeTrouble.term += 1
        store.extendAll(at: now)
    }

    /// Executes an operation on `server` and returns its response.
    func answer<Value: Sendable>(
        of server: Int, for audience: StoreAudience, _ operation: (inout ModelStore, Moment) -> Value
    ) -> StoreAnswer<Value> {
        guard var hung = storeTrouble.hung, hung.number == server, audience != .majority else {
            let value = change { operation(&$0, now) }
            return StoreAnswer(value: value, revision: store.revision, term: storeTrouble.term)
        }
        let value: Value
        if audience == .leader, !hung.led {
            value = change { operation(&$0, now) }
        } else {
            value = operation(&hung.store, now)
            storeTrouble.hung = hung
        }
        return StoreAnswer(value: value, revision: hung.store.revision, term: hung.term)
    }
}
