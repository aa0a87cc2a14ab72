// Parses and validates the body of a restart request.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniHTTP
import PatroniSupport

/// The validated body of `POST /restart` (API-162 to API-166).
struct RestartBody: Sendable, Hashable {
    /// The scheduled time, or nil for an immediate restart.
    var schedule: ScheduledTime?
    var request = RestartRequest()

    /// Throws the error response for an invalid body.
    init(_ body: JSONObject, now: WallTime) throws(RequestRejection) {
        for (key, value) in body.pairs {
            switch key {
            case "schedule": schedule = try ScheduledTimeParser.parse(value, for: "restart", now: now)
            case "role":
                guard let word = value.string, let role = MemberRole(rawValue: word),
                    [.primary, .standbyLeader, .replica].contains(role)
                else {
                    throw RequestRejection(400, "PostgreSQL role should be either primary, standby_leader, or replica")
                }
                request.role = role
            case "postgres_version": request.onlyIfVersionBelow = try Self.parsePostgresVersion(value)
            case "timeout":
                guard let seconds = Self.parseTimeoutSeconds(value), seconds > 0 else {
                    throw RequestRejection(400, "Timeout should be a positive number of seconds")
                }
                request.startTimeout = .seconds(seconds)
            case "restart_pending": request.onlyIfRestartPending = !value.isFalsy
            default: throw RequestRejection(400, "Unknown filter for the scheduled restart: \(key)")
            }
        }
    }

    private static func parseTimeoutSeconds(_ value: JSON) -> Int64? {
        // Cap the value at one year, so that later arithmetic cannot overflow.
        SettingNumberParser.integer(value, unit: "s").map { min($0, 31_536_000) }
    }

    /// Converts a version to its numeric form: `15.4` to 150004, and `9.6.3` to 90603.
    private static func parsePostgresVersion(_ value: JSON) throws(RequestRejection) -> Int {
        guard let text = value.string else {
            throw RequestRejection(400, "Invalid PostgreSQL version: \(value.text())")
        }
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { Int($0) }.filter { (0..<1000).contains($0) }
        guard numbers.count == parts.count else { throw RequestRejection(400, "Invalid PostgreSQL version: \(text)") }
        switch numbers.count {
        case 2 where numbers[0] >= 10: return numbers[0] * 10000 + numbers[1]
        case 3: return numbers[0] * 10000 + numbers[1] * 100 + numbers[2]
        default:
            throw RequestRejection(400, "Invalid PostgreSQL version format: X.Y or X.Y.Z is accepted: \(text)")
        }
    }
}

/// A rejected request, with the status and the message for the client.
struct RequestRejection: Error, Sendable, Hashable {
    var status: Int
    var text: String
    /// The members that are valid switchover candidates, if known. They are sent in a response header, because clients
    /// depend on the exact text of the message.
    var candidates: [MemberName] = []

    init(_ status: Int, _ text: String, candidates: [MemberName] = []) {
        self.status = status
        self.text = text
        self.candidates = candidates
    }

    var response: ServerResponse {
        let names = candidates.map(\.text).sorted().joined(separator: ", ")
        return .text(status, text, headers: names.isEmpty ? [] : [("Patroni-Candidates", names)])
    }
}

/// Parses the time for which a client schedules an action.
enum ScheduledTimeParser {
    /// The time must include a time zone and must not be in the past (API-144 to API-146, API-166).
    static func parse(_ value: JSON, for action: String, now: WallTime) throws(RequestRejection) -> ScheduledTime {
        guard let parsed = value.string.flatMap(Self.parseDateTime) else {
            throw RequestRejection(
                422, "Unable to parse scheduled timestamp. It should be in an unambiguous format, e.g. ISO 8601")
        }
        guard parsed.hasZone else {
            throw RequestRejection(400, "Timezone information is mandatory for the scheduled \(action)")
        }
        let schedule = ScheduledTime(WallTime(parsed.parts), utcOffsetSeconds: parsed.parts.utcOffsetSeconds)
        if schedule.time < now { throw RequestRejection(422, "Cannot schedule \(action) in the past") }
        return schedule
    }

    /// Parses a date and time. A trailing time zone abbreviation is ambiguous, so it is treated as no time zone.
    private static func parseDateTime(_ text: String) -> ParsedDateTime? {
        if let found = ParsedDateTime(text) { return found }
        let words = text.split(separator: " ")
        guard let last = words.last, last.allSatisfy(\.isLetter) else { return nil }
        return ParsedDateTime(words.dropLast().joined(separator: " "))
    }
}
