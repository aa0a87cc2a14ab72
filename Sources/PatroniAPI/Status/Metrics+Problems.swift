// The metrics for the list of problems, for PgBouncer, for disk space and for the source of a standby cluster.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPooler
import PatroniPorts
import PatroniSupport

extension Metrics {
    static func text(_ pooler: PoolerClient.Health?, of snapshot: StatusSnapshot) -> String {
        guard let pooler else { return "" }
        var page = Page(snapshot)
        page.gauge(
            "patroni_pooler_up", "Value is 1 if PgBouncer serves clients, 0 otherwise.",
            pooler.isServing)
        return page.text
    }

    static func text(problems: [ClusterProblem], health: MemberHealth, of snapshot: StatusSnapshot) -> String {
        var page = Page(snapshot)
        var seen: Set<[String]> = []
        let distinct = problems.filter { seen.insert([$0.code.rawValue, $0.member?.text ?? ""]).inserted }
        page.gauges(
            "patroni_problem", "Value is 1 for each current problem of the cluster.",
            distinct.map { problem in
                let (code, level) = (problem.code.rawValue, problem.severity.rawValue)
                return ([("code", code), ("level", level), ("member", problem.member?.text ?? "")], 1)
            })
        func add(_ name: String, _ help: String, _ value: (VolumeReport) -> Int64?) {
            page.gauges(
                name, help, health.volumes.compactMap { volume in value(volume).map { ([("path", volume.path)], $0) } })
        }
        add("patroni_volume_size_bytes", "Usable size of a volume of PostgreSQL.") { $0.usage.size }
        add("patroni_volume_available_bytes", "Free space on a volume of PostgreSQL.") { $0.usage.available }
        add("patroni_volume_seconds_until_full", "Estimated time until a volume is full, if its usage is growing.") {
            $0.timeUntilFull?.wholeSeconds
        }
        page.gauges(
            "patroni_source_lag_bytes", "WAL of the source that the standby leader has not received, if that is known.",
            health.source?.lag.map { [([], $0.bytes)] } ?? [])
        return page.text
    }
}

extension Metrics.Page {
    /// Adds a gauge with additional labels. Without series, it adds nothing.
    fileprivate mutating func gauges(_ name: String, _ help: String, _ series: [([(String, String)], Int64)]) {
        if series.isEmpty { return }
        text += "# HELP \(name) \(help)\n# TYPE \(name) gauge\n"
        for (extra, value) in series {
            text +=
                "\(name)\(labels.dropLast())\(extra.map { ",\($0)=\"\(Metrics.escaped($1))\"" }.joined())} \(value)\n"
        }
    }
}
