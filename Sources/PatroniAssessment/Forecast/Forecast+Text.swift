// Formats a forecast as text and as JSON.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension Forecast {
    /// The forecast as human-readable lines.
    package var lines: [String] {
        var lines = [leadershipText, downtimeText]
        if case .switchover = event, possibleNextLeaders == [formerLeader].compactMap({ $0 }) { lines = [] }
        if let lostWriteWindow {
            lines.append(
                """
                Clients that can still reach \(formerLeader?.text ?? "the old primary") could keep writing to it \
                for \(lostWriteWindow.formatted). Those writes would be lost.
                """
            )
        }
        if !possibleNextLeaders.isEmpty && possibleNextLeaders != [formerLeader] || loss == .unbounded {
            lines.append(lossText)
        }
        if let downtimeAfterDCSReturns {
            lines.append("Writes would resume \(downtimeAfterDCSReturns.formatted) after the DCS recovers.")
        }
        if let remainingFailoverCandidates, let leader = formerLeader {
            lines.append(
                remainingFailoverCandidates.isEmpty
                    ? "No failover candidate would remain to replace \(leader)."
                    : """
                    If \(leader) then failed, \(Self.joinedWithOr(remainingFailoverCandidates)) could still be \
                    promoted.
                    """
            )
        }
        lines += remarks.map { $0.prefix(1).uppercased() + $0.dropFirst() + "." }
        lines += ineligibleMembers.map { "  \($0.text)" }
        return lines
    }

    private static func joinedWithOr(_ names: [MemberName]) -> String { names.map(\.text).joined(separator: " or ") }

    private var leadershipText: String {
        if possibleNextLeaders.isEmpty { return "The cluster would have no leader." }
        if possibleNextLeaders == [formerLeader] {
            return "\(Self.joinedWithOr(possibleNextLeaders)) would remain the leader."
        }
        let choice = possibleNextLeaders.count > 1 ? ", whichever acquires the leader lock first" : ""
        let ahead =
            leadersIfTheyHadMoreWAL.isEmpty
            ? ""
            : """
             If \(Self.joinedWithOr(leadersIfTheyHadMoreWAL)) had the most WAL at the time of the event, it would \
            become the leader instead.
            """
        return "\(Self.joinedWithOr(possibleNextLeaders)) would become the leader\(choice).\(ahead)"
    }

    private var downtimeText: String {
        switch writes {
        case .uninterrupted: "Writes would not be interrupted."
        case .pause(let span): "Expected write downtime: \(span.formatted)."
        case .stop(let after) where after.upperBound == .zero: "Writes would stop and would not resume automatically."
        case .stop(let after): "Writes would stop after \(after.formatted)."
        }
    }

    private var lossText: String {
        switch loss {
        case .nothing: "Expected data loss: none."
        case .unbounded: "Acknowledged commits could be lost, because no remaining member is guaranteed to have them."
        case .unconfirmedCommits(let level):
            "Expected data loss: any WAL that the new leader has not received, because synchronous_commit is \(level)."
        case .unreplicatedWAL(let now, let limit):
            """
            Expected data loss: any WAL that the new leader has not received (currently \
            \(now == .zero ? "none" : now.humanReadable)). The worst case is \(limit.humanReadable) \
            (maximum_lag_on_failover) plus any WAL \
            written since the current leader last reported its LSN.
            """
        }
    }

    /// The forecast in machine-readable form.
    package var json: JSONObject {
        var out: JSONObject = [
            "event": .string(event.text), "leader": formerLeader.map { .string($0.text) } ?? .null,
            "next_leaders": .array(possibleNextLeaders.map { .string($0.text) }),
            "next_leaders_if_ahead": .array(leadersIfTheyHadMoreWAL.map { .string($0.text) }),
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
        case .unbounded, .unconfirmedCommits: out["bytes_lost"] = ["now": .null, "at_most": .null]
        case .unreplicatedWAL(let now, let limit):
            out["bytes_lost"] = ["now": .int(now.bytes), "at_most": .int(limit.bytes)]
        }
        out["seconds_written_in_vain"] = lostWriteWindow?.json
        out["seconds_until_recovery"] = downtimeAfterDCSReturns?.json
        if let remainingFailoverCandidates {
            out["could_still_replace_leader"] = .array(remainingFailoverCandidates.map { .string($0.text) })
        }
        out["remarks"] = .array(remarks.map(JSON.string))
        return out
    }
}

extension ClosedRange<Duration> {
    /// The range as text, such as `2 to 5 s` or `up to 16 s`. The bounds are rounded outwards.
    package var formatted: String {
        let most =
            upperBound <= .seconds(10)
            ? Self.secondsWithOneDecimal(upperBound, roundingUp: true)
            : "\(Self.wholeSeconds(upperBound, roundingUp: true))"
        let least =
            upperBound <= .seconds(10)
            ? Self.secondsWithOneDecimal(lowerBound, roundingUp: false)
            : "\(Self.wholeSeconds(lowerBound, roundingUp: false))"
        if ["0", "0.0"].contains(least) { return "up to \(most) s" }
        return least == most ? "\(most) s" : "\(least) to \(most) s"
    }

    private static func wholeSeconds(_ time: Duration, roundingUp: Bool) -> Int64 {
        (time + (roundingUp ? .milliseconds(999) : .zero)).wholeSeconds
    }

    private static func secondsWithOneDecimal(_ time: Duration, roundingUp: Bool) -> String {
        let tenths = (time.inNanoseconds + (roundingUp ? 99_999_999 : 0)) / 100_000_000
        return "\(tenths / 10).\(tenths % 10)"
    }

    var json: JSON {
        func rounded(_ time: Duration) -> JSON { .double(Double(time.inNanoseconds / 10_000_000) / 100) }
        return ["least": rounded(lowerBound), "most": rounded(upperBound)]
    }
}
