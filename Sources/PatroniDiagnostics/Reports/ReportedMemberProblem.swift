// The current problem and the last failed job of a member, as typed values in `GET /why`.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// A member's current problem, as reported in the `trouble` and `trouble_details` fields of `GET /why`.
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

    /// Parses the problem from a `GET /why` response. Returns nil if the response reports no problem.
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

    /// The most specific description of the problem: the quoted PostgreSQL error, otherwise the reason for not
    /// streaming, otherwise the whole text.
    package var mostSpecificMessage: String { quotedPostgresError ?? reasonNotStreaming ?? text }

    /// Whether to advise reinitializing the member when ``mostSpecificMessage`` is shown. It is false if that message
    /// is a PostgreSQL error with another remedy, such as a failed pg_rewind login.
    package var specificMessageRequiresReinit: Bool {
        needsReinit && (reasonNotStreaming != nil || quotedPostgresError == nil)
    }

    private var quotedPostgresError: String? {
        text.firstRange(of: "FATAL:").map { String(text[$0.upperBound...].drop { $0 == " " }) }
    }
}

/// The kind of operation that last failed on a member, as reported in `last_failure.kind` of `GET /why`.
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

/// The field `last_failure` of `GET /why`.
package struct FailedJobReport: Sendable, Hashable {
    package let kind: FailedJobKind
    package let task: String?
    /// The time on the member's clock.
    package let at: WallTime?
    package let reason: String?

    package init?(json: JSON?) {
        guard let json, !json.isNull else { return nil }
        kind = FailedJobKind(lastFailure: json)
        (task, at, reason) = (json["task"]?.string, json["at"]?.wallTime, json["why"]?.string)
    }
}
