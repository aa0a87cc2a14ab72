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

    /// Distinguishes problems with the same code and member, for example by the name of a slot.
    package var subject: String?

    /// The subject of a rejected login of the replication user.
    package static let replicationLoginSubject = "replication"
    /// The subject if the PgBouncer on the member's node serves no clients.
    package static let poolerDownSubject = "down"
    /// The subject if none of the PgBouncers on other hosts serves clients.
    package static let noPoolerSubject = "none"

    package init(
        _ code: ProblemCode, on member: MemberName? = nil, about subject: String? = nil, shortLabel: String? = nil,
        message: String, advice: String, isSevere: Bool = false
    ) {
        (self.code, self.member, self.message, self.advice, self.isSevere) = (code, member, message, advice, isSevere)
        self.subject = subject
        self.shortLabel = shortLabel ?? code.rawValue.replacing("-", with: " ")
    }

    package init(slot: String, on member: MemberName, _ problem: SlotProblem, isLeader: Bool) {
        let generalAdvice =
            isLeader
            ? "Correct the slots setting with \"patronictl edit-config\", or create the database or plugin that the slot requires."
            : "Check that the slot's consumer is running, and that the rewind user (or else the superuser) can connect to the primary. The log of \(member) has the details."
        self.init(
            .slotUnusable, on: member, about: slot,
            message: "Replication slot \"\(slot)\" on \(member) \(problem.state)".withFullStop,
            advice: problem.remedy?.withFullStop ?? generalAdvice)
    }

    package static func checkFailed(on member: MemberName, because reason: String, advice: String) -> ClusterProblem {
        ClusterProblem(
            .checkFailed, on: member,
            message: "Could not check \(member): \(Redaction.redactText(reason))".withFullStop, advice: advice)
    }

    package var severity: ProblemCode.Severity { code.entry.severity }
    package var text: String { advice.isEmpty ? message : "\(message) \(advice)" }

    package var json: JSON {
        var fields: JSONObject = [
            "code": .string(code.rawValue), "severity": .string(severity.rawValue), "member": JSON(member?.text),
            "evidence": .string(message), "remedy": .string(advice), "manual": .string(code.entry.manual),
        ]
        fields["subject"] = subject.map(JSON.string)
        return .object(fields)
    }

    /// A code from a newer release becomes ``ProblemCode/other``.
    package init?(json: JSON) {
        guard let code = json["code"]?.string, let evidence = json["evidence"]?.string else { return nil }
        self.init(
            ProblemCode(rawValue: code) ?? .other, on: json["member"]?.string.map { MemberName($0) },
            about: json["subject"]?.string, message: evidence, advice: json["remedy"]?.string ?? "")
    }

    /// Parses the problems of a component's report. Older releases send only `texts`.
    package static func list(_ code: ProblemCode, typed: JSON?, texts: JSON?) -> [ClusterProblem] {
        typed?.array?.compactMap(ClusterProblem.init(json:))
            ?? (texts?.array ?? []).compactMap(\.string).map { LegacyPhrases.problem(code, from: $0) }
    }
}

extension String {
    /// The text with a full stop at the end. A quoted message might already have one.
    package var withFullStop: String { hasSuffix(".") || hasSuffix("?") ? self : self + "." }
}
