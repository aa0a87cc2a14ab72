// Parses the English messages of members that run older releases. No other code depends on the wording of their
// messages.

import PatroniClusterModel

/// Extracts facts from the message text of older members. Releases up to commit 1e52079b send these facts only as text,
/// so each function is used only if the typed key is absent from a response. The phrases are copies of what those
/// releases send, and must not change when the current messages are reworded.
package enum LegacyPhrases {
    static func memberProblem(from text: String) -> ReportedMemberProblem {
        let obstacle = text.firstRange(of: "nothing is streamed:").map { text[$0.upperBound...].drop { $0 == " " } }
        return ReportedMemberProblem(
            text, reasonNotStreaming: obstacle.map(String.init), needsReinit: text.contains("(patronictl reinit)"))
    }

    /// Splits a text whose first sentence is the evidence, and whose rest is the advice. The details in parentheses
    /// differ between nodes that report the same problem, so they are no part of the subject.
    static func problem(_ code: ProblemCode, from text: String) -> ClusterProblem {
        let parts = text.split(separator: ". ", maxSplits: 1).map { String($0) }
        let message = parts.count == 2 ? parts[0] + "." : text
        return ClusterProblem(
            code, about: String(message.prefix { $0 != "(" }), message: message,
            advice: parts.count == 2 ? parts[1] : "")
    }

    static func slotProblem(from text: String) -> SlotProblem {
        let parts = text.split(separator: ". ", maxSplits: 1).map { String($0) }
        return parts.count == 2 ? SlotProblem(parts[0], remedy: parts[1]) : SlotProblem(text)
    }

    static func refusalCause(from text: String) -> WriteReport.RefusalCause {
        if text.contains("connections are taken") { return .connectionLimit }
        return text.hasPrefix("no table can grow") ? .diskFull : .serverError
    }

    static func jobKind(fromName name: String) -> FailedJobKind {
        if name == "promote" { return .promote }
        return name.contains("start") ? .start : .other
    }

    package static func isJobInProgress(_ refusal: String) -> Bool { refusal.hasSuffix(" already in progress") }

    static func stepKind(from text: String) -> TransitionReport.Line.Kind {
        text.hasPrefix("an operator asked") ? .operatorRequest : .other
    }

    /// Reads the names from a step such as `asked a: no answer; b: 0/3000060 on timeline 1`.
    static func unreachableMembers(from text: String) -> [MemberName] {
        let suffix = ": no answer"
        guard text.hasPrefix("asked ") else { return [] }
        return text.trimmingPrefix("asked ").split(separator: "; ").filter { $0.hasSuffix(suffix) }
            .map { MemberName(String($0.dropLast(suffix.count))) }
    }
}
