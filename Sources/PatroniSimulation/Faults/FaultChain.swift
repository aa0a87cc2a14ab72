// Fault chains: sequences of faults in which each fault starts after the previous fault or one of its effects.

import PatroniClusterModel
import PatroniSupport

/// An ordered sequence of faults. Some bugs cause harm only if two or three faults occur in a specific order, within
/// time windows that random faults rarely hit.
///
/// A chain refers to members by role: 0 is the leader when the chain starts, 1 is the next leader (a synchronous
/// standby if there is one), and higher numbers are the other members.
struct FaultChain {
    /// The start time, relative to the beginning of the simulation run.
    var start: Duration
    var links: [Link]

    struct Link {
        var startCondition: StartCondition
        var fault: Fault
        var duration: Duration
    }

    enum StartCondition {
        /// The fault starts this long after the previous fault in the chain started.
        case afterPreviousFault(Duration)
        /// The fault starts this long after the event.
        case afterEvent(TriggerEvent, Duration)
    }
}

extension FaultChain.Link {
    /// Creates a fault that starts `delay` after the previous fault in the chain started.
    init(_ fault: Fault, after delay: Duration = .zero, for span: Duration) {
        self.init(startCondition: .afterPreviousFault(delay), fault: fault, duration: span)
    }

    /// Returns a copy of this step of the chain with each role number (0 for the leader, and so on) replaced by a
    /// member index.
    func resolvingRoles(_ member: (Int) -> Int) -> Self {
        var link = self
        link.fault = fault.resolvingRoles(member)
        if case .afterEvent(let happening, let delay) = startCondition {
            link.startCondition = .afterEvent(happening.resolvingRoles(member), delay)
        }
        return link
    }
}

extension Fault {
    fileprivate func resolvingRoles(_ member: (Int) -> Int) -> Fault {
        switch self {
        case .agentCrash(let role): .agentCrash(member(role))
        case .agentFreeze(let role): .agentFreeze(member(role))
        case .serverCrash(let role): .serverCrash(member(role))
        case .serverFreeze(let role): .serverFreeze(member(role))
        case .nodeCrash(let role): .nodeCrash(member(role))
        case .nodeFreeze(let role): .nodeFreeze(member(role))
        case .networkIsolation(let role): .networkIsolation(member(role))
        case .oneWayPartition(let from, let to): .oneWayPartition(from: member(from), to: member(to))
        case .dcsPartition(let role): .dcsPartition(member(role))
        case .noResponsesFromDCS(let role): .noResponsesFromDCS(member(role))
        case .peerPartition(let role): .peerPartition(member(role))
        case .noMessagesFromPeers(let role): .noMessagesFromPeers(member(role))
        case .slowNetwork(let role, let extra): .slowNetwork(member(role), extra)
        case .lostRequests(let role, let percent): .lostRequests(member(role), percent: percent)
        case .lostResponses(let role, let percent): .lostResponses(member(role), percent: percent)
        case .delayedDCSWrites(let role, let extra): .delayedDCSWrites(member(role), extra)
        case .dcsOutage, .slowDCS, .fullDCS, .hungDCSServer, .remoteSitePartition, .dcsRestore, .commandCrash,
            .commandFreeze,
            .abortRequest, .dcsRollback:
            self
        case .siteLoss(let role): .siteLoss(member(role))
        case .sitePartition(let role): .sitePartition(member(role))
        case .clonedHost(let role, let offline): .clonedHost(member(role), offline: offline)
        case .otherClusterAtPeerAddresses(let role): .otherClusterAtPeerAddresses(member(role))
        case .stalledReplay(let role): .stalledReplay(member(role))
        case .slowReception(let role, let rate): .slowReception(member(role), bytesPerSecond: rate)
        case .restoredReplica(let role): .restoredReplica(member(role))
        case .batch(let role): .batch(member(role))
        case .slowCrashRecovery(let role, let span): .slowCrashRecovery(member(role), span)
        case .backupToRepository(let role): .backupToRepository(member(role))
        case .lostDisk(let role): .lostDisk(member(role))
        case .switchoverRequest(let role): .switchoverRequest(to: role.map(member))
        case .restartRequest(let role): .restartRequest(member(role))
        case .stalledDisk(let role): .stalledDisk(member(role))
        case .refusedLogin(let role): .refusedLogin(member(role))
        case .longReplay(let role, let span): .longReplay(member(role), span)
        }
    }
}

extension TriggerEvent {
    fileprivate func resolvingRoles(_ member: (Int) -> Int) -> TriggerEvent {
        switch self {
        case .leaderLockRenewed(let role): .leaderLockRenewed(member(role))
        case .leaderLockAcquired(let role): .leaderLockAcquired(member(role))
        case .promotionSignalled(let role): .promotionSignalled(member(role))
        case .promoted(let role): .promoted(member(role))
        case .leaderLockReleased(let role): .leaderLockReleased(member(role))
        case .stopRequested(let role): .stopRequested(member(role))
        case .syncKeyWritten(let role): .syncKeyWritten(member(role))
        case .syncStandbyAdded(let role): .syncStandbyAdded(member(role))
        case .standbyNamesSet(let role): .standbyNamesSet(member(role))
        case .synchronousStandbyDropped(let role): .synchronousStandbyDropped(member(role))
        case .serverStarted(let role): .serverStarted(member(role))
        case .operationStep: self
        }
    }
}

