// Formats transition reports as JSON and as text.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension TransitionReport {
    package var json: JSONObject {
        var out: JSONObject = ["member": .string(member.text), "summary": .string(title)]
        out["before"] = stateBefore.map(Self.json) ?? .null
        out["after"] = stateAfter.map(Self.json) ?? .null
        out["began"] = .string(began.iso8601())
        out["ended"] = stateAfter == nil ? .null : .string(ended.iso8601())
        out["took_ms"] = (ended - began).milliseconds
        out["timeline"] = timeline.map { .int(Int64($0.rawValue)) }
        out["steps"] = .array(lines.map { .object($0.json) })
        return out
    }

    /// Parses the output of ``json``. Returns nil for any other value.
    package init?(json: JSON?) {
        guard let json, let name = json["member"]?.string, let began = json["began"]?.wallTime,
            let steps = json["steps"]?.array
        else { return nil }
        self.init(
            member: MemberName(name), stateBefore: Self.steadyState(json["before"]),
            stateAfter: Self.steadyState(json["after"]),
            began: began, ended: json["ended"]?.wallTime ?? began, lines: steps.compactMap(Line.init(json:)),
            timeline: json["timeline"]?.int.flatMap(Timeline.init(number:)))
    }

    private static func json(_ standing: SteadyState) -> JSON {
        switch standing {
        case .leading: ["role": "leader"]
        case .following(let leader): ["role": "follower", "leader": .string(leader.text)]
        }
    }

    private static func steadyState(_ json: JSON?) -> SteadyState? {
        switch json?["role"]?.string {
        case "leader": .leading
        case "follower": json?["leader"]?.string.map { .following(MemberName($0)) }
        default: nil
        }
    }

    /// Returns the report as text. `zone` returns the local time offset in seconds east of UTC.
    package func text(zone: (WallTime) -> Int) -> String {
        let day = began.iso8601(offset: zone(began)).prefix(10)
        let took =
            stateAfter == nil ? "since \(began.timeOfDay(zone(began)))" : "took \((ended - began).preciseDescription)"
        return "\(title) (\(day), \(took))\n" + lines.map { $0.text(zone: zone) }.joined()
    }
}

extension TransitionReport.Line {
    package var json: JSONObject {
        var out: JSONObject = ["at": .string(at.iso8601()), "text": .string(text)]
        out["took_ms"] = took.map(\.milliseconds)
        out["rule"] = rule.map(JSON.string)
        out["because"] = ruleExplanation.map(JSON.string)
        out["kind"] = .string(kind.rawValue)
        if !unreachableMembers.isEmpty { out["unreachable"] = .array(unreachableMembers.map { .string($0.text) }) }
        return out
    }

    init?(json: JSON) {
        guard let at = json["at"]?.wallTime, let text = json["text"]?.string else { return nil }
        let took: Duration? =
            switch json["took_ms"] {
            case .double(let number)?: .nanoseconds(Int64(exactly: (number * 1e6).rounded()) ?? 0)
            case .int(let number)?: .milliseconds(number)
            default: nil
            }
        self.init(
            at: at, text: text, took: took, rule: json["rule"]?.string, ruleExplanation: json["because"]?.string)
        if let name = json["kind"]?.string {
            kind = Kind(rawValue: name) ?? .other
            unreachableMembers = (json["unreachable"]?.array ?? []).compactMap(\.string).map { MemberName($0) }
        } else {
            kind = LegacyPhrases.stepKind(from: text)
            unreachableMembers = LegacyPhrases.unreachableMembers(from: text)
        }
    }

    /// Returns the line as text, followed by a second line for its rule if there is one.
    package func text(zone: (WallTime) -> Int) -> String {
        let head = "  \(at.timeOfDay(zone(at)))  \(text)" + (took.map { " (\($0.preciseDescription))" } ?? "") + "\n"
        guard let rule else { return head }
        return head + "                rule \(rule)" + (ruleExplanation.map { ": \($0)" } ?? "") + "\n"
    }
}

extension ElectionReport {
    package var json: JSONObject {
        [
            "former_leader": formerLeader.map { .string($0.text) } ?? .null,
            "members": .array(
                candidates.map { candidate in
                    [
                        "name": .string(candidate.name.text),
                        "obstacle": candidate.obstacle.map { .string($0.code) } ?? .null,
                        "text": .string(candidate.text),
                    ]
                }),
        ]
    }
}

extension WallTime {
    /// Returns the time of day, such as `02:13:07.120`.
    package func timeOfDay(_ offset: Int) -> String {
        let parts = calendarParts(offset: offset)
        return "\(parts.hour.zeroPadded(2)):\(parts.minute.zeroPadded(2)):\(parts.second.zeroPadded(2))."
            + (parts.microsecond / 1000).zeroPadded(3)
    }
}

extension Duration {
    /// The duration in milliseconds, rounded to one decimal place.
    fileprivate var milliseconds: JSON { .double((Double(inNanoseconds) / 1e5).rounded() / 10) }
}
