// Starts and ends faults.

import PatroniClusterModel
import PatroniSupport

extension SimulationWorld {
    /// Schedules all events that the agents do not cause.
    func schedulePlannedEvents() {
        for index in members.indices {
            schedule(at: startMoment + (plan.startsAgentsSimultaneously ? .zero : .milliseconds(index * 150))) {
                self.startAgent(index)
            }
        }
        for (from, to) in members.indices.flatMap(linksToOtherSites) {
            network.setDistance(from: from, to: to, .milliseconds(10))
            updateReplicationLink(from: from, to: to)
        }
        if plan.hasRemoteSite { startRemote() }
        for planned in plan.faults { schedule(at: startMoment + planned.start) { self.startOrAwaitTrigger(planned) } }
        for chain in [plan.faultChain, plan.dcsFaultChain, plan.incidentFaultChain].compactMap(\.self)
            + plan.operationFaultChains
        {
            schedule(at: startMoment + chain.start) { self.begin(chain) }
        }
        for planned in plan.commands { schedule(at: startMoment + planned.at) { self.execute(planned.command) } }
        schedule(at: startMoment + plan.faultsEnd) { self.restoreNormalOperation() }
        schedule(at: startMoment + plan.recoveryDeadline) { self.invariantChecker.checkFinalState(self) }
    }

    private func startOrAwaitTrigger(_ planned: PlannedFault) {
        guard let ambush = planned.trigger else { return start(planned) }
        triggers.append((ambush, { self.start(planned) }))
    }

    func start(_ planned: PlannedFault) {
        // A fault that starts late is shortened or skipped, because everything must work from `faultsEnd` on.
        let lasts = min(planned.duration, startMoment + plan.faultsEnd - now)
        guard lasts > .zero else { return }
        statistics.faults += 1
        trace.addToHash(now, .fault, "fault", statistics.faults)
        trace.log(now, .fault, "\(describe(planned.fault)) for \(lasts.inSeconds) s")
        activeFaults += 1
        set(planned.fault, isOn: true)
        schedule(after: lasts) {
            self.activeFaults -= 1
            self.trace.log(self.now, .fault, "\(self.describe(planned.fault)) is over")
            self.set(planned.fault, isOn: false)
        }
    }

