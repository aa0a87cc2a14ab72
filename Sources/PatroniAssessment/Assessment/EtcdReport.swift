// The health of the cluster's managed etcd, as last observed by the patroni-care service.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// The health of the managed etcd. The patroni-care service writes this report to a file, and the agent on the same
/// node includes it in `GET /why`.
package struct EtcdReport: Sendable, Hashable {
    package var at: WallTime
    package var summary: String
    /// Nodes that report the same problem give it the same subject.
    package var problems: [ClusterProblem]
    /// The nodes that have left the cluster or were removed.
    package var departedNodes: [String]
    /// Empty in reports from older releases.
    package var voters: [DCSVoter] = []

    package init(at: WallTime, summary: String, problems: [ClusterProblem] = [], departedNodes: [String] = []) {
        (self.at, self.summary, self.problems, self.departedNodes) = (at, summary, problems, departedNodes)
    }

    package init?(_ json: JSON?) {
        guard let at = json?["at"]?.wallTime, let summary = json?["summary"]?.string else { return nil }
        self.init(
            at: at, summary: summary,
            problems: ClusterProblem.list(.etcd, typed: json?["problems"], texts: json?["troubles"]),
            departedNodes: (json?["departed"]?.array ?? []).compactMap(\.string))
        voters = (json?["voters"]?.array ?? []).compactMap(DCSVoter.init)
    }

    package var json: JSON {
        var out: JSONObject = [
            "at": .string(at.iso8601()), "summary": .string(summary),
            "troubles": .array(problems.map { .string($0.text) }),
            "problems": .array(problems.map(\.json)), "departed": .array(departedNodes.map(JSON.string)),
        ]
        if !voters.isEmpty { out["voters"] = .array(voters.map(\.json)) }
        return .object(out)
    }

    package static func path(scope: String) -> String { "/run/patroni-care/\(scope).json" }
    /// Returns the path of the patroni-care metrics file, in Prometheus text format. The agent appends it to `GET
    /// /metrics`.
    package static func metricsPath(scope: String) -> String { "/run/patroni-care/\(scope).prom" }

    /// Returns this report, or a warning if it is more than four minutes old. The limit allows for the longest task of
    /// the patroni-care service, which takes three minutes. `now` must come from the clock of the node that wrote the
    /// report.
    package func replacedByWarningIfStale(from member: MemberName, at now: WallTime) -> EtcdReport {
        guard now - at > .seconds(240) else { return self }
        let trouble = ClusterProblem(
            .etcd, about: "status of \(member)",
            message: "The etcd status on \(member) has not been updated for \((now - at).roundedDescription).",
            advice: "Check the patroni-care service on that node.")
        return EtcdReport(at: at, summary: "", problems: [trouble], departedNodes: departedNodes)
    }
}

extension Assessment {
    /// The etcd reports of the reachable members, newest first.
    var etcdReports: [EtcdReport] {
        facts.responses.sorted { $0.key < $1.key }.compactMap { _, response in
            guard response.reportedStatus != nil, var report = response.diagnosis?.etcd else { return nil }
            report.at = report.at - response.clockAhead
            return report
        }.sorted { $0.at > $1.at }
    }

    var etcdProblems: [ClusterProblem] {
        var subjects: Set<String?> = []
        return etcdReports.flatMap(\.problems).filter { subjects.insert($0.subject).inserted }
    }

    var etcdSummary: [String] { Array(etcdReports.map(\.summary).filter { !$0.isEmpty }.prefix(1)) }
}
