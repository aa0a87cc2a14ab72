// One occurrence of a problem from the catalogue.

import PatroniClusterModel
import PatroniSupport

package struct ClusterProblem: Sendable, Hashable {
    package var code: ProblemCode
    /// Nil if the problem affects the whole cluster.
    package var member: MemberName?
    /// A label of a few words, shown next to the member's name.
    package var shortLabel: String
    /// The evidence, in full sentences.
    package var message: String
    package var advice: String
    /// Whether the member is out of service.
    package var isSevere: Bool

    package init(
        _ code: ProblemCode, on member: MemberName? = nil, shortLabel: String? = nil, message: String, advice: String,
        isSevere: Bool = false
    ) {
        (self.code, self.member, self.message, self.advice, self.isSevere) = (code, member, message, advice, isSevere)
        self.shortLabel = shortLabel ?? code.rawValue.replacing("-", with: " ")
    }

    /// Creates a problem from a text whose first sentence is the evidence, and whose rest is the advice.
    package init(_ code: ProblemCode, on member: MemberName? = nil, text: String) {
        let gap = text.firstRange(of: ". ")
        self.init(
            code, on: member, message: gap.map { String(text[...$0.lowerBound]) } ?? text,
            advice: gap.map { String(text[$0.upperBound...]) } ?? "")
    }

    /// `state` is a predicate from `slot_problems`, which can be followed by a remedy.
    package init(slot: String, on member: MemberName, state: String, isLeader: Bool) {
        self.init(.slotUnusable, on: member, text: "Replication slot \"\(slot)\" on \(member) \(state)".withFullStop)
        guard advice.isEmpty else { return }
        advice =
            isLeader
            ? "Correct the slots setting with \"patronictl edit-config\", or create the database or plugin that the slot requires."
            : "Check that the slot's consumer is running. The log of \(member) has the details."
    }

    package var severity: ProblemCode.Severity { code.entry.severity }
    package var text: String { advice.isEmpty ? message : "\(message) \(advice)" }

    package var json: JSON {
        [
            "code": .string(code.rawValue), "severity": .string(severity.rawValue), "member": JSON(member?.text),
            "evidence": .string(message), "remedy": .string(advice), "manual": .string(code.entry.manual),
        ]
    }

    /// A code from a newer release becomes ``ProblemCode/other``.
    package init?(json: JSON) {
        guard let code = json["code"]?.string, let evidence = json["evidence"]?.string else { return nil }
        self.init(
            ProblemCode(rawValue: code) ?? .other, on: json["member"]?.string.map { MemberName($0) },
            message: evidence, advice: json["remedy"]?.string ?? "")
    }
}

extension String {
    /// The text with a full stop at the end. A quoted message might already have one.
    package var withFullStop: String { hasSuffix(".") || hasSuffix("?") ? self : self + "." }
}
