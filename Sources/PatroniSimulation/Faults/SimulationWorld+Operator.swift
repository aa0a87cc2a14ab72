// Executes operator commands on a simulated cluster, as patronictl does.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniLoop
import PatroniPorts
import PatroniSupport

extension SimulationWorld {
    func execute(_ command: OperatorCommand) {
        statistics.operatorCommandCount += 1
        trace.addToHash(now, .operatorCommand, "command", statistics.operatorCommandCount)
        trace.log(now, .operatorCommand, describe(command))
        switch command {
        case .switchover(let candidate): requestFailover(from: dcs.cluster.leader?.name, to: candidate)
        case .switchoverToSite(let site): requestFailover(from: dcs.cluster.leader?.name, to: nil, in: site)
        case .failover(let candidate): requestFailover(from: nil, to: candidate)
        case .restart(let member): restart(member)
        case .reinitialize(let member, let force): reinitialize(member, force: force)
        case .pause: patchConfiguration(["pause": true])
        case .resume: patchConfiguration(["pause": nil])
        case .configure(let values): patchConfiguration(values)
        case .setTags(let member, let tags): setTags(member, tags)
        case .stopAgent(let member, let delay): stopAgent(member, startAfter: delay)
        case .operation(let kind, let host): startOperation(kind, on: host)
        case .promoteCluster: promoteCluster()
        case .demoteCluster(let toRemote): demoteCluster(toRemote: toRemote)
        }
    }

    private func describe(_ command: OperatorCommand) -> String { command.text { members[$0].name.text } }

    /// Writes a failover request after the same checks as the REST API.
    private func requestFailover(from leader: MemberName?, to candidate: Int?, in site: Site? = nil) {
        let name = candidate.map { members[$0].name }
        guard name != nil || leader != nil, name != leader || leader == nil, !dcsFaults.isDown else { return }
        if dcs.cluster.configuration?.values["pause"] == true, name == nil { return }
        let request = FailoverRequest(leader: leader, candidate: name, site: site)
        mutateDCS { $0.put(ClusterKey.failover, request.json.text()) }
        if leader == nil, let candidate { invariantChecker.recordManualFailover(to: candidate) }
    }

    func patchConfiguration(_ values: JSONObject) {
        guard !dcsFaults.isDown, let stored = dcs.cluster.configuration else { return }
        var all = stored.values
        all.apply(patch: values)
        guard all != stored.values else { return }
        mutateDCS { $0.put(ClusterKey.configuration, all.text()) }
    }

    private func restart(_ member: Int) {
        guard let agentProcess = members[member].agentProcess, !agentProcess.isFrozen, let agent = agentProcess.agent
        else {
            return
        }
        agentProcess.operatorJobCount += 1
        Task { @Sendable [number = agentProcess.number] in
            _ = await agent.restart(RestartRequest())
            self.agentProcesses[number].operatorJobCount -= 1
        }
    }

    private func reinitialize(_ member: Int, force: Bool) {
        guard let agentProcess = members[member].agentProcess, !agentProcess.isFrozen, let agent = agentProcess.agent
        else {
            return
        }
        agentProcess.operatorJobCount += 1
        Task { @Sendable [number = agentProcess.number] in
            _ = await agent.reinitialize(ReinitRequest(isForced: force))
            // Stop counting the operator's request as active, although the base backup continues. The invariant checks
            // then apply again to whatever the agent starts next.
            self.agentProcesses[number].operatorJobCount -= 1
        }
    }

    /// Removes the `/initialize` key of a member that died while bootstrapping. As in Patroni, the other members cannot
    /// tell whether the bootstrap is still running, so the operator runs `patronictl remove`.
    func removeAbandonedInitializeKey() {
        guard dcs.cluster.initialize == .inProgress, !dcsFaults.isDown,
            !dcs.cluster.members.contains(where: { $0.state == .initializing }),
            members.allSatisfy({ $0.baseBackupID == nil && postgresServers.directory(of: ServerID($0.index)) == .empty }
            )
        else { return }
        statistics.operatorCommandCount += 1
        trace.addToHash(now, .operatorCommand, "remove")
        trace.log(now, .operatorCommand, "remove: nobody creates the cluster any more")
        mutateDCS { $0.deleteAll() }
    }

    func setTags(_ member: Int, _ tags: JSONObject) {
        members[member].tags = tags
        guard let agentProcess = members[member].agentProcess, let agent = agentProcess.agent else { return }
        Task { @Sendable in await agent.requestReload() }
    }
}