extension FaultChain {
    /// Generates a random fault chain that suits the cluster settings. Returns nil if this simulation run gets no
    /// chain.
    static func generate(
        using source: inout RandomSource, dynamicConfiguration dynamic: JSONObject, latestStart: Duration
    ) -> FaultChain? {
        guard source.chance(30) else { return nil }
        let isSynchronous = dynamic["synchronous_mode"] != nil
        let links =
            isSynchronous && source.chance(80)
            ? randomLinksForSynchronousMode(&source)
            : dynamic["failsafe_mode"] != nil && source.chance(80)
                ? randomLinksForFailsafeMode(&source) : randomLinksForAnyMode(&source)
        return FaultChain(start: source.duration(.seconds(40)...latestStart), links: links)
    }

    private static func unreachabilityFault(_ source: inout RandomSource, _ role: Int) -> Fault {
        source.pick([
            .dcsPartition(role), .noResponsesFromDCS(role), .networkIsolation(role), .nodeCrash(role),
            .nodeFreeze(role),
        ])
    }

    private static func randomLinksForAnyMode(_ source: inout RandomSource) -> [Link] {
        switch source.integer(below: 3) {
        case 0:
            // The primary's PostgreSQL freezes, and there is no other fault.
            return [Link(.serverFreeze(0), for: source.duration(.seconds(60)...(.seconds(200))))]
        case 1:
            // The next leader fails immediately after taking over.
            let moment: TriggerEvent = source.pick([.leaderLockAcquired(1), .promotionSignalled(1), .promoted(1)])
            return [
                Link(unreachabilityFault(&source, 0), for: source.duration(.seconds(20)...(.seconds(90)))),
                Link(
                    startCondition: .afterEvent(moment, source.duration(.zero...(.seconds(1)))),
                    fault: unreachabilityFault(&source, 1),
                    duration: source.duration(.seconds(20)...(.seconds(90)))),
            ]
        default: return randomCrashAndRestartLinks(&source)
        }
    }

    /// The primary crashes, restarts and then becomes unreachable.
    private static func randomCrashAndRestartLinks(_ source: inout RandomSource) -> [Link] {
        [
            Link(.serverCrash(0), for: .seconds(1)),
            Link(
                startCondition: .afterEvent(.serverStarted(0), source.duration(.zero...(.seconds(2)))),
                fault: unreachabilityFault(&source, 0),
                duration: source.duration(.seconds(30)...(.seconds(100)))),
        ]
    }

    private static func randomLinksForSynchronousMode(_ source: inout RandomSource) -> [Link] {
        let long = Duration.seconds(30)...(.seconds(100))
        let gone: Fault = source.pick([.nodeCrash(1), .nodeCrash(1), .networkIsolation(1)])
        switch source.integer(below: 4) {
        case 0:
            // A synchronous standby is lost, and the primary fails as soon as its commits no longer wait for that
            // standby.
            return [
                Link(gone, for: source.duration(.seconds(15)...(.seconds(60)))),
                Link(
                    startCondition: .afterEvent(.synchronousStandbyDropped(0), .zero),
                    fault: unreachabilityFault(&source, 0),
                    duration: source.duration(long)),
            ]
        case 1:
            // In this fault chain, the primary selects a new synchronous standby that is partitioned from it and
            // receives no WAL.
            return [
                Link(.peerPartition(2), for: source.duration(.seconds(30)...(.seconds(90)))),
                Link(
                    .nodeCrash(1), after: source.duration(.seconds(2)...(.seconds(20))),
                    for: source.duration(.seconds(60)...(.seconds(150)))),
                Link(
                    startCondition: .afterEvent(.syncStandbyAdded(0), source.duration(.zero...(.seconds(1)))),
                    fault: unreachabilityFault(&source, 0),
                    duration: source.duration(long)),
            ]
        case 2: return randomCrashAndRestartLinks(&source)
        default:
            // In this fault chain, the primary adds a new synchronous standby to `/sync`, but the DCS write is delayed
            // until long after that standby has failed too.
            return [
                Link(.nodeCrash(1), for: source.duration(.seconds(60)...(.seconds(150)))),
                Link(
                    startCondition: .afterEvent(.standbyNamesSet(0), .zero),
                    fault: .delayedDCSWrites(0, source.duration(.seconds(5)...(.seconds(25)))), duration: .seconds(3)),
                Link(
                    .nodeCrash(2), after: source.duration(.milliseconds(200)...(.seconds(4))),
                    for: source.duration(.seconds(30)...(.seconds(80)))),
                Link(
                    startCondition: .afterEvent(.syncStandbyAdded(0), .zero), fault: unreachabilityFault(&source, 0),
                    duration: source.duration(long)),
            ]
        }
    }

