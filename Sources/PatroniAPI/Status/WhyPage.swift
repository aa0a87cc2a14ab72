// `GET /why`: this member's recent state changes and their reasons. Patroni has no such endpoint.

import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Renders the recent state changes as JSON or as plain text.
struct WhyPage: Sendable {
    var snapshot: StatusSnapshot
    var flightLog: FlightLog
    var now: WallTime
    var etcdReport: EtcdReport?
    var virtualIP: VirtualIPReport?
    var backup: BackupReport?
    var health: MemberHealth?
    var stateSince: WallTime?
    /// The members whose keys have disappeared from the DCS. Without replication slots, the DCS has no trace of them.
    var absentMembers = AbsentMemberTracker()
    /// Whether the page lists the earlier leader changes too.
    var includesLeaderChanges = false

    /// The maximum number of flight record entries in the `recent` list of the response.
    static let recentChangeLimit = 20

    var json: JSONObject {
        let stories = flightLog.transitions
        var out: JSONObject = [
            "member": .string(snapshot.name.text), "scope": .string(snapshot.scope), "at": .string(now.iso8601()),
            "role": .string(snapshot.role.rawValue), "state": .string(snapshot.state.rawValue),
        ]
        out["leader"] = JSON(snapshot.cluster?.leaderName?.text)
        out["nobody_leads"] = flightLog.currentElection.map { .object($0.json) } ?? .null
        currentProblem?.add(to: &out)
        addPersistentProblems(to: &out)
        health?.add(to: &out)
        if let sealedFailoverStatus { out["sealed_failover"] = .object(sealedFailoverStatus) }
        out["last_change"] = stories.last.map { .object($0.json) } ?? .null
        out["last_leader_change"] = stories.last(where: \.isLeaderChange).map { .object($0.json) } ?? .null
        out["last_failure"] = lastFailedJob.map { .object($0) } ?? .null
        if let lost = snapshot.lastDivergedWAL {
            // Table names are omitted, because this endpoint requires no authentication.
            out["lost"] = [
                "at": .string(lost.discardedAt.iso8601()), "timeline": .int(Int64(lost.commonTimeline.rawValue)),
                "fork": .string("\(lost.forkLSN)"),
                "transactions": lost.lossSummary.map { .int(Int64($0.transactionCount)) } ?? .null,
                "rows": lost.lossSummary.map { .int(Int64($0.rowCount)) } ?? .null, "text": .string(lost.summary),
            ]
        }
        out["recent"] = .array(recentLines.map { .object($0.json) })
        if let etcdReport { out["etcd"] = etcdReport.json }
        if let backup { out["backup"] = backup.json }
        if let virtualIP { out["virtual_ip"] = virtualIP.json }
        for (key, names) in [("missing", absentMembers.missingMembers), ("failed", absentMembers.failedMembers)]
        where !names.isEmpty { out["\(key)_members"] = .array(names.map { .string($0.text) }) }
        if includesLeaderChanges { out["leader_changes"] = .array(leaderChanges.map { .object($0.json) }) }
        if let lastKnownCluster { out["remembered"] = .object(lastKnownCluster) }
        return out
    }

    /// The dashboard shows the last ten timelines.
    var leaderChanges: [TransitionReport] { flightLog.transitions.filter(\.isLeaderChange).suffix(10) }

    /// The members' API URLs and the cluster settings from the last successful DCS read. `patronictl` uses them to find
    /// the members while the DCS is unreachable.
    private var lastKnownCluster: JSONObject? {
        guard let cluster = snapshot.cluster ?? snapshot.lastClusterWithLeader else { return nil }
        var settings = HarmlessSettings.masking(cluster.configuration?.values ?? [:])
        // Keep only the settings that are needed to assess the cluster.
        for name in ["postgresql", "slots", "ignore_slots"] { settings[name] = nil }
        let members = cluster.members.compactMap { member in member.apiURL.map { (member.name.text, JSON.string($0)) } }
        return ["members": .object(JSONObject(members)), "settings": .object(settings)]
    }

    /// Whether sealed failover is possible, or why a failover has to wait for the leader lock to expire. Nil unless the
    /// cluster uses synchronous mode or `sealed_failover: always`.
    private var sealedFailoverStatus: JSONObject? {
        guard snapshot.settings.isSynchronous || snapshot.settings.allowsAsyncSealedFailover,
            let cluster = snapshot.cluster
        else {
            return nil
        }
        let obstacle = cluster.sealedFailoverObstacleForReports(snapshot.settings)
        return ["possible": .bool(obstacle == nil), "obstacle": obstacle.map { .string("\($0)") } ?? .null]
    }

    /// The agent's most recent failed background job, such as a reinitialization. A client reads this to find out
    /// whether the job that it requested has failed.
    private var lastFailedJob: JSONObject? {
        for entry in flightLog.entries.reversed() {
            guard case .jobEnded(let job, .failed(let why), _) = entry.event else { continue }
            return [
                "at": .string(entry.at.iso8601()), "task": .string(job.name), "why": .string(why),
                "kind": .string(FailedJobKind(job).rawValue),
            ]
        }
        return nil
    }

    private var currentProblem: ReportedMemberProblem? {
        rewindProblem ?? lastCycleProblem ?? snapshot.duplicateMemberNameWarning.map { ReportedMemberProblem($0) }
    }

    /// The warning from the most recent HA cycle, or nil if it had none. Cycles that only waited for a timeline
    /// comparison or a PostgreSQL start are skipped, so that they do not hide an earlier warning.
    private var lastCycleProblem: ReportedMemberProblem? {
        for case let cycle? in flightLog.entries.reversed().map(\.cycle) {
            guard let reason = cycle.steps.last?.verdict.decision.reason else { return nil }
            switch reason {
            case .jobInProgress(.checkDivergence), .jobInProgress(.start): continue
            default: return reason.isWarning ? ReportedMemberProblem(reason, of: snapshot.name) : nil
            }
        }
        return nil
    }

    /// The last report line of each recent flight record entry, which states the entry's outcome.
    private var recentLines: [TransitionReport.Line] {
        flightLog.entries.suffix(Self.recentChangeLimit).compactMap { $0.reportLines(after: $0.cycle).last }
    }

    func text(zone: (WallTime) -> Int) -> String {
        let stories = flightLog.transitions
        var out = ""
        if let report = flightLog.currentElection { out += report.text + "\n\n" }
        if let currentProblem { out += "\(snapshot.name) reports: \(currentProblem.text)\n\n" }
        guard let last = stories.last else {
            return out + "The state of \(snapshot.name) has not changed since its agent started.\n"
        }
        out += last.text(zone: zone)
        if let leader = stories.last(where: \.isLeaderChange), leader != last { out += "\n" + leader.text(zone: zone) }
        return out
    }
}

extension WhyPage {
    init(
        of snapshot: StatusSnapshot, backend: any APIBackend, backups: (any BackupControl)?, health: MemberHealth?,
        time: any TimeSource
    ) async {
        self.init(
            snapshot: snapshot, flightLog: await backend.flightLog(), now: time.wallTime,
            etcdReport: await EtcdReport.read(scope: snapshot.scope, by: snapshot.name, time: time),
            virtualIP: await VirtualIPReport.read(snapshot.virtualIP, time: time), backup: await backups?.report(),
            health: health, stateSince: snapshot.stateChangedAt.map { time.wallTime - (time.now - $0) })
    }
}
