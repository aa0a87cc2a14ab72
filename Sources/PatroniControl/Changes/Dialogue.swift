// The questions with which a command plans a change. `--force` skips all of them (CTL-021).

import PatroniClusterModel
import PatroniSupport

struct Dialogue {
    let session: ControlSession
    let isForced: Bool

    init(_ session: ControlSession, _ force: ForceOption) {
        self.session = session
        isForced = force.isForced
    }

    /// Returns the value of an option, and prompts for it if it is absent. With `--force`, it stays absent.
    func value(of option: String?, orAsk question: String, default fallback: String = "") async throws(ControlError)
        -> String?
    {
        if option != nil || isForced { return option }
        return try await session.terminal.prompt(question, default: fallback)
    }

    /// Returns the time for which an operation is scheduled, or nil if it is immediate. `question` receives an example.
    func schedule(from option: String?, orAsk question: (String) -> String) async throws(ControlError) -> ScheduledTime?
    {
        let example = LocalTime.exampleScheduleText(after: session.now)
        let text = try await value(of: option, orAsk: question(example), default: "now")
        return try LocalTime.parseSchedule(text, now: session.now)
    }

    func confirm(_ question: String, else refusal: String) async throws(ControlError) {
        if !isForced { try await session.terminal.requireConfirmation(question, else: refusal) }
    }

    func confirm(_ verb: String, of members: [Member]) async throws(ControlError) {
        try await confirm("Are you sure you want to \(verb) members \(members.nameList)?", else: "Aborted \(verb)")
    }

    /// Shows the member table, and returns the members with the role. If there are names, only those members are
    /// returned, and it is enough that one name matches. `roleText` replaces the quoted role in the error if the role
    /// is not an option of the command (CTL-122).
    func members(of view: ClusterView, named names: [String], role: MemberRoleFilter, roleText: String? = nil)
        throws(ControlError) -> [Member]
    {
        let matches = view.members(role).filter { names.isEmpty || names.contains($0.name.text) }
        if matches.isEmpty, names.isEmpty { throw .failed("\(view.scope) cluster doesn't have any members") }
        session.showMembers(view)
        if matches.isEmpty { throw .failed("No \(roleText ?? "'\(role.rawValue)'") among provided members") }
        return matches
    }
}

extension [Member] {
    var nameList: String { map(\.name.text).joined(separator: ", ") }
}
