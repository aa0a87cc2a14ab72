// The textual descriptions of faults and operator commands.

import PatroniClusterModel
import PatroniSupport

extension Fault {
    /// Returns the description that traces print and scenarios accept.
    func text(_ name: (Int) -> String) -> String {
        switch self {
        case .agentCrash(let member): "crash of \(name(member))'s agent"
        case .agentFreeze(let member): "\(name(member))'s agent stands still"
        case .serverCrash(let member): "crash of \(name(member))'s PostgreSQL"
        case .serverFreeze(let member): "\(name(member))'s PostgreSQL stands still"
        case .nodeCrash(let member): "crash of \(name(member))'s machine"
        case .nodeFreeze(let member): "\(name(member))'s machine stands still"
        case .networkIsolation(let member): "\(name(member)) is cut off from everybody"
        case .oneWayPartition(let from, let to): "nothing arrives from \(name(from)) at \(name(to))"
        case .dcsPartition(let member): "\(name(member)) is cut off from the store"
        case .noResponsesFromDCS(let member): "no answer of the store arrives at \(name(member))"
        case .peerPartition(let member): "\(name(member)) is cut off from the other members"
        case .noMessagesFromPeers(let member): "nothing of the other members arrives at \(name(member))"
        case .slowNetwork(let member, let extra): "\(name(member))'s network is \(extra.inSeconds) s slow"
        case .lostRequests(let member, let percent):
            "\(percent) % of \(name(member))'s requests to the store are lost"
        case .lostResponses(let member, let percent):
            "\(percent) % of the store's answers to \(name(member)) are lost"
        case .delayedDCSWrites(let member, let extra):
            "\(name(member))'s conditional writes travel \(extra.inSeconds) s"
        case .dcsOutage(let isForgiving):
            "the store is out\(isForgiving ? ", and will give every session its time again" : "")"
        case .fullDCS: "the DCS is full"
        case .slowDCS(let delay): "the store takes \(delay.inSeconds) s"
        case .hungDCSServer(let ofLeader, let led):
            "the store's server that \(ofLeader ? "the leader" : "a standby") uses hangs\(led ? ", which led the others" : "")"
        case .stalledDisk(let member): "\(name(member))'s disk stands still"
        case .refusedLogin(let member): "\(name(member))'s PostgreSQL refuses its agent's login"
        case .longReplay(let member, let span): "\(name(member))'s PostgreSQL has \(span.inSeconds) s to replay"
        case .clonedHost(let member, let offline):
            "a clone of \(name(member))'s host runs" + (offline > .zero ? ", offline for \(offline.inSeconds) s" : "")
        case .otherClusterAtPeerAddresses(let member): "\(name(member)) reaches another cluster at its peers' addresses"
        case .dcsRestore, .dcsRollback: "a backup of the DCS ages"
        case .commandCrash: "the operator's commands are killed"
        case .commandFreeze: "the operator's commands are frozen"
        case .abortRequest: "a request to cancel the plan"
        case .stalledReplay(let member): "\(name(member))'s replay stalls"
        case .slowReception(let member, let rate): "\(name(member)) receives \(rate) bytes of WAL per second"
        case .restoredReplica(let member): "a backup of \(name(member)) ages"
        case .batch(let member): "a batch with many subtransactions on \(name(member))"
        case .slowCrashRecovery(let member, let span): "\(name(member))'s crash recovery takes \(span.inSeconds) s"
        case .backupToRepository(let member): "a backup of \(name(member)) to the repository"
        case .lostDisk(let member): "loss of \(name(member))'s disk"
        case .switchoverRequest(let member): "a request for a \(OperatorCommand.switchover(to: member).text(name))"
        case .restartRequest(let member): "a request to restart \(name(member))"
        case .siteLoss(let member): "loss of \(name(member))'s site"
        case .sitePartition(let member): "partition of \(name(member))'s site"
        case .remoteSitePartition: "the remote site is cut off"
        }
    }
}

extension OperatorCommand {
    func text(_ name: (Int) -> String) -> String {
        switch self {
        case .switchover(let candidate): "switchover\(candidate.map { " to \(name($0))" } ?? "")"
        case .switchoverToSite(let site): "switchover to site \(site)"
        case .failover(let candidate): "failover to \(name(candidate))"
        case .restart(let member): "restart \(name(member))"
        case .reinitialize(let member, let force): "reinit \(name(member))\(force ? ", force" : "")"
        case .operation(let kind, let host): "\(kind.name), from \(name(host))'s host"
        case .pause: "pause"
        case .resume: "resume"
        case .configure(let values): "configure \(values.text())"
        case .setTags(let member, let tags): "tags of \(name(member)): \(tags.text())"
        case .stopAgent(let member, let delay): "\(name(member))'s agent is stopped for \(delay.inSeconds) s"
        case .promoteCluster: "promote-cluster"
        case .demoteCluster(let toRemote): "demote-cluster, \(toRemote ? "to the other site" : "to an archive")"
        }
    }
}
