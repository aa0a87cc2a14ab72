// Starts and ends faults.

import PatroniClusterModel
import PatroniSupport

extension World {
    /// Schedules all events that the agents do not cause.
    func prepare() {
        for index in members.indices {
            at(begin + (plan.startsTogether ? .zero : .milliseconds(index * 150))) { self.startAgent(index) }
        }
        if plan.hasRemote { startRemote() }
        for planned in plan.faults { at(begin + planned.start) { self.arm(planned) } }
        for chain in [plan.chain, plan.storeChain, plan.incident].compactMap(\.self) {
            at(begin + chain.start) { self.begin(chain) }
        }
        for planned in plan.commands { at(begin + planned.at) { self.carryOut(planned.command) } }
        at(begin + plan.healed) { self.heal() }
        at(begin + plan.judged) { self.checks.atTheEnd(self) }
    }

    private func arm(_ planned: PlannedFault) {
        guard let ambush = planned.ambush else { return start(planned) }
        ambushes.append((ambush, { self.start(planned) }))
    }

    func start(_ planned: PlannedFault) {
        // A fault that starts late is shortened or skipped, because everything must work from `faultsEnd` on.
        let lasts = min(planned.lasts, begin + plan.healed - now)
        guard lasts > .zero else { return }
        statistics.faults += 1
        trace.note(now, .fault, "fault", statistics.faults)
        trace.say(now, .fault, "\(describe(planned.fault)) for \(lasts.inSeconds) s")
        activeFaults += 1
        set(planned.fault, isOn: true)
        after(lasts) {
            self.activeFaults -= 1
            self.trace.say(self.now, .fault, "\(self.describe(planned.fault)) is over")
            self.set(planned.fault, isOn: false)
        }
    }

    private func set(_ fault: Fault, isOn: Bool) {
        switch fault {
        case .agentCrash(let member): setDown(member, isOn)
        case .agentFreeze(let member): setFrozen(member, isOn)
        case .serverCrash(let member): if isOn { killServer(member) }
        case .serverFreeze(let member): setProcessesFrozen(member, isOn)
        case .nodeCrash(let member):
            if isOn { crashNode(member) }
            setDown(member, isOn)
            setUnreachable(member, isOn)
        case .nodeFreeze(let member):
            if !isOn { wakeFencer(member) }
            setFrozen(member, isOn)
            setServerFrozen(member, isOn)
        case .isolation(let member): setUnreachable(member, isOn)
        case .oneWay(let from, let to): setBlocked([(.member(from), .member(to))], isOn)
        case .storeCut(let member): setBlocked(storePair(member), isOn)
        case .deafToStore(let member): setBlocked([(.store, .member(member))], isOn)
        case .peersCut(let member): setBlocked(pairs(member), isOn)
        case .deafToPeers(let member):
            setBlocked(pairs(member).filter { $0.1 == .member(member) }, isOn)
        case .slowNetwork(let member, let extra): setSlow(member, isOn ? extra : .zero - extra)
        case .lostRequests(let member, let percent): storeTrouble.lostRequests[member] = isOn ? percent : nil
        case .lostAnswers(let member, let percent): storeTrouble.lostAnswers[member] = isOn ? percent : nil
        case .strayWrites(let member, let extra): storeTrouble.strayWrites[member] = isOn ? extra : nil
        case .storeOutage(let isForgiving): setOutage(isOn, isForgiving)
        case .slowStore(let delay): storeTrouble.delay += isOn ? delay : .zero - delay
        case .hungStoreServer(let ofLeader, let led): setHung(fault, ofLeader: ofLeader, led: led, isOn)
        case .stalledDisk(let member): setDiskStalled(member, isOn)
        case .refusedLogin(let member): members[member].reasonsToRefuse += isOn ? 1 : -1
        case .longReplay(let member, let span): members[member].replayTakes = isOn ? span : .zero
        case .clone(let member, let offline):
            if isOn { bootClone(of: member, offline: offline) } else { powerOffClone() }
        case .reusedAddresses(let member):
            members[member].reachesOtherCluster = isOn
            setUnreachable(member, isOn)
        case .storeRestore(let restore): if isOn { storeTrouble.backup = store } else { restoreStore(restore) }
        case .stalledReplay(let member): fleet.setReplayStalled(isOn, ServerID(member), at: now)
        case .remoteCut: setBlocked(members.indices.flatMap(remotePair), isOn)
        }
    }

    func describe(_ fault: Fault) -> String { fault.words { members[$0].name.text } }

    // MARK: Hosts

    private func setDown(_ member: Int, _ isOn: Bool) {
        members[member].reasonsToBeDown += isOn ? 1 : -1
        if isOn, let life = members[member].life {
            kill(life)
        } else if members[member].reasonsToBeDown == 0 {
            after(chance.duration(.milliseconds(100)...(.seconds(2)))) { self.startAgent(member) }
        }
    }

