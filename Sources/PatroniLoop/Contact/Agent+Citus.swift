// Groups of a Citus cluster tell each other when a primary changes (HA-331 to HA-338).

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// What the agent knows of a Citus cluster's other groups.
struct CitusContact: Sendable {
    /// The last notice to the coordinator; it may still be under way.
    private(set) var notice: Task<Void, Never>?
    private var wasPublishedAsPrimary = false
    /// This member is the coordinator's primary.
    private(set) var keepsNodes = false
    /// Members of the other groups, as far as the coordinator knows them.
    private(set) var neighbours: [Member] = []

    mutating func sent(_ notice: Task<Void, Never>) { self.notice = notice }
    mutating func sees(_ neighbours: [Member]) { self.neighbours = neighbours }

    /// True when the store shows this member as a primary for the first time.
    mutating func becomesPrimary(_ isPrimary: Bool) -> Bool {
        defer { wasPublishedAsPrimary = isPrimary }
        return isPrimary && !wasPublishedAsPrimary
    }

    /// True when this member has been the coordinator's primary, and is it no more.
    mutating func stopsKeepingNodes(_ leads: Bool) -> Bool {
        defer { keepsNodes = leads }
        return keepsNodes && !leads
    }
}

extension Agent {
    // MARK: a worker's primary

    /// Tells the coordinator what becomes of this primary. Notices are sent one after the other, and don't hold up the caller.
    @discardableResult
    func tellCoordinator(_ kind: CitusNotice.Kind) -> Task<Void, Never>? {
        guard let citus = parts.citus, citus.nodes == nil else { return nil }
        let notice = CitusNotice(
            kind, group: citus.group, leader: me, patience: settings.ttl, cooldown: settings.retryTimeout)
        // Before a demotion the coordinator waits for statements that are under way.
        let limit = kind == .beforeDemote ? settings.ttl : .seconds(2)
        let task = Task { [parts, before = contact.citus.notice] in
            await before?.value
            let deadline = parts.time.now + limit
            let coordinator = try? await citus.groups.readGroups(by: deadline)[CitusGroup.coordinator]
            guard let leader = coordinator?.leaderMember else {
                parts.logger.warning("Citus: the store knows no coordinator that could be told of \(kind.rawValue)")
                return
            }
            if await !parts.members.tell(notice, to: leader, by: deadline) {
                parts.logger.warning(
                    "Citus: the coordinator's leader \(leader.name) could not be told of \(kind.rawValue)")
            }
        }
        contact.citus.sent(task)
        return task
    }

    /// Makes clients' statements wait before this worker's primary stops, as long as the lease leaves time.
    func holdClients() async {
        guard let task = tellCoordinator(.beforeDemote) else { return }
        while !isLeaseEnding {
            let step = now + .milliseconds(250)
            if await abandoning(by: step, time: parts.time, { await task.value }) != nil { return }
        }
    }

    /// Tells the coordinator of a new primary as soon as the store shows it as one (HA-337).
    func noteStanding(_ member: Member) {
        let isPrimary = member.role == .primary && member.isRunning
        if contact.citus.becomesPrimary(isPrimary) { tellCoordinator(.afterPromote) }
    }

    // MARK: the coordinator

    /// Compares the coordinator's nodes with the store, beside the turns: a worker that died could not send a notice.
    func compareNodes() {
        guard let citus = parts.citus, let nodes = citus.nodes else { return }
        let leads = lease.isValid(at: now) && look.status.isPrimary && job == nil
        if contact.citus.stopsKeepingNodes(leads) { Task { await nodes.forget() } }
        guard jobs.begin(.groups) else { return }
        let (seen, deadline) = (now, storeDeadline())
        Task {
            defer { jobs.end(.groups) }
            do throws(StoreFailure) {
                let groups = try await citus.groups.readGroups(by: deadline)
                contact.citus.sees(groups.filter { $0.key != citus.group }.flatMap(\.value.members))
                guard contact.citus.keepsNodes, let own = groups[citus.group] else { return }
                let coordinator = CitusTopology(group: citus.group, own, leader: me)
                await nodes.compare(
                    (coordinator.map { [$0] } ?? []) + CitusTopology.settledWorkers(groups), seen: seen)
            } catch { log.warning("Citus: the workers' keys could not be read: \(error)") }
        }
    }

    /// `POST /citus`. A notice counts only if the store knows its sender as the group's leader: it may be late.
    package func take(_ notice: CitusNotice) async {
        guard contact.citus.keepsNodes, let citus = parts.citus, let nodes = citus.nodes else { return }
        let worker = try? await citus.groups.readGroups(by: storeDeadline())[notice.group]
        guard notice.group != citus.group, let worker, worker.leader?.name == notice.leader,
            let wanted = CitusTopology(group: notice.group, worker, leader: notice.leader)
        else {
            return log.info(
                "Citus: \(notice.kind.rawValue) of \(notice.leader) is passed over, it doesn't lead its group")
        }
        await nodes.take(notice, wanted)
    }
}