    private func set(_ fault: Fault, isOn: Bool) {
        switch fault {
        case .agentCrash(let member): setAgentDown(member, isOn)
        case .agentFreeze(let member): setAgentFrozen(member, isOn)
        case .serverCrash(let member): if isOn { killServer(member) }
        case .serverFreeze(let member): setProcessesFrozen(member, isOn)
        case .nodeCrash(let member): setNodeDown(member, isOn)
        case .nodeFreeze(let member):
            members[member].hostFreezeCount += isOn ? 1 : -1
            if !isOn { runFencerAfterHostFreeze(member) }
            setAgentFrozen(member, isOn)
            setServerFrozen(member, isOn)
        case .networkIsolation(let member): setUnreachable(member, isOn)
        case .oneWayPartition(let from, let to): setBlocked([(.member(from), .member(to))], isOn)
        case .dcsPartition(let member): setBlocked(dcsLinks(member), isOn)
        case .noResponsesFromDCS(let member): setBlocked([(.dcs, .member(member))], isOn)
        case .peerPartition(let member): setBlocked(peerLinks(member), isOn)
        case .noMessagesFromPeers(let member):
            setBlocked(peerLinks(member).filter { $0.1 == .member(member) }, isOn)
        case .slowNetwork(let member, let extra): addNetworkDelay(member, isOn ? extra : .zero - extra)
        case .lostRequests(let member, let percent): dcsFaults.requestLossPercentByMember[member] = isOn ? percent : nil
        case .lostResponses(let member, let percent):
            dcsFaults.responseLossPercentByMember[member] = isOn ? percent : nil
        case .delayedDCSWrites(let member, let extra): dcsFaults.writeDelayByMember[member] = isOn ? extra : nil
        case .dcsOutage(let isForgiving): setDCSOutage(isOn: isOn, renewsSessions: isForgiving)
        case .fullDCS: dcsFaults.isFull = isOn
        case .slowDCS(let delay): dcsFaults.extraLatency += isOn ? delay : .zero - delay
        case .hungDCSServer(let ofLeader, let led):
            setDCSServerHung(fault, usedByLeader: ofLeader, wasRaftLeader: led, isOn: isOn)
        case .stalledDisk(let member): setDiskStalled(member, isOn)
        case .refusedLogin(let member): members[member].loginFaultCount += isOn ? 1 : -1
        case .longReplay(let member, let span): members[member].replayDuration = isOn ? span : .zero
        case .clonedHost(let member, let offline):
            if isOn { bootClone(of: member, offline: offline) } else { powerOffClone() }
        case .otherClusterAtPeerAddresses(let member):
            members[member].reachesOtherCluster = isOn
            setUnreachable(member, isOn)
        case .dcsRestore(let restore): if isOn { dcsFaults.backup = dcs } else { restoreDCS(restore) }
        case .stalledReplay(let member): postgresServers.setReplayStalled(isOn, ServerID(member), at: now)
        case .slowReception(let member, let rate):
            members[member].receptionFaultCount += isOn ? 1 : -1
            postgresServers.setReceptionRate(
                members[member].receptionFaultCount > 0 ? rate : nil, on: ServerID(member), at: now)
        case .restoredReplica(let member): if isOn { backUpReplica(member) } else { restoreReplica(member) }
        case .batch(let member): postgresServers.setBatchRunning(isOn, on: ServerID(member), at: now)
        case .slowCrashRecovery(let member, let span): members[member].crashRecoveryDuration = isOn ? span : nil
        case .backupToRepository(let member): if isOn { backUpToRepository(member) }
        case .lostDisk(let member):
            setNodeDown(member, isOn)
            if isOn { loseDisk(member) }
        case .switchoverRequest(let member): if isOn, dcs.cluster.leader != nil { execute(.switchover(to: member)) }
        case .restartRequest(let member): if isOn { execute(.restart(member)) }
        case .remoteSitePartition: setBlocked(members.indices.flatMap(remoteLinks), isOn)
        case .commandCrash: if isOn { killCommands() }
        case .commandFreeze: setCommandsFrozen(isOn)
        case .abortRequest: if isOn { abortOperation() }
        case .dcsRollback: if isOn { dcsFaults.backup = dcs } else { rollBackDCS() }
        case .siteLoss(let member): setSiteDown(of: member, isPoweredOff: true, isOn)
        case .sitePartition(let member): setSiteDown(of: member, isPoweredOff: false, isOn)
        }
    }

    func describe(_ fault: Fault) -> String { fault.text { members[$0].name.text } }

    // MARK: Hosts

    private func setNodeDown(_ member: Int, _ isOn: Bool) {
        if isOn { crashNode(member) }
        setAgentDown(member, isOn)
        setUnreachable(member, isOn)
    }

    private func setAgentDown(_ member: Int, _ isOn: Bool) {
        members[member].agentDownCount += isOn ? 1 : -1
        if isOn, let agentProcess = members[member].agentProcess {
            kill(agentProcess)
        } else if members[member].agentDownCount == 0 {
            schedule(after: random.duration(.milliseconds(100)...(.seconds(2)))) { self.startAgent(member) }
        }
    }

    private func setAgentFrozen(_ member: Int, _ isOn: Bool) {
        members[member].agentFreezeCount += isOn ? 1 : -1
        guard let agentProcess = members[member].agentProcess, !agentProcess.isDead else { return }
        if members[member].agentFreezeCount > 0 { agentProcess.isFrozen = true } else { agentProcess.thaw() }
    }

    /// Freezes or unfreezes the running postmaster and its children. If they are killed, the fault ends, and a
    /// restarted PostgreSQL runs normally.
    private func setProcessesFrozen(_ member: Int, _ isOn: Bool) {
        if !isOn, members[member].freezesEndedByKillCount > 0 {
            members[member].freezesEndedByKillCount -= 1
            return
        }
        members[member].processFreezeCount += isOn ? 1 : -1
        setServerFrozen(member, isOn)
    }

