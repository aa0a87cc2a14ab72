// Assesses the whole cluster for `GET /problems`, the metrics and the notifications.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

actor ProblemMonitor {
    private let status: StatusHolder
    private let liveStatus: LiveStatusCache
    private let checks: LocalChecks
    private let backend: any APIBackend
    private let backups: (any BackupControl)?
    private let time: any TimeSource
    /// Limits the load that unauthenticated clients can cause.
    private let results: ProbeResultCache<WriteProbeKind, [ClusterProblem]>
    private var absentMembers = AbsentMemberTracker()

    init(
        _ status: StatusHolder, _ liveStatus: LiveStatusCache, _ checks: LocalChecks,
        _ backend: any APIBackend, backups: (any BackupControl)?, time: any TimeSource
    ) {
        (self.status, self.liveStatus, self.checks) = (status, liveStatus, checks)
        (self.backend, self.backups, self.time) = (backend, backups, time)
        results = ProbeResultCache(time: time)
    }

    /// With `.commit`, a member other than the leader requests a test write from the leader.
    func problems(probing kind: WriteProbeKind) async -> [ClusterProblem] {
        await results.result(of: kind) { await Assessment(self.facts(requestsTestWrite: kind == .commit)).problems }
    }

    /// Generates no WAL. Returns the previous result if the members are slow to respond, or nil if there is no recent one.
    func problems(within limit: Duration) async -> [ClusterProblem]? {
        await results.result(of: .readOnlyCheck, within: limit) { await self.assessWithoutWriting().problems }
    }

    /// Generates no WAL, so that it can run periodically. A replica therefore does not detect that writes fail.
    func assessWithoutWriting() async -> Assessment { await Assessment(facts(requestsTestWrite: false)) }

    /// Records the registered members, and returns the record. A call every `ttl` / 2 sees the key of
    /// every member that fails.
    @discardableResult
    func updateMissingMembers() -> AbsentMemberTracker {
        let snapshot = status.current
        if let cluster = snapshot.cluster ?? snapshot.lastClusterWithLeader {
            absentMembers.update(with: cluster, snapshot.settings, at: time.wallTime)
        }
        return absentMembers
    }

    /// Takes over the failed members that the other agents remember, as soon as the DCS has been read. The next agent of
    /// a rolling restart can stop a few seconds later. Members that do not respond are queried again for 16 seconds.
    func adoptFailedMembers() async {
        let (shortestDelay, longestDelay) = (Duration.milliseconds(250), Duration.seconds(16))
        var (queried, delay) = (Set([status.current.name]), shortestDelay)
        while !Task.isCancelled {
            guard let members = status.current.cluster?.members.filter({ !queried.contains($0.name) }) else {
                await time.sleep(until: time.now + shortestDelay)
                continue
            }
            for (name, page) in await members.queryAll({ [backend] in await backend.fetchJSON("why", from: $0) }) {
                guard let page else { continue }
                absentMembers.adopt(failedMembers: MemberDiagnosis(page: page).failedMembers)
                queried.insert(name)
            }
            if delay == longestDelay || queried.isSuperset(of: members.map(\.name)) { return }
            await time.sleep(until: time.now + delay)
            delay *= 2
        }
    }

    /// The leader never makes a test write for its own assessment, so that an idle cluster generates no WAL.
    private func facts(requestsTestWrite: Bool) async -> ClusterFacts {
        let snapshot = await liveStatus.periodicStatus(timeout: .seconds(2)).snapshot
        let receivedAt = time.wallTime
        let known = snapshot.cluster ?? snapshot.lastClusterWithLeader ?? Cluster()
        let others = updateMissingMembers().allMembers.filter { $0.name != snapshot.name }
        async let peers = DashboardPeerPoller(backend: backend, time: time, requestsTestWrite: requestsTestWrite)
            .poll(others, leader: known.leaderName, previous: [:], includesHistory: true)
        async let writes = checks.readOnlyWriteReport()
        var why = await WhyPage(
            of: snapshot, backend: backend, backups: backups, health: checks.health(.periodic), time: time)
        why.absentMembers = absentMembers
        var responses = await peers
        responses[snapshot.name] = MemberResponse(
            status: .reachable(.object(StatusPage.json(snapshot, now: time.now))), whyResponse: .object(why.json),
            writeReport: await writes)
        responses[snapshot.name]?.receivedAt = receivedAt
        return ClusterFacts(
            seenBy: snapshot, cluster: known, responses: responses, absentSince: absentMembers.absentSince,
            at: time.wallTime)
    }
}

extension ClusterFacts {
    /// Combines what an agent knows. `cluster` is the last state that it has read from the DCS.
    init(
        seenBy snapshot: StatusSnapshot, cluster: Cluster, responses: [MemberName: MemberResponse],
        absentSince: [MemberName: WallTime], at now: WallTime
    ) {
        let isCurrent = snapshot.cluster != nil
        self.init(
            scope: snapshot.scope, cluster: isCurrent ? cluster : cluster.updated(with: responses),
            settings: snapshot.settings, observedAt: now,
            dcsError: isCurrent ? nil : "\(snapshot.name) could not read the cluster state from the DCS",
            responses: responses, absentSince: absentSince)
    }
}
