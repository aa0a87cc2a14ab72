// One of the store's own servers hangs: it continues to answer for itself, but receives no new data.

import PatroniClusterModel
import PatroniSupport

/// A store server whose disk hangs, modelled on etcd: requests that need the majority get no answer there, all others
/// do.
struct HungServer {
    var number: Int
    /// The store's content when the disk began to hang.
    var store: ModelStore
    var term: Int
    /// It was the leader of the store's servers and still believes to be: it renews sessions, but the other servers
    /// don't learn of it.
    var led: Bool
    /// The fault that causes it, and ends it.
    var fault: Fault
}

/// Which of the store's servers a request needs.
enum StoreAudience {
    case majority
    /// The leader of the store's servers, as the asked server knows it.
    case leader
    /// Only the asked server, in its present state.
    case anyServer
}

/// A server's answer, with its revision and term.
struct StoreAnswer<Value: Sendable>: Sendable {
    var value: Value
    var revision: Int64
    var term: Int
}

/// The store's server that a member's client uses.
struct StoreLink {
    static let servers = 3

    private(set) var server: Int
    /// Grows with each change of the server.
    private(set) var generation = 0
    /// The number of elections among the store's servers that answers have shown.
    private(set) var terms = 0
    private var heard: Int?

    /// Members start with different servers.
    init(member: Int) { server = member % Self.servers }

    mutating func hear(_ term: Int) {
        // A server that has lost the others still names an old term, which is ignored.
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

    /// `ofLeader`: the server that the leader uses; otherwise one that a follower uses.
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
        // The next leader of the store's servers gives every session its full time.
        storeTrouble.term += 1
        store.extendAll(at: now)
    }

    /// The answer of `server`.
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