    func clearProcessFreezes(_ member: Int) {
        while members[member].processFreezeCount > 0 {
            members[member].processFreezeCount -= 1
            members[member].freezesEndedByKillCount += 1
            setServerFrozen(member, false)
        }
    }

    /// Suspends or resumes the server's processes on behalf of the agent.
    func setSuspended(_ member: Int, _ isHeld: Bool) {
        guard members[member].isSuspended != isHeld else { return }
        members[member].isSuspended = isHeld
        setServerFrozen(member, isHeld)
    }

    private func setServerFrozen(_ member: Int, _ isOn: Bool) {
        members[member].serverFreezeCount += isOn ? 1 : -1
        postgresServers.setFrozen(members[member].serverFreezeCount > 0, ServerID(member), at: now)
    }

    private func setDiskStalled(_ member: Int, _ isOn: Bool) {
        members[member].diskStallCount += isOn ? 1 : -1
        if !members[member].isDiskStalled, members[member].isKillPending {
            members[member].isKillPending = false
            killServer(member)
        }
        postgresServers.setDiskStalled(members[member].isDiskStalled, ServerID(member), at: now)
    }

    private func crashNode(_ member: Int) {
        members[member].rebootCount += 1
        // The lease file is valid for only one boot.
        members[member].persistedLease = nil
        killServer(member)
        // The base backup dies with the host, and the operator removes the incomplete copy.
        if members[member].baseBackupID != nil {
            members[member].baseBackupID = nil
            try? postgresServers.removeData(on: ServerID(member), at: now)
        }
    }

    private func backUpReplica(_ member: Int) {
        postgresServers.advance(to: now)
        let server = postgresServers[ServerID(member)]
        members[member].backup = server.phase == .standby ? server.files : nil
    }

    /// Rebuilds the node from its backup, unless it has become the leader, whose commits might have no second copy.
    private func restoreReplica(_ member: Int) {
        postgresServers.advance(to: now)
        let name = members[member].name
        guard let backup = members[member].backup, postgresServers[ServerID(member)].phase == .standby,
            dcs.cluster.leaderName != name, dcs.cluster.sync.leader != name
        else { return }
        set(.nodeCrash(member), isOn: true)
        if !postgresServers[ServerID(member)].hasPostmaster {
            postgresServers.restore(backup, on: ServerID(member))
            (members[member].seal, members[member].lastSeenDCSState) = (nil, nil)
        }
        set(.nodeCrash(member), isOn: false)
    }

    // MARK: Network

    private func peerLinks(_ member: Int) -> [(NetworkNode, NetworkNode)] {
        members.indices.filter { $0 != member }.flatMap { other in
            [
                (NetworkNode.member(member), NetworkNode.member(other)),
                (NetworkNode.member(other), NetworkNode.member(member)),
            ]
        }
    }

    private func dcsLinks(_ member: Int) -> [(NetworkNode, NetworkNode)] {
        [(.member(member), .dcs), (.dcs, .member(member))]
    }

    private func setUnreachable(_ member: Int, _ isOn: Bool) {
        setBlocked(peerLinks(member) + dcsLinks(member) + remoteLinks(member), isOn)
    }

    private func setBlocked(_ ways: [(NetworkNode, NetworkNode)], _ isOn: Bool) {
        for (from, to) in ways {
            if isOn { network.block(from: from, to: to) } else { network.unblock(from: from, to: to) }
            updateReplicationLink(from: from, to: to)
        }
        if !isOn { closeStuckWatches() }
    }

    private func addNetworkDelay(_ member: Int, _ extra: Duration) {
        for (from, to) in peerLinks(member) + dcsLinks(member) {
            network.addDelay(from: from, to: to, by: extra)
            updateReplicationLink(from: from, to: to)
        }
    }

