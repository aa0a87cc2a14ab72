// The columns of the member table in `top`, and which ones are dropped on a narrow screen.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics

struct MemberColumn {
    enum Kind: CaseIterable { case name, site, role, state, lag, timeline, fencingMechanisms }

    let kind: Kind
    var width: Int

    var title: String {
        switch kind {
        case .name: "MEMBER"
        case .site: "SITE"
        case .role: "ROLE"
        case .state: "STATE"
        case .lag: "LAG"
        case .timeline: "TL"
        case .fencingMechanisms: "GUARDS"
        }
    }

    /// Returns the columns that fit into `room`, with their widths. The least important columns are dropped first.
    static func columns(fittingWidth room: Int, members: [Assessment.Member], assessment cluster: Assessment)
        -> [MemberColumn]
    {
        var columns = Kind.allCases.compactMap { kind -> MemberColumn? in
            var column = MemberColumn(kind: kind, width: 0)
            let widest = members.map { column.cellText(for: $0, in: cluster).displayWidth }.reduce(0, max)
            // Skip a column that is empty for all members. For example, the GUARDS column is empty if the members run
            // Patroni or if the DCS is unreachable.
            if widest == 0 { return nil }
            column.width = max(column.title.displayWidth, widest)
            return column
        }
        func needed() -> Int { columns.reduce(-2) { $0 + $1.width + 2 } }
        for kind in [Kind.fencingMechanisms, .timeline, .site, .role, .lag] where needed() > room {
            // Try truncating the last column before dropping it.
            if kind == .fencingMechanisms, columns.last?.kind == kind,
                needed() - room <= columns[columns.count - 1].width - 12
            {
                columns[columns.count - 1].width -= needed() - room
                continue
            }
            columns.removeAll { $0.kind == kind }
        }
        if needed() > room { columns[0].width = max(6, columns[0].width - (needed() - room)) }
        return columns
    }

    func cellText(for member: Assessment.Member, in cluster: Assessment) -> String {
        let row = member.overviewRow
        switch kind {
        case .name: return member.name.text.withoutControlCharacters
        case .site: return (row?.site?.text ?? "").withoutControlCharacters
        case .role:
            switch row?.role {
            case .leader: return "leader"
            case .standbyLeader: return "standby leader"
            case .syncStandby: return "sync standby"
            case .quorumStandby: return "quorum standby"
            case .replica: return member.isLeader ? "leader" : "replica"
            case nil: return ""
            }
        case .state:
            var words = [member.problem?.shortLabel ?? (member.isUnreachable ? "not responding" : row?.state ?? "")]
            if row?.pendingRestart == true { words.append("pending restart") }
            if row.map({ !Tags($0.tags).isEligibleForPromotion }) == true { words.append("nofailover") }
            return words.joined(separator: ", ").withoutControlCharacters
        case .lag:
            return member.lag?.humanReadable ?? ""
        case .timeline: return row?.timeline.map { "\($0)" } ?? ""
        case .fencingMechanisms: return (row?.fencingMechanisms ?? "").withoutControlCharacters
        }
    }
}
