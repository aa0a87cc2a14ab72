// Selects the members that a command acts on, and prompts for confirmation (CTL-098 to CTL-104).

import PatroniClusterModel
import PatroniSupport

extension ClusterView {
    /// Returns the members that match the `role` filter, in DCS order. In a Citus cluster, the filter is applied to
    /// each group separately.
    func members(_ role: MemberRoleFilter) -> [Member] { groups.flatMap { $0.cluster.members(role) } }
}

extension Cluster {
    fileprivate func members(_ role: MemberRoleFilter) -> [Member] {
        switch role {
        case .any: return members
        case .replica, .standby: return members.filter { $0.name != leaderName }
        case .leader: return leaderMember.map { [$0] } ?? []
        case .primary: return leaderMember.flatMap { $0.role == .standbyLeader ? nil : [$0] } ?? []
        case .standbyLeader: return leaderMember.flatMap { $0.role == .primary ? nil : [$0] } ?? []
        }
    }
}

/// A command's criteria for selecting members.
struct MemberSelection {
    let commandVerb: String
    var role = MemberRoleFilter.any
    /// The role name for error messages. As in Patroni, the name is quoted if it came from the command line (CTL-122).
    var roleText: String
    var skipsPrompts: Bool

    init(_ commandVerb: String, role: MemberRoleFilter, skipsPrompts: Bool) {
        self.commandVerb = commandVerb
        self.role = role
        self.skipsPrompts = skipsPrompts
        roleText = "'\(role.rawValue)'"
    }

    /// Prints the member table and returns the members in `names`. If `names` is empty, returns all members with the
    /// selected role, except that `reinitialize` prompts for a member name.
    func pick(
        _ names: [String], from view: ClusterView, _ session: ControlSession
    ) async throws(ControlError) -> [Member] {
        let members = view.members(role)
        if names.isEmpty, members.isEmpty { throw .failed("\(view.scope) cluster doesn't have any members") }
        session.showMembers(view)
        var desired = names
        if !names.isEmpty {
            desired = names.filter { name in members.contains { $0.name.text == name } }
            if desired.isEmpty { throw .failed("No \(roleText) among provided members") }
        } else if commandVerb != "reinitialize" {
            return members
        } else if !skipsPrompts {
            let all = members.map(\.name.text).joined(separator: ", ")
            desired = [
                try await session.terminal.prompt("Which member do you want to \(commandVerb) [\(all)]?", default: "")
            ]
        }
        for name in desired where !members.contains(where: { $0.name.text == name }) {
            throw .failed("\(name) is not a member of cluster")
        }
        return members.filter { desired.contains($0.name.text) }
    }

    /// Prompts for confirmation before the command acts.
    func confirm(
        _ members: [Member], at schedule: ScheduledTime? = nil, pendingOnly: Bool = false, _ session: ControlSession
    ) async throws(ControlError) {
        if skipsPrompts { return }
        let names = members.map(\.name.text).joined(separator: ", ")
        guard let schedule else {
            let question = "Are you sure you want to \(commandVerb) members \(names)?"
            return try await session.terminal.requireConfirmation(question, else: "Aborted \(commandVerb)")
        }
        let question =
            pendingOnly
            ? "The nodes needing a restart will be identified at the scheduled time, and might be different from the"
                + " ones showing pending restart right now. Is this fine?"
            : "Are you sure you want to schedule \(commandVerb) of members \(names) at \(schedule.displayText)?"
        try await session.terminal.requireConfirmation(question, else: "Aborted scheduled \(commandVerb)")
    }
}
