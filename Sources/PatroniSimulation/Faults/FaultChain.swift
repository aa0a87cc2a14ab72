// Sequences of faults in which each one starts after an effect of the previous one.

import PatroniClusterModel
import PatroniSupport

/// Some bugs cause harm only if two or three faults occur in a specific order, within time windows that random faults
/// rarely hit. A chain refers to members by role: 0 is the leader when the chain starts, 1 is the next leader (a
/// synchronous standby if there is one), and higher numbers are the other members.
struct FaultChain {
    /// The start time, relative to the beginning of the history.
    var start: Duration
    var links: [Link]

    struct Link {
        var wait: Wait
        var fault: Fault
        var lasts: Duration
    }

    enum Wait {
        /// The fault starts this long after the previous link.
        case delay(Duration)
        /// The fault starts this long after the event.
        case until(Happening, Duration)
    }
}

extension FaultChain.Link {
    /// A fault that begins `delay` after the previous link.
    init(_ fault: Fault, after delay: Duration = .zero, for span: Duration) {
        self.init(wait: .delay(delay), fault: fault, lasts: span)
    }

    /// Returns the link with member indexes in place of roles.
    func cast(_ member: (Int) -> Int) -> Self {
        var link = self
        link.fault = fault.cast(member)
        if case .until(let happening, let delay) = wait { link.wait = .until(happening.cast(member), delay) }
        return link
    }
}

extension Fault {
    fileprivate func cast(_ member: (Int) -> Int) -> Fault {
        switch self {
        case .agentCrash(let part): .agentCrash(member(part))
        case .agentFreeze(let part): .agentFreeze(member(part))
        case .serverCrash(let part): .serverCrash(member(part))
        case .serverFreeze(let part): .serverFreeze(member(part))
        case .nodeCrash(let part): .nodeCrash(member(part))
        case .nodeFreeze(let part): .nodeFreeze(member(part))
        case .isolation(let part): .isolation(member(part))
        case .oneWay(let from, let to): .oneWay(from: member(from), to: member(to))
        case .storeCut(let part): .storeCut(member(part))
        case .deafToStore(let part): .deafToStore(member(part))
        case .peersCut(let part): .peersCut(member(part))
        case .deafToPeers(let part): .deafToPeers(member(part))
        case .slowNetwork(let part, let extra): .slowNetwork(member(part), extra)
        case .lostRequests(let part, let percent): .lostRequests(member(part), percent: percent)
        case .lostAnswers(let part, let percent): .lostAnswers(member(part), percent: percent)
        case .strayWrites(let part, let extra): .strayWrites(member(part), extra)
        case .storeOutage, .slowStore, .hungStoreServer, .remoteCut, .storeRestore: self
        case .clone(let part, let offline): .clone(member(part), offline: offline)
        case .reusedAddresses(let part): .reusedAddresses(member(part))
        case .stalledReplay(let part): .stalledReplay(member(part))
        case .stalledDisk(let part): .stalledDisk(member(part))
        case .refusedLogin(let part): .refusedLogin(member(part))
        case .longReplay(let part, let span): .longReplay(member(part), span)
        }
    }
}

extension Happening {
    fileprivate func cast(_ member: (Int) -> Int) -> Happening {
        switch self {
        case .renewed(let part): .renewed(member(part))
        case .acquired(let part): .acquired(member(part))
        case .promotionTold(let part): .promotionTold(member(part))
        case .promoted(let part): .promoted(member(part))
        case .released(let part): .released(member(part))
        case .stopOrdered(let part): .stopOrdered(member(part))
        case .syncWritten(let part): .syncWritten(member(part))
        case .syncGrown(let part): .syncGrown(member(part))
        case .namesSet(let part): .namesSet(member(part))
        case .namesLoosened(let part): .namesLoosened(member(part))
        case .started(let part): .started(member(part))
        }
    }
}

