// Requests a switchover if the leader cannot serve the virtual IP or its data volume is full, and another member would do better.

import Logging
import PatroniAPI
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct AutomaticSwitchover: Sendable {
    /// Decides when a switchover is requested.
    struct Schedule {
        /// How long both the problem and the candidate must last. It is longer than a restart of patroni-vip, and than
        /// the time between the returns of the links after a switch has restarted.
        private static let tolerance = Duration.seconds(10)

        /// The minimum time between two requests, in case the switchover is cancelled. Nil means that there is only one.
        let retryInterval: Duration?
        private var neededSince: Moment?
        private var lastRequest: Moment?

        init(retryInterval: Duration?) { self.retryInterval = retryInterval }

        mutating func record(isNeeded: Bool, at now: Moment) { neededSince = isNeeded ? neededSince ?? now : nil }
        mutating func recordRequest(at now: Moment) { lastRequest = now }

        func isDue(at now: Moment) -> Bool {
            neededSince.map { now - $0 >= Self.tolerance } == true
                && lastRequest.map { now - $0 >= retryInterval ?? .seconds(Int32.max) } != false
        }
    }

    let readSettings: @Sendable () async -> PostgresSettings
    let status: StatusHolder
    let backend: any APIBackend
    let peers: any PeerClient
    let time: any TimeSource
    let log: Logger

    /// The checks run concurrently, because a hung volume blocks the second one.
    func run() async {
        async let virtualIP: Void = monitorVirtualIP()
        await monitorDataVolume()
        await virtualIP
    }

    private func monitorVirtualIP() async {
        var (schedule, lacksCandidate) = (Schedule(retryInterval: .seconds(60)), false)
        while !Task.isCancelled {
            let snapshot = status.current
            let outage = isLeader(snapshot) ? await VirtualIPReport.read(snapshot.virtualIP, time: time)?.outage : nil
            let candidate = outage == nil ? nil : await candidates(snapshot).first
            if exchange(&lacksCandidate, with: outage != nil && candidate == nil) != lacksCandidate, lacksCandidate {
                log.warning(
                    "cannot move the virtual IP: no streaming replica could take over with it and all logical slots")
            }
            await switchOver(because: outage, on: &schedule) { candidate }
            await time.sleep(until: time.now + .seconds(snapshot.virtualIP == nil ? 5 : 1))
        }
    }

    private func monitorDataVolume() async {
        // A cancelled switchover restarts PostgreSQL, which might not succeed again on a full volume.
        var schedule = Schedule(retryInterval: nil)
        let dataDirectory = await readSettings().dataDirectory
        while !Task.isCancelled {
            let snapshot = status.current
            let space = isLeader(snapshot) ? await offPool { try? FileSystemSpace.at(dataDirectory) } : nil
            if space?.hasRoomToGrow == true { schedule = Schedule(retryInterval: nil) }
            await switchOver(because: space?.isFull == true ? "the data volume is full" : nil, on: &schedule) {
                await successorOfFullLeader(snapshot)
            }
            await time.sleep(until: time.now + .seconds(space?.isFull == true ? 1 : 5))
        }
    }

    private func isLeader(_ snapshot: StatusSnapshot) -> Bool {
        snapshot.cluster?.leaderName == snapshot.name && snapshot.state == .running
    }

    private func switchOver(because problem: String?, on schedule: inout Schedule, to find: () async -> Member?) async {
        guard let problem, let candidate = await find() else { return schedule.record(isNeeded: false, at: time.now) }
        schedule.record(isNeeded: true, at: time.now)
        if schedule.isDue(at: time.now), await requestSwitchover(to: candidate.name, because: problem) {
            schedule.recordRequest(at: time.now)
        }
    }

    /// Returns the streaming candidates whose promotion would lose no slot and no virtual IP, in the election's order of
    /// preference.
    private func candidates(_ snapshot: StatusSnapshot) async -> [Member] {
        guard !snapshot.settings.isPaused, let cluster = snapshot.cluster else { return [] }
        let (directory, conditions) = (await readSettings().dataDirectory, snapshot.diagnosticConditions)
        let replicated = Set(conditions.failoverSlots).union(conditions.permanentLogicalSlots.keys)
        guard await offPool({ SlotsOnDisk(directory).logicalSlotNames }).allSatisfy(replicated.contains) else {
            return []
        }
        let request = FailoverRequest(leader: snapshot.name, candidate: nil)
        let check = await HandoverCheck(request, in: cluster, snapshot.settings) {
            await backend.fetchJSON(HandoverCheck.endpoint, from: $0)
        }
        func rank(_ member: Member) -> (Int, Int) {
            (member.site == cluster.leaderMember?.site ? 1 : 0, member.tags.failoverPriority)
        }
        return check.candidates.filter { $0.losses.isEmpty && $0.member.replicationState == "streaming" }
            .map(\.member).sorted { rank($0) > rank($1) }
    }

    /// A checkpoint on a full volume crashes PostgreSQL, so the candidate must be ready for a failover that loses nothing.
    /// Commits that have not waited for a standby, which every mode allows, need a clean shutdown, and so an unused WAL reserve.
    private func successorOfFullLeader(_ snapshot: StatusSnapshot) async -> Member? {
        let settings = await readSettings()
        let reserve = WALReserve(settings)
        guard await offPool({ reserve.isReleaseDue }) else { return nil }
        if await offPool({ Self.hasDataThatNoReplicaKeeps(in: settings.dataDirectory) }) { return nil }
        guard let cluster = snapshot.cluster, let end = await backend.readPostgresStatus().status?.running?.position
        else { return nil }
        await time.sleep(until: time.now + .milliseconds(200))
        let replicas = await backend.peerStatus(of: cluster.members.filter { $0.name != snapshot.name })
        let ready = cluster.readySuccessors(among: replicas, withWALUpTo: end, snapshot.settings)
        for member in await candidates(snapshot) where ready.contains(member.name) {
            // This probe also covers the member's free space, its archive and its DCS connection.
            if await peers.probe(.storage, on: member, by: time.now + .seconds(2))?.isStorageWritable == true {
                return member
            }
        }
        return nil
    }

    /// A switchover would lose unlogged tables and risk the unarchived WAL, whereas the space might return in time. This call blocks.
    static func hasDataThatNoReplicaKeeps(in directory: FilePath) -> Bool {
        let statuses = try? FileReading.entryNames(in: directory.appending("pg_wal/archive_status"))
        return statuses?.contains { $0.hasSuffix(".ready") } != false
            || DatabaseDirectories.mightHaveUnloggedRelations(in: directory)
    }

    /// Returns whether a request was sent.
    private func requestSwitchover(to candidate: MemberName, because problem: String) async -> Bool {
        let me = status.current.name
        guard let cluster = try? await backend.readCluster(), cluster.leaderName == me, cluster.failover == nil,
            cluster.operation == .idle, cluster.configuration?.values["pause"].flatMap(Tags.parseBoolean) != true
        else { return false }
        log.warning("switching over to \"\(candidate)\", because \(problem) on this node")
        _ = await backend.writeFailover(FailoverRequest(leader: me, candidate: candidate), ifVersion: nil)
        backend.wakeLoop()
        return true
    }
}
