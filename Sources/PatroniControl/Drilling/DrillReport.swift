// The measurements of a drill, compared with the `what-if` forecast.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct DrillReport: Sendable {
    var scope: String
    var kind: DrillKind
    var began: WallTime
    var forecast: Forecast
    var leader: MemberName?
    /// The longest time between two acknowledged rows.
    var pause: Duration
    var acknowledged: Int
    var lost: Int
    /// How long the old leader took to stream from the new one, or nil if it is not streaming yet.
    var returned: Duration?

    /// The results that were worse than the forecast.
    var surprises: [String] {
        var found: [String] = []
        if let leader, !(forecast.leaders + forecast.leadersIfAhead).contains(leader) {
            found.append("\(leader) leads, which was not foreseen")
        }
        if leader == nil { found.append("no member has taken over") }
        if let most = forecast.longestPause, pause > most {
            found.append("nothing could be written for \(pause.words), longer than foreseen")
        }
        if lost > 0, forecast.loss == .nothing { found.append("\(lost) acknowledged rows are lost") }
        return found
    }

    private var foreseenPause: String {
        switch forecast.writes {
        case .goOn: "none"
        case .pause(let span): span.words
        case .stop: "for ever"
        }
    }

    private var foreseenLoss: String {
        switch forecast.loss {
        case .nothing: "none"
        case .unsent: "those that a standby has not received"
        }
    }

    var lines: [String] {
        let foreseen = (forecast.leaders + forecast.leadersIfAhead).map(\.text).joined(separator: " or ")
        let former = forecast.formerLeader?.text ?? "the old leader"
        return [
            "# \(kind.title) drill of \(scope), \(LocalTime.stamp(began))", "",
            "| | foreseen | happened |", "|---|---|---|",
            "| leader after \(former) | \(foreseen) | \(leader?.text ?? "none") |",
            "| nothing could be written for | \(foreseenPause) | \(pause.words) |",
            "| acknowledged rows lost | \(foreseenLoss) | \(lost) of \(acknowledged) |",
            "| \(former) follows again after | | \(returned?.words ?? "not yet") |", "",
        ] + (surprises.isEmpty ? ["All went as foreseen."] : surprises.map { "- \($0)" })
    }

    var json: JSONObject {
        func seconds(_ time: Duration?) -> JSON {
            time.map { .double(Double($0.inNanoseconds / 1_000_000) / 1000) } ?? .null
        }
        return [
            "cluster": .string(scope), "drill": .string(kind.rawValue), "began": .string(began.iso8601()),
            "former_leader": forecast.formerLeader.map { .string($0.text) } ?? .null,
            "leader": leader.map { .string($0.text) } ?? .null, "seconds_without_writes": seconds(pause),
            "rows_acknowledged": .int(Int64(acknowledged)), "rows_lost": .int(Int64(lost)),
            "seconds_until_former_leader_follows": seconds(returned), "forecast": .object(forecast.json),
            "surprises": .array(surprises.map(JSON.string)),
        ]
    }
}