extension FaultChain {
    /// Generates a chain that suits the settings, or returns nil if this history has none.
    static func draw(_ source: inout RandomSource, _ dynamic: JSONObject, busy: Duration) -> FaultChain? {
        guard source.chance(30) else { return nil }
        let isSynchronous = dynamic["synchronous_mode"] != nil
        let links =
            isSynchronous && source.chance(80)
            ? drawSynchronous(&source)
            : dynamic["failsafe_mode"] != nil && source.chance(80) ? drawFailsafe(&source) : drawAny(&source)
        return FaultChain(start: source.duration(.seconds(40)...busy), links: links)
    }

    private static func silenced(_ source: inout RandomSource, _ part: Int) -> Fault {
        source.pick([.storeCut(part), .deafToStore(part), .isolation(part), .nodeCrash(part), .nodeFreeze(part)])
    }

    private static func drawAny(_ source: inout RandomSource) -> [Link] {
        switch source.below(3) {
        case 0:
            // The primary's PostgreSQL freezes, and there is no other fault.
            return [Link(.serverFreeze(0), for: source.duration(.seconds(60)...(.seconds(200))))]
        case 1:
            // The next leader fails immediately after taking over.
            let moment: Happening = source.pick([.acquired(1), .promotionTold(1), .promoted(1)])
            return [
                Link(silenced(&source, 0), for: source.duration(.seconds(20)...(.seconds(90)))),
                Link(
                    wait: .until(moment, source.duration(.zero...(.seconds(1)))), fault: silenced(&source, 1),
                    lasts: source.duration(.seconds(20)...(.seconds(90)))),
            ]
        default: return drawReturn(&source)
        }
    }

    /// The primary crashes, restarts and then becomes unreachable.
    private static func drawReturn(_ source: inout RandomSource) -> [Link] {
        [
            Link(.serverCrash(0), for: .seconds(1)),
            Link(
                wait: .until(.started(0), source.duration(.zero...(.seconds(2)))), fault: silenced(&source, 0),
                lasts: source.duration(.seconds(30)...(.seconds(100)))),
        ]
    }

    private static func drawSynchronous(_ source: inout RandomSource) -> [Link] {
        let long = Duration.seconds(30)...(.seconds(100))
        let gone: Fault = source.pick([.nodeCrash(1), .nodeCrash(1), .isolation(1)])
        switch source.below(4) {
        case 0:
            // A synchronous standby is lost, and the primary fails as soon as its commits no longer wait for that
            // standby.
            return [
                Link(gone, for: source.duration(.seconds(15)...(.seconds(60)))),
                Link(wait: .until(.namesLoosened(0), .zero), fault: silenced(&source, 0), lasts: source.duration(long)),
            ]
        case 1:
            // The primary chooses a synchronous standby that no longer receives WAL.
            return [
                Link(.peersCut(2), for: source.duration(.seconds(30)...(.seconds(90)))),
                Link(
                    .nodeCrash(1), after: source.duration(.seconds(2)...(.seconds(20))),
                    for: source.duration(.seconds(60)...(.seconds(150)))),
                Link(
                    wait: .until(.syncGrown(0), source.duration(.zero...(.seconds(1)))), fault: silenced(&source, 0),
                    lasts: source.duration(long)),
            ]
        case 2: return drawReturn(&source)
        default:
            // The write that names a new synchronous standby takes effect long after that standby has failed too.
            return [
                Link(.nodeCrash(1), for: source.duration(.seconds(60)...(.seconds(150)))),
                Link(
                    wait: .until(.namesSet(0), .zero),
                    fault: .strayWrites(0, source.duration(.seconds(5)...(.seconds(25)))), lasts: .seconds(3)),
                Link(
                    .nodeCrash(2), after: source.duration(.milliseconds(200)...(.seconds(4))),
                    for: source.duration(.seconds(30)...(.seconds(80)))),
                Link(wait: .until(.syncGrown(0), .zero), fault: silenced(&source, 0), lasts: source.duration(long)),
            ]
        }
    }