    private func setFrozen(_ member: Int, _ isOn: Bool) {
        members[member].reasonsToBeFrozen += isOn ? 1 : -1
        guard let life = members[member].life, !life.isDead else { return }
        if members[member].reasonsToBeFrozen > 0 { life.isFrozen = true } else { life.thaw() }
    }

    /// Freezes only the current postmaster and its children. Killing them ends the fault, and the next server's
    /// processes run normally.
    private func setProcessesFrozen(_ member: Int, _ isOn: Bool) {
        if !isOn, members[member].killedWhileFrozen > 0 {
            members[member].killedWhileFrozen -= 1
            return
        }
        members[member].reasonsOfProcessesToBeFrozen += isOn ? 1 : -1
        setServerFrozen(member, isOn)
    }

    func frozenProcessesAreGone(_ member: Int) {
        while members[member].reasonsOfProcessesToBeFrozen > 0 {
            members[member].reasonsOfProcessesToBeFrozen -= 1
            members[member].killedWhileFrozen += 1
            setServerFrozen(member, false)
        }
    }

    /// Suspends or resumes the server's processes on behalf of the agent.
    func setHeld(_ member: Int, _ isHeld: Bool) {
        guard members[member].isHeld != isHeld else { return }
        members[member].isHeld = isHeld
        setServerFrozen(member, isHeld)
    }

    private func setServerFrozen(_ member: Int, _ isOn: Bool) {
        members[member].reasonsOfServerToBeFrozen += isOn ? 1 : -1
        fleet.setFrozen(members[member].reasonsOfServerToBeFrozen > 0, ServerID(member), at: now)
    }

    private func setDiskStalled(_ member: Int, _ isOn: Bool) {
        members[member].reasonsOfDiskToStall += isOn ? 1 : -1
        if !members[member].isDiskStalled, members[member].isPutDown {
            members[member].isPutDown = false
            killServer(member)
        }
        fleet.setDiskStalled(members[member].isDiskStalled, ServerID(member), at: now)
    }

    private func crashNode(_ member: Int) {
        members[member].boots += 1
        killServer(member)
        // The base backup dies with the host, and the operator removes the incomplete copy.
        if members[member].copy != nil {
            members[member].copy = nil
            try? fleet.removeData(on: ServerID(member), at: now)
        }
    }

    // MARK: Network

    private func pairs(_ member: Int) -> [(Node, Node)] {
        members.indices.filter { $0 != member }.flatMap { other in
            [(Node.member(member), Node.member(other)), (Node.member(other), Node.member(member))]
        }
    }

    private func storePair(_ member: Int) -> [(Node, Node)] { [(.member(member), .store), (.store, .member(member))] }

    private func setUnreachable(_ member: Int, _ isOn: Bool) {
        setBlocked(pairs(member) + storePair(member) + remotePair(member), isOn)
    }

    private func setBlocked(_ ways: [(Node, Node)], _ isOn: Bool) {
        for (from, to) in ways {
            if isOn { network.block(from, to) } else { network.unblock(from, to) }
            applyLink(from, to)
        }
        if !isOn { resumeWatches() }
    }

    private func setSlow(_ member: Int, _ extra: Duration) {
        for (from, to) in pairs(member) + storePair(member) {
            network.slow(from, to, by: extra)
            applyLink(from, to)
        }
    }

    private func applyLink(_ from: Node, _ to: Node) {
        guard let source = server(at: from), let target = server(at: to) else { return }
        fleet.setLink(
            from: source, to: target, isOpen: network.isOpen(from, to),
            latency: .milliseconds(1) + network.delay(from, to), at: now)
    }

    private func server(at node: Node) -> ServerID? {
        switch node {
        case .member(let index): ServerID(index)
        case .remote: remote
        case .store: nil
        }
    }

    // MARK: DCS

    func setOutage(_ isOn: Bool, _ isForgiving: Bool) {
        storeTrouble.outages += isOn ? 1 : -1
        guard !isOn, !storeTrouble.isOut else {
            for member in members { member.life?.stream.isStuck = true }
            return
        }
        let held = storeTrouble.held
        storeTrouble.held = []
        if isForgiving {
            // The DCS servers elect a new leader.
            storeTrouble.term += 1
            store.extendAll(at: now)
        } else {
            for request in held { request() }
        }
        change { _ in }
        resumeWatches()
    }

    // MARK: End of all faults

    /// Reverts tags and maintenance mode, as the operator would after all faults have ended.
    private func heal() {
        ambushes = []
        trace.note(now, .world, "healed")
        trace.say(now, .world, "from now on everything works")
        for index in members.indices {
            if !members[index].tags.isEmpty, !members[index].isSpare { tag(index, [:]) }
            if members[index].life == nil { startAgent(index) }
        }
        // The delay is needed because an outage that ends at the same time might be processed after this event.
        after(.milliseconds(1)) { self.patchConfiguration(["pause": nil]) }
        // After this delay, agents that have just returned have written their state to the DCS.
        after(.seconds(20)) { self.removeAbandonedClaim() }
        checks.healed(self)
    }
}
