// Outages: reboots of all nodes, slow crash recovery, standbys without a snapshot and the loss of the leader's disk.

import PatroniSupport

extension SimulationPlan {
    private typealias Link = FaultChain.Link

    /// A downtime that outlasts ``OutageCheck/timeLimit``, so that the other members must not wait for the node.
    private static let longDowntime = OutageCheck.timeLimit + .seconds(60)

    /// Adds one outage. The seed modulo 4 selects it, and two runs in three have no other fault.
    mutating func addOutage(latestStart: Duration) {
        var source = RandomSource(seed: seed &+ 0x510E_527F_ADE6_82D1)
        isApplicationIdle = false
        if source.chance(67) { removeOtherFaults(keepingOneMember: seed % 4 < 2 && source.chance(10)) }
        let links =
            switch seed % 4 {
            case 0: planPowerLoss(&source, duringBatch: true, recoversSlowly: source.chance(25))
            case 1: planPowerLoss(&source, duringBatch: source.chance(25), recoversSlowly: true)
            case 2: planLossOfLeaderDisk(&source)
            default: planStandbyRestartDuringBatch(&source)
            }
        let start = source.duration(.seconds(60)...(hasOnlyOutage ? .seconds(80) : latestStart))
        incidentFaultChain = FaultChain(start: start, links: links)
        let extra = max(.zero, start + Self.duration(of: links) - faultsEnd)
        (faultsEnd, recoveryDeadline, totalDuration) = (
            faultsEnd + extra, recoveryDeadline + extra, totalDuration + extra
        )
    }

    private mutating func removeOtherFaults(keepingOneMember: Bool) {
        hasOnlyOutage = true
        (faults, commands, faultChain, dcsFaultChain) = ([], [], nil, nil)
        if keepingOneMember { members = [members[0]] }
        for index in members.indices { members[index].tags = [:] }
        // A single member in strict mode never commits.
        if keepingOneMember { dynamicConfiguration["synchronous_mode_strict"] = nil }
    }

    private static func duration(of links: [Link]) -> Duration {
        var (start, end) = (Duration.zero, Duration.zero)
        for link in links {
            if case .afterPreviousFault(let delay) = link.startCondition { start += delay }
            end = max(end, start + link.duration)
        }
        return end
    }

    /// The leader's node or all nodes lose power while the replicas lag slightly, with or without the DCS. The nodes boot
    /// before or after the leader lock expires, and the leader's node sometimes stays down or boots without the DCS.
    private func planPowerLoss(_ source: inout RandomSource, duringBatch: Bool, recoversSlowly: Bool) -> [Link] {
        let replicas = members.indices.dropFirst()
        let downtime = source.duration(source.chance(50) ? .seconds(1)...(.seconds(12)) : .seconds(12)...(.seconds(70)))
        var links = duringBatch ? [Link(.batch(0), for: .seconds(7))] : []
        if recoversSlowly {
            let span = source.duration(.seconds(25)...(.seconds(100)))
            for role in members.indices where role == 0 || source.chance(15) {
                links.append(Link(.slowCrashRecovery(role, span), for: downtime + .seconds(30)))
            }
        }
        links += Self.delayingFirst(
            replicas.map { Link(.slowReception($0, bytesPerSecond: 0), for: .seconds(2)) }, by: .seconds(5))
        let staysDown = !replicas.isEmpty && source.chance(20)
        links.append(Link(.nodeCrash(0), after: .seconds(1), for: staysDown ? Self.longDowntime : downtime))
        if source.chance(80) {
            links += replicas.map { Link(.nodeCrash($0), for: source.duration(downtime / 2...downtime + .seconds(5))) }
            if source.chance(50) { links.append(Link(.dcsOutage(isForgiving: true), for: downtime)) }
        }
        if !replicas.isEmpty, !staysDown, source.chance(25) {
            links.append(Link(.dcsPartition(0), for: Self.longDowntime))
        }
        return links
    }

    /// The leader is rebuilt from an old backup. Its replicas are usually down long enough to be removed from `/sync`, and
    /// return before the rebuild.
    private mutating func planLossOfLeaderDisk(_ source: inout RandomSource) -> [Link] {
        if source.chance(60) {
            dynamicConfiguration["synchronous_mode"] = source.chance(30) ? "quorum" : true
            dynamicConfiguration["synchronous_mode_strict"] = .bool(source.chance(70))
        }
        if source.chance(50) { dynamicConfiguration["maximum_lag_on_failover"] = 80_000 }
        let downtime = source.chance(75) ? source.duration(.seconds(50)...(.seconds(70))) : .seconds(1)
        let replicas = members.indices.dropFirst().map { Link(.nodeCrash($0), for: downtime) }
        return [Link(.backupToRepository(0), for: .seconds(1))]
            + Self.delayingFirst(replicas, by: source.duration(.seconds(5)...(.seconds(60)))) + [
                Link(.lostDisk(0), after: downtime, for: source.duration(.seconds(1)...(.seconds(70))))
            ]
    }

    /// The replicas restart while a long batch is running. The primary then fails, or continues the batch.
    private mutating func planStandbyRestartDuringBatch(_ source: inout RandomSource) -> [Link] {
        if source.chance(60) {
            dynamicConfiguration["synchronous_mode"] = source.chance(30) ? "quorum" : true
            dynamicConfiguration["synchronous_mode_strict"] = true
        }
        let restarts = members.indices.dropFirst().filter { $0 == 1 || source.chance(70) }.map { role in
            Link(
                source.pick([.serverCrash(role), .nodeCrash(role), .restartRequest(role)]),
                for: source.duration(.seconds(1)...(.seconds(50))))
        }
        let links = [Link(.batch(0), for: Self.longDowntime)] + Self.delayingFirst(restarts, by: .seconds(5))
        guard source.chance(70) else { return links }
        return links + [Link(.nodeCrash(0), after: source.duration(.zero...(.seconds(90))), for: Self.longDowntime)]
    }

    private static func delayingFirst(_ links: [Link], by delay: Duration) -> [Link] {
        var links = links
        if !links.isEmpty { links[0].startCondition = .afterPreviousFault(delay) }
        return links
    }
}
