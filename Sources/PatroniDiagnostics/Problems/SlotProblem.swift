// Why a replication slot that a member should have is missing or unusable.

import PatroniSupport

package struct SlotProblem: Sendable, Hashable, CustomStringConvertible {
    /// A predicate whose subject is the slot, such as "has been invalidated".
    package var state: String
    /// Nil if the general advice applies. Like ``state``, it has no full stop.
    package var remedy: String?

    package init(_ state: String, remedy: String? = nil) { (self.state, self.remedy) = (state, remedy) }

    package var description: String { state + (remedy.map { ". \($0)" } ?? "") }

    /// Adds the problems to the body of `GET /patroni`.
    package static func add(_ problems: [String: SlotProblem], to page: inout JSONObject) {
        if problems.isEmpty { return }
        let sorted = problems.sorted { $0.key < $1.key }
        page["slot_problems"] = .object(JSONObject(sorted.map { ($0.key, .string($0.value.description)) }))
        page["slot_problem_details"] = .object(
            JSONObject(sorted.map { ($0.key, ["state": .string($0.value.state), "remedy": JSON($0.value.remedy)]) }))
    }

    /// Returns the problems in the body of `GET /patroni` by slot name.
    package static func all(in page: JSON) -> [String: SlotProblem] {
        var problems: [String: SlotProblem] = [:]
        for (slot, text) in page["slot_problems"]?.object?.pairs ?? [] {
            let details = page["slot_problem_details"]?[slot]
            problems[slot] =
                details?["state"]?.string.map { SlotProblem($0, remedy: details?["remedy"]?.string) }
                ?? text.string.map(LegacyPhrases.slotProblem)
        }
        return problems
    }
}
