// How the cluster's own etcd is, as the service patroni-care has seen it last.

import PatroniClusterModel
import PatroniSupport

/// The service writes it to a file, the agent beside it passes it on in `GET /why`.
package struct EtcdReport: Sendable, Hashable {
    package var at: WallTime
    package var summary: String
    /// Each says what is wrong and what to do.
    package var troubles: [String]
    /// Machines that have left or were removed.
    package var departed: [String]

    package init(at: WallTime, summary: String, troubles: [String] = [], departed: [String] = []) {
        (self.at, self.summary, self.troubles, self.departed) = (at, summary, troubles, departed)
    }

    package init?(_ json: JSON?) {
        guard let at = json?["at"]?.wallTime, let summary = json?["summary"]?.string else { return nil }
        func words(_ name: String) -> [String] { (json?[name]?.array ?? []).compactMap(\.string) }
        self.init(at: at, summary: summary, troubles: words("troubles"), departed: words("departed"))
    }

    package var json: JSON {
        [
            "at": .string(at.iso8601()), "summary": .string(summary), "troubles": .array(troubles.map(JSON.string)),
            "departed": .array(departed.map(JSON.string)),
        ]
    }

    package static func path(scope: String) -> String { "/run/patroni-care/\(scope).json" }
    /// The service's metrics in Prometheus text format, which the agent appends to `GET /metrics`.
    package static func metricsPath(scope: String) -> String { "/run/patroni-care/\(scope).prom" }

    /// As it may be passed on at `now`, by the clock of the machine that wrote it: an old report only says that it is old. The
    /// service's longest chore takes three minutes.
    package func passedOn(by member: MemberName, at now: WallTime) -> EtcdReport {
        guard now - at > .seconds(240) else { return self }
        let trouble = "patroni-care on \(member) has been silent for \((now - at).spoken). Look at that service."
        return EtcdReport(at: at, summary: "", troubles: [trouble], departed: departed)
    }
}

extension Assessment {
    /// Of the members that answer, the newest first.
    var etcdReports: [EtcdReport] {
        facts.answers.sorted { $0.key < $1.key }.compactMap { _, answer in
            guard answer.page != nil, var report = EtcdReport(answer.why?["etcd"]) else { return nil }
            report.at = report.at - answer.clockAhead
            return report
        }.sorted { $0.at > $1.at }
    }

    /// etcd's troubles come after PostgreSQL's, and take the place of "Nothing to do".
    func besideEtcd(_ plain: Headline) -> Headline {
        var (headline, troubles) = (plain, [String]())
        let reports = etcdReports
        for trouble in reports.flatMap(\.troubles) where !troubles.contains(trouble) { troubles.append(trouble) }
        // Where writes don't work, a sound etcd would only distract from the reason.
        if troubles.isEmpty, headline.level == .bad { return headline }
        if headline.level == .good, !troubles.isEmpty {
            (headline.level, headline.todo) = (.warning, troubles.removeFirst())
        }
        headline.items += troubles + reports.map(\.summary).filter { !$0.isEmpty }.prefix(1)
        return headline
    }
}
