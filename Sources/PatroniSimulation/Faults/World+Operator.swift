// Executes operator commands on a simulated cluster, as patronictl does.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniLoop
import PatroniPorts
import PatroniSupport

extension World {
    func carryOut(_ command: OperatorCommand) {
        statistics.commands += 1
        trace.note(now, .operatorCommand, "command", statistics.commands)
        trace.say(now, .operatorCommand, describe(command))
        switch command {
        case .switchover(let candidate): request(from: store.cluster.leader?.name, to: candidate)
        case .failover(let candidate): request(from: nil, to: candidate)
        case .restart(let member): restart(member)
        case .reinitialize(let member, let force): reinitialize(member, force: force)
        case .pause: patchConfiguration(["pause": true])
        case .resume: patchConfiguration(["pause": nil])
        case .configure(let values): patchConfiguration(values)
        case .tag(let member, let tags): tag(member, tags)
        case .stopAgent(let member, let delay): stopAgent(member, startAfter: delay)
        case .promoteCluster: promoteCluster()
        case .demoteCluster(let toRemote): demoteCluster(toRemote: toRemote)
        }
    }

    private func describe(_ command: OperatorCommand) -> String { command.words { members[$0].name.text } }

    /// Writes a failover request after the same checks as the REST API.
    private func request(from leader: MemberName?, to candidate: Int?) {
        let name = candidate.map { members[$0].name }
        guard name != nil || leader != nil, name != leader || leader == nil, !storeTrouble.isOut else { return }
        if store.cluster.configuration?.values["pause"] == true, name == nil { return }
        let request = FailoverRequest(leader: leader, candidate: name)
        change { $0.put(ClusterKey.failover, request.json.text()) }
        if leader == nil, let candidate { checks.operatorFailsOver(to: candidate) }
    }

    func patchConfiguration(_ values: JSONObject) {
        guard !storeTrouble.isOut, let stored = store.cluster.configuration else { return }
        var all = stored.values
        all.apply(patch: values)
        guard all != stored.values else { return }
        change { $0.put(ClusterKey.configuration, all.text()) }
    }

    private func restart(_ member: Int) {
        guard let life = members[member].life, !life.isFrozen, let agent = life.agent else { return }
        life.operatorJobs += 1
        Task { @Sendable [number = life.number] in
            _ = await agent.restart(RestartRequest())
            self.lives[number].operatorJobs -= 1
        }
    }

    private func reinitialize(_ member: Int, force: Bool) {
        guard let life = members[member].life, !life.isFrozen, let agent = life.agent else { return }
        life.operatorJobs += 1
        Task { @Sendable [number = life.number] in
            _ = await agent.reinitialize(force: force, fromLeader: false)
            // The base backup continues after the request returns. Jobs that the agent starts by itself are subject to
            // the usual checks.
            self.lives[number].operatorJobs -= 1
        }
    }

    /// Removes the bootstrap claim of a member that died while bootstrapping. As in Patroni, the other members cannot
    /// tell whether it is still working, so the operator runs `patronictl remove`.
    func removeAbandonedClaim() {
        guard store.cluster.initialize == .inProgress, !storeTrouble.isOut,
            !store.cluster.members.contains(where: { $0.state == .initializing }),
            members.allSatisfy({ $0.copy == nil && fleet.directory(of: ServerID($0.index)) == .empty })
        else { return }
        statistics.commands += 1
        trace.note(now, .operatorCommand, "remove")
        trace.say(now, .operatorCommand, "remove: nobody creates the cluster any more")
        change { $0.deleteAll() }
    }

    func tag(_ member: Int, _ tags: JSONObject) {
        members[member].tags = tags
        guard let life = members[member].life, let agent = life.agent else { return }
        Task { @Sendable in await agent.requestReload() }
    }
}
