// Renders the member table of `list` and `topology` (CTL-077 to CTL-093).

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Renders the members of a cluster as a text table. It has no side effects.
struct MemberTable {
    enum Layout: Equatable {
        case list(OutputFormat)
        case topology

        var isHumanReadable: Bool { self == .list(.pretty) || self == .topology }
    }

    let view: ClusterView
    var isExtended = false
    var layout = Layout.list(.pretty)
    /// Limits the rows to one site. The columns and the title still depend on all members (NEXT-009).
    var site: Site?

    /// The members' sites, including nil if a member has none.
    private var sites: Set<Site?> { Set(view.groups.flatMap(\.cluster.members).map(\.site)) }

    /// Returns the complete output, including line breaks.
    func text() -> String {
        let pages = view.groups.map { group in
            (group: group.number, page: ClusterOverview(cluster: group.cluster, settings: group.cluster.settings))
        }
        let rows = pages.flatMap(\.page.rows)
        let extra = extraColumns(rows)
        let hasPorts = mustShowPorts(rows)
        var table = OutputTable(columns: Self.columns + extra, rows: [])
        if view.isCitus { table.columns.insert("Group", at: 1) }
        let showsSites = sites.count > 1
        if showsSites { table.columns.insert("Site", at: 1) }
        for (group, page) in pages {
            let members =
                layout == .topology ? ReplicationTree.indentedRows(page.rows) : page.rows.map { ($0.name.text, $0) }
            for (name, row) in members where site == nil || row.site == site {
                var values = cells(memberName: name, row: row, showsPorts: hasPorts)
                for column in extra { values.append(self.extraCell(column: column, row: row)) }
                if view.isCitus { values.insert(.int(Int64(group)), at: 1) }
                if showsSites { values.insert(.string(row.site?.text ?? ""), at: 1) }
                table.rows.append(values)
            }
        }
        switch layout {
        case .list(let format) where format != .pretty: return table.machineReadableText(format, omittingEmpty: true)
        default: return humanReadableText(table) + pages.map { footer($0.page, of: $0.group) }.joined()
        }
    }

    // MARK: Columns

    private static let columns = [
        "Cluster", "Member", "Host", "Role", "State", "TL", "Receive LSN", "Receive Lag", "Replay LSN", "Replay Lag",
    ]

    /// Returns the optional columns, which are shown with `--extended` or if a member has a value for them (CTL-078).
    private func extraColumns(_ rows: [ClusterOverview.Row]) -> [String] {
        let withHost = rows.filter { $0.endpoint != nil }
        let all: [(String, Bool)] = [
            ("Pending restart", withHost.contains { $0.pendingRestart }),
            ("Pending restart reason", withHost.contains { $0.pendingRestartReason?.isEmpty == false }),
            ("Scheduled restart", withHost.contains { $0.scheduledRestart?.isEmpty == false }),
            ("Tags", withHost.contains { !$0.tags.isEmpty }),
        ]
        // The Guards column does not exist in Patroni. It appears only with `--extended`, and only if the cluster has
        // patroni-swift members.
        let own = isExtended && rows.contains { $0.fencingMechanisms != nil } ? ["Guards"] : []
        let rebuild = rows.contains { $0.rebuild != nil } ? ["Rebuild"] : []
        return all.filter { isExtended || $0.1 }.map(\.0) + own + rebuild
    }

    /// Whether ports must be shown. Host names are enough only if all members use port 5432 and no two share a host
    /// (CTL-084).
    private func mustShowPorts(_ rows: [ClusterOverview.Row]) -> Bool {
        let endpoints = rows.compactMap(\.endpoint)
        return endpoints.contains { $0.port != 5432 } || Set(endpoints.map(\.host)).count < endpoints.count
    }

    private func cells(memberName name: String, row: ClusterOverview.Row, showsPorts hasPorts: Bool) -> [JSON] {
        let host = row.endpoint.map { hasPorts ? "\($0.host):\($0.port)" : $0.host } ?? ""
        return [
            .string(view.scope), .string(name), .string(host), .string(row.role.title), .string(row.state),
            row.timeline.map { .int(Int64($0.rawValue)) } ?? "",
        ] + lsnAndLagCells(for: row)
    }

    /// Returns the cells for the received and replayed LSNs and their lag. Members that run an old Patroni version
    /// report only one LSN (CTL-087).
    private func lsnAndLagCells(for row: ClusterOverview.Row) -> [JSON] {
        guard let progress = row.progress else { return ["", "", "", ""] }
        var received = progress.received
        var replayed = progress.replayed
        if received == .unknown, replayed == .unknown, progress.furthest != .unknown {
            if row.state == "streaming" { received = progress.furthest } else { replayed = progress.furthest }
        }
        return cells(received) + cells(replayed)
    }

    private func cells(_ distance: ClusterOverview.PositionWithLag) -> [JSON] {
        switch distance {
        case .unknown: ["unknown", ""]
        case .known(let position, let lag):
            [
                .string(position.description),
                .int(Int64((Double(lag.bytes) / 1_048_576).rounded(.toNearestOrEven))),
            ]
        }
    }