    /// Generates a fault chain for clusters with sealed failover, in which replicas take over without waiting for the
    /// leader lock to expire.
    static func randomForSealedFailover(using source: inout RandomSource, latestStart: Duration) -> FaultChain {
        let long = source.duration(.seconds(30)...(.seconds(100)))
        let links =
            source.chance(50)
            ? [
                // One replica is lagging when the primary's host fails.
                Link(
                    .oneWayPartition(from: 0, to: source.pick([1, 2])),
                    for: source.duration(.seconds(2)...(.seconds(8)))),
                Link(.nodeCrash(0), after: source.duration(.milliseconds(200)...(.seconds(3))), for: long),
            ]
            : [
                // In this fault chain, the primary's agent is frozen or dead and cannot suspend writes. The node is
                // then isolated, and reconnects just as the replicas declare it failed.
                Link(source.pick([.agentFreeze(0), .agentCrash(0)]), for: long),
                Link(
                    .networkIsolation(0), after: source.duration(.zero...(.milliseconds(500))),
                    for: source.duration(.seconds(2)...(.milliseconds(3500)))),
            ]
        return FaultChain(start: source.duration(.seconds(40)...latestStart), links: links)
    }

    /// Generates a one-way partition in which the primary can send to the replicas but receives no responses. Full
    /// isolation follows at about the time when the replicas become free to take over.
    static func randomOneWayPartition(using source: inout RandomSource, latestStart: Duration) -> FaultChain {
        let span = source.duration(.seconds(2)...(.seconds(8)))
        return FaultChain(
            start: source.duration(.seconds(40)...latestStart),
            links: [
                Link(.noMessagesFromPeers(0), for: span + .seconds(1)),
                Link(.networkIsolation(0), after: span, for: source.duration(.seconds(10)...(.seconds(60)))),
            ])
    }

    /// Generates a fault chain in which one DCS server keeps responding after losing quorum. The chain often also
    /// isolates the primary from the replicas, because replicas that receive heartbeats do not take over.
    static func randomHungDCSServer(using source: inout RandomSource, latestStart: Duration) -> FaultChain {
        let (isLeaders, span) = (source.chance(80), source.duration(.seconds(40)...(.seconds(200))))
        let hang = Fault.hungDCSServer(ofLeader: isLeaders, led: source.chance(60))
        var links = [Link(hang, for: span)]
        if isLeaders, source.chance(70) {
            links.append(Link(.peerPartition(0), after: source.duration(.zero...(.seconds(20))), for: span))
        }
        return FaultChain(start: source.duration(.seconds(40)...latestStart), links: links)
    }

    /// Generates a DCS outage during which the primary keeps running in failsafe mode. A second fault then disrupts
    /// communication between the members.
    private static func randomLinksForFailsafeMode(_ source: inout RandomSource) -> [Link] {
        let outage = source.duration(.seconds(20)...(.seconds(120)))
        let rest = max(.seconds(1), outage - .seconds(10))
        let second: Fault = source.pick([
            .peerPartition(0), .peerPartition(1), .oneWayPartition(from: 0, to: 1), .oneWayPartition(from: 1, to: 0),
            .agentFreeze(0),
            .nodeFreeze(0), .agentCrash(0), .slowNetwork(0, .seconds(2)), .networkIsolation(0),
        ])
        return [
            Link(.dcsOutage(isForgiving: source.chance(50)), for: outage),
            Link(
                second, after: source.duration(.seconds(1)...rest), for: source.duration(.seconds(10)...(.seconds(60)))),
        ]
    }
}

extension SimulationWorld {
    /// Starts a fault chain. The chain's roles (leader, next leader, others) are resolved to members at this moment.
    func begin(_ chain: FaultChain) {
        let leader = members.firstIndex { $0.name == dcs.cluster.leader?.name } ?? 0
        let others = members.indices.filter { $0 != leader && !members[$0].isReservedForClone }
        let sync = dcs.cluster.sync
        let parts =
            [leader] + others.filter { sync.hasStandby(members[$0].name) }
            + others.filter { !sync.hasStandby(members[$0].name) }
        let links = chain.links.map { link in link.resolvingRoles { parts[min($0, parts.count - 1)] } }
        scheduleLinks(links[...])
    }

    private func scheduleLinks(_ links: ArraySlice<FaultChain.Link>) {
        guard let link = links.first else { return }
        let inject = {
            self.start(PlannedFault(fault: link.fault, start: self.now - self.startMoment, duration: link.duration))
            self.scheduleLinks(links.dropFirst())
        }
        switch link.startCondition {
        case .afterPreviousFault(.zero): inject()
        case .afterPreviousFault(let delay): schedule(after: delay, inject)
        case .afterEvent(let happening, let delay):
            triggers.append((happening, { delay == .zero ? inject() : self.schedule(after: delay, inject) }))
        }
    }
}