    private func updateReplicationLink(from: NetworkNode, to: NetworkNode) {
        guard let source = server(at: from), let target = server(at: to) else { return }
        postgresServers.setLink(
            from: source, to: target, isOpen: network.isOpen(from: from, to: to),
            latency: .milliseconds(1) + network.delay(from: from, to: to), at: now)
    }

    private func server(at node: NetworkNode) -> ServerID? {
        switch node {
        case .member(let index): ServerID(index)
        case .remoteSite: remoteSiteServer
        case .dcs: nil
        }
    }

    // MARK: Sites

    private func linksToOtherSites(_ member: Int) -> [(NetworkNode, NetworkNode)] {
        members.indices.filter { plan.members[$0].site != plan.members[member].site }.flatMap { other in
            [(NetworkNode.member(member), NetworkNode.member(other)), (.member(other), .member(member))]
        }
    }

    /// Powers off or partitions the site of `member`, together with the DCS servers in it.
    private func setSiteDown(of member: Int, isPoweredOff: Bool, _ isOn: Bool) {
        guard let site = plan.members[member].site else { return }
        let before = sites
        if isPoweredOff {
            sites.lossCounts[site, default: 0] += isOn ? 1 : -1
        } else {
            sites.partitionCounts[site, default: 0] += isOn ? 1 : -1
        }
        for index in members.indices {
            guard let own = plan.members[index].site else { continue }
            if own == site {
                if isPoweredOff {
                    set(.nodeCrash(index), isOn: isOn)
                } else {
                    setBlocked(linksToOtherSites(index), isOn)
                }
            }
            if sites.reachesDCSQuorum(from: own) != before.reachesDCSQuorum(from: own) {
                setBlocked(dcsLinks(index), isOn)
            }
        }
        if sites.hasDCSQuorum != before.hasDCSQuorum {
            setDCSOutage(isOn: isOn, renewsSessions: true)
        } else if isOn, random.pick(sites.dcsServers) == site {
            // The site had the leader of the DCS, so the other servers hold an election.
            let election = random.duration(.seconds(1)...(.seconds(2)))
            start(PlannedFault(fault: .dcsOutage(isForgiving: true), start: now - startMoment, duration: election))
        }
    }

    // MARK: DCS

    func setDCSOutage(isOn: Bool, renewsSessions isForgiving: Bool) {
        dcsFaults.activeOutageCount += isOn ? 1 : -1
        guard !isOn, !dcsFaults.isDown else {
            for member in members { member.agentProcess?.watchStream.isStuck = true }
            return
        }
        let held = dcsFaults.bufferedRequests
        dcsFaults.bufferedRequests = []
        if isForgiving {
            // The DCS servers elect a new leader.
            dcsFaults.raftTerm += 1
            dcs.renewAllSessions(at: now)
        } else {
            for request in held { request() }
        }
        mutateDCS { _ in }
        closeStuckWatches()
    }

    // MARK: End of all faults

    /// Reverts tags and maintenance mode, as the operator would after all faults have ended.
    private func restoreNormalOperation() {
        triggers = []
        trace.addToHash(now, .simulator, "healed")
        trace.log(now, .simulator, "from now on everything works")
        for index in members.indices {
            if !members[index].tags.isEmpty, !members[index].isReservedForClone { setTags(index, [:]) }
            if members[index].agentProcess == nil { startAgent(index) }
        }
        // End maintenance mode 1 ms later, because a DCS outage that ends at the same time might be processed after
        // this event.
        schedule(after: .milliseconds(1)) { self.patchConfiguration(["pause": nil]) }
        // Wait 20 s before removing a `/initialize` key left by a failed bootstrap, so that restarted agents can first
        // publish their state.
        schedule(after: .seconds(20)) { self.removeAbandonedInitializeKey() }
        if repositoryBackup != nil {
            schedule(after: .seconds(90)) { self.failOverIfLostDiskLeftNoCandidate() }
            schedule(after: .seconds(150)) { self.reinitializeReplicasOlderThanRestoredPrimary() }
        }
        invariantChecker.beginConvergenceChecks(self)
    }
}