    private func extraCell(column: String, row: ClusterOverview.Row) -> JSON {
        switch column {
        case "Pending restart": return row.pendingRestart ? "*" : ""
        case "Pending restart reason": return .string(pendingRestartReasonText(row))
        case "Scheduled restart":
            guard let restart = row.scheduledRestart, let schedule = restart["schedule"] else { return "" }
            let version = restart["postgres_version"].map { " if version < \($0.pythonText)" } ?? ""
            return .string(schedule.pythonText + version)
        case "Rebuild": return .string(row.rebuild?.description ?? "")
        case "Guards": return .string(row.fencingMechanisms ?? "")
        default: return tagsCell(row)
        }
    }

    private func pendingRestartReasonText(_ row: ClusterOverview.Row) -> String {
        let lines = (row.pendingRestartReason ?? JSONObject()).pairs.map { name, change in
            let old = change["old_value"]?.pythonText ?? ""
            let new = change["new_value"]?.pythonText ?? ""
            let full = "\(name): \(old)->\(new)"
            return layout.isHumanReadable && full.count > 50 ? "\(name): [hidden - too long]" : full
        }
        return lines.joined(separator: "\n")
    }

    private func tagsCell(_ row: ClusterOverview.Row) -> JSON {
        if row.tags.isEmpty { return "" }
        switch layout {
        case .list(.pretty): return .string(String(YAML.text(.object(row.tags)).dropLast()))
        case .list(.tsv), .topology: return .string(String(YAML.text(.object(row.tags), style: .flow).dropLast()))
        default: return .object(row.tags)
        }
    }

    // MARK: Human-readable output

    private func humanReadableText(_ table: OutputTable) -> String {
        var table = table
        // Drop the columns whose values are already in the title.
        let inTitle = view.groupSelection.group == nil ? ["Cluster"] : ["Cluster", "Group"]
        let shown = table.columns.indices.filter { !inTitle.contains(table.columns[$0]) }
        table.columns = shown.map { table.columns[$0] }.map { $0.hasSuffix(" Lag") ? "Lag" : $0 }
        table.rows = table.rows.map { row in shown.map { row[$0] } }
        let commonSite = sites.count == 1 ? sites.first?.map { " Site: \($0.text.withoutControlCharacters)," } : nil
        return table.prettyText(
            title: (commonSite ?? "") + title, rightAligned: ["Group", "Receive LSN", "Replay LSN", "Lag", "TL"])
    }

    private var title: String {
        switch view.groupSelection {
        case .notCitus: " Cluster: \(view.scope) (\(systemIdentifierText)) "
        case .group(let group): " Citus cluster: \(view.scope) (group: \(group), \(systemIdentifierText)) "
        case .allGroups: " Citus cluster: \(view.scope) "
        }
    }

    private var systemIdentifierText: String {
        switch view.cluster.initialize {
        case .absent: "uninitialized"
        case .inProgress: "initializing"
        case .done(let identifier): identifier.text
        case .invalid(let text): text
        }
    }

    private func footer(_ page: ClusterOverview, of group: Int) -> String {
        var lines: [String] = []
        if page.isPaused { lines.append(" Maintenance mode: on") }
        if let line = view.groups.first(where: { $0.number == group })?.cluster.operationStatus {
            lines.append(" " + line.withoutControlCharactersKeepingLines)
        }
        if let plan = page.scheduledSwitchover {
            lines.append(" Switchover scheduled at: \(plan.at.iso8601Text)")
            for (word, name) in [("from", plan.from?.text), ("to", plan.target)] {
                if let name { lines.append(String(repeating: " ", count: 24 - word.count) + "\(word): \(name)") }
            }
        }
        if case .allGroups = view.groupSelection, !lines.isEmpty { lines.insert("Citus group: \(group)", at: 0) }
        return lines.map { $0 + "\n" }.joined()
    }
}

extension ClusterOverview.Role {
    /// The role in title case, such as `Sync Standby` for `sync_standby`.
    fileprivate var title: String {
        rawValue.split(separator: "_").map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined(separator: " ")
    }
}

/// Arranges the members as a replication tree (CTL-092).
enum ReplicationTree {
    /// Returns the leader first and each replica below its upstream, with names indented to draw the tree.
    static func indentedRows(_ rows: [ClusterOverview.Row]) -> [(String, ClusterOverview.Row)] {
        let replicas = rows.filter { !$0.isLeader }
        let upstreams = replicas.map { row in replicas.firstIndex { $0.name.text == row.tags["replicatefrom"]?.string }
        }
        // A path lists the replicas from the leader down to one replica. Sorting the paths puts each subtree together.
        let paths = replicas.indices.map { index in
            Array(sequence(first: index) { isInCycle($0, upstreams) ? nil : upstreams[$0] }.reversed())
        }
        let sorted = zip(paths, replicas).sorted { $0.0.lexicographicallyPrecedes($1.0) }
        return rows.filter(\.isLeader).map { ($0.name.text, $0) }
            + sorted.map { path, row in (String(repeating: "  ", count: path.count - 1) + "+ \(row.name.text)", row) }
    }

    /// Whether the tags lead back to the replica itself. It is then listed directly below the leader.
    private static func isInCycle(_ index: Int, _ upstreams: [Int?]) -> Bool {
        sequence(first: index) { upstreams[$0] }.dropFirst().prefix(upstreams.count).contains(index)
    }
}

extension ClusterOverview.Row {
    fileprivate var isLeader: Bool { role == .leader || role == .standbyLeader }
}
