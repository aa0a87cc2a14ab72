// The results of this member's checks and write probes, which all readers share.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPooler
import PatroniPorts
import PatroniSupport

/// Returns a problem if the DCS is running out of space.
package typealias DCSSpaceCheck = @Sendable () async -> ClusterProblem?

struct LocalChecks {
    /// A DCS fills up over weeks, and the check makes its server render all metrics.
    private static let periodicDCSSpaceInterval = Duration.seconds(240)
    /// A test write generates WAL that has to be archived, even on an idle cluster.
    private static let periodicWriteInterval = Duration.seconds(60)

    private let status: StatusHolder
    private let backend: any APIBackend
    private let time: any TimeSource
    private let writes: ProbeResultCache<WriteProbeKind, WriteReport?>
    private let certificates: ProbeResultCache<ServerTLSFiles, ClusterProblem?>
    private let dcsSpace: ProbeResultCache<MemberName, ClusterProblem?>
    private let checkDCSSpace: DCSSpaceCheck
    private let pooler: ProbeResultCache<MemberName, PoolerClient.Health?>

    init(
        _ status: StatusHolder, _ backend: any APIBackend, time: any TimeSource,
        checkDCSSpace: @escaping DCSSpaceCheck = { nil }
    ) {
        (dcsSpace, self.checkDCSSpace) = (ProbeResultCache(time: time), checkDCSSpace)
        (self.status, self.backend, self.time) = (status, backend, time)
        pooler = ProbeResultCache(time: time)
        (writes, certificates) = (ProbeResultCache(time: time), ProbeResultCache(time: time))
    }

    func health(_ freshness: Freshness) async -> MemberHealth {
        async let dcsProblem = dcsSpaceProblem(freshness)
        async let pooler = poolerHealth(freshness)
        var health = await backend.checkHealth(freshness)
        health.problems += await pooler?.problems ?? []
        if let problem = await dcsProblem { health.problems.append(problem) }
        guard let files = health.tlsFiles else { return health }
        let name = status.current.name
        let timeout = ClusterProblem.checkFailed(
            on: name, because: "reading its TLS files timed out", advice: "Check its load and its storage.")
        let result = await certificates.result(of: files, within: .milliseconds(500), lifetime: freshness.lifetime) {
            await offPool(by: time.now + .seconds(30), time: time) {
                PostgresTLSCheck(files).problem(on: name, at: time.wallTime)
            } ?? timeout
        }
        if let problem = result ?? timeout { health.problems.append(problem) }
        return health
    }

    /// Returns nil if the member has no PgBouncer to monitor.
    func poolerHealth(_ freshness: Freshness) async -> PoolerClient.Health? {
        let snapshot = status.current
        return await pooler.result(of: snapshot.name, within: .milliseconds(500), lifetime: freshness.lifetime) {
            await PoolerClient.health(
                of: snapshot.name, in: snapshot.scope, configuredFile: snapshot.poolerFile,
                isLeader: snapshot.isLeader(at: time.now), time: time)
        } ?? nil
    }

    /// All members share the DCS, so only the leader checks it.
    private func dcsSpaceProblem(_ freshness: Freshness) async -> ClusterProblem? {
        let snapshot = status.current
        guard snapshot.cluster?.leaderName == snapshot.name else { return nil }
        let lifetime = freshness == .periodic ? Self.periodicDCSSpaceInterval : freshness.lifetime
        return await dcsSpace.result(
            of: snapshot.name, within: .milliseconds(500), lifetime: lifetime, probe: checkDCSSpace) ?? nil
    }

    /// Returns the result of a test write, or nil if this member is not a primary. For periodic readers, a successful
    /// write is repeated only once a minute, and ``readOnlyWriteReport()`` covers the time in between.
    func writeReport(_ freshness: Freshness) async -> WriteReport? {
        guard freshness == .periodic else {
            let report = await report(of: .commit, validFor: .seconds(2))
            if report?.outcome != .written { await writes.discardResult(of: .periodicCommit) }
            return report
        }
        guard let check = await readOnlyWriteReport() else { return nil }
        if check.outcome == .written { return await report(of: .periodicCommit, validFor: Self.periodicWriteInterval) }
        await writes.discardResult(of: .periodicCommit)
        return check
    }

    /// Generates no WAL. Returns nil if this member is not a primary.
    func readOnlyWriteReport() async -> WriteReport? {
        await report(of: .readOnlyCheck, validFor: Freshness.periodic.lifetime)
    }

    private func report(of kind: WriteProbeKind, validFor lifetime: Duration) async -> WriteReport? {
        await writes.result(of: kind, lifetime: { $0?.outcome == .written ? lifetime : .seconds(2) }) {
            await backend.probeWrite(kind)
        }
    }
}
