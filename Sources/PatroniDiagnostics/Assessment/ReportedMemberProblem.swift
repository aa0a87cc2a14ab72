// The current problem and the last failed job of a member, as typed values in `GET /why`.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// The keys `trouble` and `trouble_details` of `GET /why`.
package struct ReportedMemberProblem: Sendable, Hashable {
    package let text: String
    /// Why the replica cannot stream, if that is the problem.
    package let reasonNotStreaming: String?
    /// Whether only a reinitialization can solve the problem.
    package let needsReinit: Bool

    package init(_ text: String, reasonNotStreaming: String? = nil, needsReinit: Bool = false) {
        self.text = text
        self.reasonNotStreaming = reasonNotStreaming
        self.needsReinit = needsReinit
    }

    package init(_ reason: Reason, of member: MemberName) {
        let text = reason.logLine(for: member)
        switch reason {
        case .notStreaming(_, let obstacle), .standbyLeadingNotStreaming(let obstacle):
            let isWALRemoved = if case .walRemoved = obstacle { true } else { false }
            self.init(text, reasonNotStreaming: obstacle.description, needsReinit: isWALRemoved)
        case .needsReinit: self.init(text, needsReinit: true)
        default: self.init(text)
        }
    }

    /// Returns nil if the page reports no problem.
    package init?(page: JSON?) {
        guard let text = page?["trouble"]?.string else { return nil }
        guard let details = page?["trouble_details"] else {
            self = LegacyPhrases.memberProblem(from: text)
            return
        }
        self.init(
            text, reasonNotStreaming: details["stream_obstacle"]?.string, needsReinit: details["needs_reinit"] == true)
    }

    package func add(to page: inout JSONObject) {
        page["trouble"] = .string(text)
        page["trouble_details"] = ["stream_obstacle": JSON(reasonNotStreaming), "needs_reinit": .bool(needsReinit)]
    }

    /// The most specific part of the report: PostgreSQL's error if one is quoted, otherwise the stream obstacle or the whole text.
    var mostSpecificMessage: String { quotedPostgresError ?? reasonNotStreaming ?? text }

    /// Whether ``mostSpecificMessage`` itself calls for a reinitialization. A quoted PostgreSQL error, such as a failed
    /// login of pg_rewind, has its own remedy.
    var specificMessageRequiresReinit: Bool { needsReinit && (reasonNotStreaming != nil || quotedPostgresError == nil) }

    private var quotedPostgresError: String? {
        text.firstRange(of: "FATAL:").map { String(text[$0.upperBound...].drop { $0 == " " }) }
    }
}

/// The key `kind` of `last_failure` in `GET /why`.
package enum FailedJobKind: String, Sendable {
    /// A job that starts or restarts PostgreSQL.
    case start
    case promote
    case other

    package init(_ job: Job) {
        switch job {
        case .start, .restart, .follow: self = .start
        case .promote: self = .promote
        default: self = .other
        }
    }

    package init(lastFailure: JSON?) {
        if let kind = lastFailure?["kind"]?.string {
            self = FailedJobKind(rawValue: kind) ?? .other
        } else {
            self = LegacyPhrases.jobKind(fromName: lastFailure?["task"]?.string ?? "")
        }
    }
}
