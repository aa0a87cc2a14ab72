// Converts a snapshot of the cluster state into the dashboard's fields.

import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPorts
import PatroniSupport

struct DashboardView {
    let whyPage: WhyPage
    /// The last cluster state read from the DCS.
    let cluster: Cluster?
    let peerStatusCache: PeerStatusCache
    let writeReport: WriteReport?
    let now: Moment

    private var snapshot: StatusSnapshot { whyPage.snapshot }
    private var wallTime: WallTime { whyPage.now }

    var fields: JSONObject {
        var why = whyPage.json
        let status = JSON.object(StatusPage.json(snapshot, now: now))
        var responses = peerStatusCache.responses
        responses[snapshot.name] = MemberResponse(
            status: .reachable(status), whyResponse: .object(why), writeReport: writeReport)
        let facts = ClusterFacts(
            seenBy: snapshot, cluster: cluster ?? Cluster(), responses: responses,
            absentSince: whyPage.absentMembers.absentSince,
            at: wallTime)
        let (cluster, assessment) = (cluster == nil ? nil : facts.cluster, Assessment(facts))
        // Omit what the page does not show. Much of it would make every event differ from the previous one.
        for name in ["at", "state_since", "volumes", "remembered", "etcd", "backup", "virtual_ip", "source"] {
            why[name] = nil
        }
        var out: JSONObject = [
            "member": .string(snapshot.name.text), "why": .object(why), "changes": .array(leaderChanges),
            "lease": leaderLockExpiry,
            "patroni": status, "settings": .array(settingRows),
            "headline": .object(assessment.headline.json),
            "judged": .object(JSONObject(assessment.members.map { ($0.name.text, .object($0.json)) })),
            "history": cluster?.history?.json ?? [],
        ]
        if let cluster {
            let page = ClusterOverview(cluster: cluster, settings: snapshot.settings)
            out["cluster"] = .object(page.json(scope: snapshot.scope, includingFencingMechanisms: true))
        } else {
            out["cluster"] = ["members": [], "scope": .string(snapshot.scope)]
        }
        return out
    }

    /// The leader changes from this member's flight record and from those of the other members.
    private var leaderChanges: [JSON] {
        let reports = whyPage.leaderChanges + peerStatusCache.leaderChanges
        return reports.sorted { $0.began < $1.began }.map { report in
            guard let extended = report.includingCause(from: reports) else { return .object(report.json) }
            var fields = extended.json
            fields["cause"] = JSON(extended.lines.first?.text)
            return .object(fields)
        }
    }

    /// The expiry time of the leader lock, or null if it is unknown. The time is exact if this member is the leader.
    /// Otherwise it is estimated as `ttl` after the leader's last contact with the DCS.
    private var leaderLockExpiry: JSON {
        guard let cluster, !cluster.isLeaderLockFree, let leader = cluster.leader else { return .null }
        let ttl = snapshot.settings.ttl
        let end: WallTime? =
            leader.name == snapshot.name
            ? snapshot.leadershipExpiresAt.map { wallTime + ($0 - now) }
            : peerStatusCache.lastDCSContact[leader.name].map { $0 + ttl }
        guard let end else { return .null }
        // Round to whole seconds, because otherwise every event would differ.
        let until = WallTime(secondsSince1970: end.secondsSince1970)
        return ["until": .string(until.iso8601()), "ttl": .int(ttl.wholeSeconds)]
    }

    private var settingRows: [JSON] {
        var own = HarmlessSettings.masking(cluster?.configuration?.values ?? [:])
        for key in DynamicSettings.recordKeys { own[key] = nil }
        let defaults: [(String, JSON)] = [
            ("ttl", .int(snapshot.settings.ttl.wholeSeconds)),
            ("loop_wait", .int(snapshot.settings.loopWait.wholeSeconds)),
            ("retry_timeout", .int(snapshot.settings.retryTimeout.wholeSeconds)),
            ("synchronous_mode", "off"), ("failsafe_mode", false),
        ]
        let missing = defaults.filter { own[$0.0] == nil }.map { Self.settingRow($0.0, $0.1, from: "default") }
        return own.leaves.map { Self.settingRow($0.path, $0.value, from: "cluster") } + missing
    }

    private static func settingRow(_ name: String, _ value: JSON, from origin: String) -> JSON {
        ["name": .string(name), "value": value, "from": .string(origin)]
    }
}

extension Assessment.Member {
    /// The fields that the dashboard adds to the member's row of `GET /cluster`.
    fileprivate var json: JSONObject {
        var out: JSONObject = [
            "leads": .bool(isLeader), "silent": .bool(isUnreachable), "candidate": .bool(isFailoverCandidate),
        ]
        if severity != .good { out["level"] = severity == .bad ? "bad" : "warn" }
        out["trouble"] = problem.map { .string($0.shortLabel) }
        out["lag"] = lag.map { .int($0.bytes) }
        return out
    }
}