    /// Generates a chain for clusters with sealed failover, whose replicas take over without waiting for the lease.
    static func drawSealing(_ source: inout RandomSource, busy: Duration) -> FaultChain {
        let long = source.duration(.seconds(30)...(.seconds(100)))
        let links =
            source.chance(50)
            ? [
                // One replica is lagging when the primary's host fails.
                Link(.oneWay(from: 0, to: source.pick([1, 2])), for: source.duration(.seconds(2)...(.seconds(8)))),
                Link(.nodeCrash(0), after: source.duration(.milliseconds(200)...(.seconds(3))), for: long),
            ]
            : [
                // The agent cannot suspend the primary, and the primary becomes reachable again just as the other
                // members declare it failed.
                Link(source.pick([.agentFreeze(0), .agentCrash(0)]), for: long),
                Link(
                    .isolation(0), after: source.duration(.zero...(.milliseconds(500))),
                    for: source.duration(.seconds(2)...(.milliseconds(3500)))),
            ]
        return FaultChain(start: source.duration(.seconds(40)...busy), links: links)
    }

    /// The primary's messages arrive, but it receives none. It is isolated just when it stops relying on the replicas'
    /// promises.
    static func drawUnheard(_ source: inout RandomSource, busy: Duration) -> FaultChain {
        let span = source.duration(.seconds(2)...(.seconds(8)))
        return FaultChain(
            start: source.duration(.seconds(40)...busy),
            links: [
                Link(.deafToPeers(0), for: span + .seconds(1)),
                Link(.isolation(0), after: span, for: source.duration(.seconds(10)...(.seconds(60)))),
            ])
    }

    /// One DCS server responds without a quorum. The other members do not take over while they receive the primary's
    /// heartbeats, regardless of the DCS, so the primary is often cut off from them too.
    static func drawHungServer(_ source: inout RandomSource, busy: Duration) -> FaultChain {
        let (isLeaders, span) = (source.chance(80), source.duration(.seconds(40)...(.seconds(200))))
        let hang = Fault.hungStoreServer(ofLeader: isLeaders, led: source.chance(60))
        var links = [Link(hang, for: span)]
        if isLeaders, source.chance(70) {
            links.append(Link(.peersCut(0), after: source.duration(.zero...(.seconds(20))), for: span))
        }
        return FaultChain(start: source.duration(.seconds(40)...busy), links: links)
    }

    /// The DCS is down, the primary continues in failsafe mode with the other members' consent, and then the members
    /// lose contact.
    private static func drawFailsafe(_ source: inout RandomSource) -> [Link] {
        let outage = source.duration(.seconds(20)...(.seconds(120)))
        let rest = max(.seconds(1), outage - .seconds(10))
        let second: Fault = source.pick([
            .peersCut(0), .peersCut(1), .oneWay(from: 0, to: 1), .oneWay(from: 1, to: 0), .agentFreeze(0),
            .nodeFreeze(0), .agentCrash(0), .slowNetwork(0, .seconds(2)), .isolation(0),
        ])
        return [
            Link(.storeOutage(isForgiving: source.chance(50)), for: outage),
            Link(
                second, after: source.duration(.seconds(1)...rest), for: source.duration(.seconds(10)...(.seconds(60)))),
        ]
    }
}

extension World {
    /// Starts a chain. Its roles are assigned to members at this time.
    func begin(_ chain: FaultChain) {
        let leader = members.firstIndex { $0.name == store.cluster.leader?.name } ?? 0
        let others = members.indices.filter { $0 != leader && !members[$0].isSpare }
        let sync = store.cluster.sync
        let parts =
            [leader] + others.filter { sync.hasStandby(members[$0].name) }
            + others.filter { !sync.hasStandby(members[$0].name) }
        let links = chain.links.map { link in link.cast { parts[min($0, parts.count - 1)] } }
        follow(links[...])
    }

    private func follow(_ links: ArraySlice<FaultChain.Link>) {
        guard let link = links.first else { return }
        let strike = {
            self.start(PlannedFault(fault: link.fault, start: self.now - self.begin, lasts: link.lasts))
            self.follow(links.dropFirst())
        }
        switch link.wait {
        case .delay(.zero): strike()
        case .delay(let delay): after(delay, strike)
        case .until(let happening, let delay):
            ambushes.append((happening, { delay == .zero ? strike() : self.after(delay, strike) }))
        }
    }
}
