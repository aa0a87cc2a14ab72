// Formats a forecast as text and as JSON.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension Forecast {
    /// The forecast as human-readable lines.
    package var lines: [String] {
        var lines = [leadershipText, downtimeText]
        if case .switchover = event, nextLeaders == [formerLeader].compactMap({ $0 }) { lines = [] }
        if let lostWriteWindow {
            lines.append(
                "Clients that still reach \(formerLeader?.text ?? "it") could write there for \(lostWriteWindow.formatted), and would lose it."
            )
        }
        if !nextLeaders.isEmpty, nextLeaders != [formerLeader] { lines.append(lossText) }
        if let recoveryTime {
            lines.append("When the store is back, writes would go on after \(recoveryTime.formatted).")
        }
        if let successors, let leader = formerLeader {
            lines.append(
                successors.isEmpty
                    ? "After that nobody could replace \(leader)."
                    : "After that \(Self.anyOf(successors)) could still replace \(leader).")
        }
        lines += remarks.map { $0.prefix(1).uppercased() + $0.dropFirst() + "." }
        lines += ineligibleMembers.map { "  \($0.text)" }
        return lines
    }

    private static func anyOf(_ names: [MemberName]) -> String { names.map(\.text).joined(separator: " or ") }

    private var leadershipText: String {
        if nextLeaders.isEmpty { return "Nobody would lead." }
        if nextLeaders == [formerLeader] { return "\(Self.anyOf(nextLeaders)) would go on leading." }
        let choice = nextLeaders.count > 1 ? ", whoever is first" : ""
        let ahead =
            leadersIfAhead.isEmpty ? "" : "; or \(Self.anyOf(leadersIfAhead)), having received more by then"
        return "\(Self.anyOf(nextLeaders)) would lead\(choice)\(ahead)."
    }

    private var downtimeText: String {
        switch writes {
        case .uninterrupted: "Writes would go on."
        case .pause(let span): "Nothing could be written for \(span.formatted)."
        case .stop(let after) where after.upperBound == .zero: "Nothing could be written from then on."
        case .stop(let after): "After \(after.formatted) nothing could be written any more."
        }
    }

    private var lossText: String {
        switch loss {
        case .nothing: "Nothing that was acknowledged would be lost."
        case .unsent(let now, let limit):
            "What \(nextLeaders.count == 1 ? "it" : "the new leader") has not received by then would be lost: "
                + "\(now == .zero ? "nothing" : "\(now)") at this moment, \(limit) at most beyond the last report (maximum_lag_on_failover)."
        }
    }

    /// The forecast in machine-readable form.
    package var json: JSONObject {
        var out: JSONObject = [
            "event": .string(event.text), "leader": formerLeader.map { .string($0.text) } ?? .null,
            "next_leaders": .array(nextLeaders.map { .string($0.text) }),
            "next_leaders_if_ahead": .array(leadersIfAhead.map { .string($0.text) }),
            "cannot_lead": .array(
                ineligibleMembers.map { other in
                    [
                        "name": .string(other.name.text), "obstacle": other.obstacle.map { .string($0.code) } ?? .null,
                        "text": .string(other.text),
                    ]
                }),
        ]
        switch writes {
        case .uninterrupted: out["writes"] = "go on"
        case .pause(let span):
            out["writes"] = "pause"
            out["seconds_without_writes"] = span.json
        case .stop(let after):
            out["writes"] = "stop"
            out["seconds_until_writes_stop"] = after.json
        }
        switch loss {
        case .nothing: out["bytes_lost"] = ["now": 0, "at_most": 0]
        case .unsent(let now, let limit): out["bytes_lost"] = ["now": .int(now.bytes), "at_most": .int(limit.bytes)]
        }
        out["seconds_written_in_vain"] = lostWriteWindow?.json
        out["seconds_until_recovery"] = recoveryTime?.json
        if let successors { out["could_still_replace_leader"] = .array(successors.map { .string($0.text) }) }
        out["remarks"] = .array(remarks.map(JSON.string))
        return out
    }
}

extension ClosedRange<Duration> {
    /// The range as text, such as `2 to 5 s` or `up to 16 s`. The bounds are rounded outwards.
    package var formatted: String {
        let most =
            upperBound <= .seconds(10) ? Self.tenths(upperBound, up: true) : "\(Self.seconds(upperBound, up: true))"
        let least =
            upperBound <= .seconds(10) ? Self.tenths(lowerBound, up: false) : "\(Self.seconds(lowerBound, up: false))"
        if ["0", "0.0"].contains(least) { return "up to \(most) s" }
        return least == most ? "\(most) s" : "\(least) to \(most) s"
    }

    private static func seconds(_ time: Duration, up: Bool) -> Int64 {
        (time + (up ? .milliseconds(999) : .zero)).wholeSeconds
    }

    private static func tenths(_ time: Duration, up: Bool) -> String {
        let tenths = (time.inNanoseconds + (up ? 99_999_999 : 0)) / 100_000_000
        return "\(tenths / 10).\(tenths % 10)"
    }

    var json: JSON {
        func rounded(_ time: Duration) -> JSON { .double(Double(time.inNanoseconds / 10_000_000) / 100) }
        return ["least": rounded(lowerBound), "most": rounded(upperBound)]
    }
}
