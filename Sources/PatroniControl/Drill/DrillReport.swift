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
    var downtime: Duration
    var acknowledgedRows: Int
    var lostRows: Int
    /// How long the old leader took to start streaming from the new leader, or nil if it is not streaming yet.
    var rejoinTime: Duration?

    /// The results that were worse than the forecast.
    var deviations: [String] {
        var found: [String] = []
        if let leader, !(forecast.nextLeaders + forecast.leadersIfAhead).contains(leader) {
            found.append("\(leader) leads, which was not foreseen")
        }
        if leader == nil { found.append("no member has taken over") }
        if let most = forecast.maximumDowntime, downtime > most {
            found.append("nothing could be written for \(downtime.preciseDescription), longer than foreseen")
        }
        if lostRows > 0, forecast.loss == .nothing { found.append("\(lostRows) acknowledged rows are lost") }
        return found
    }

    private var forecastDowntime: String {
        switch forecast.writes {
        case .uninterrupted: "none"
        case .pause(let span): span.formatted
        case .stop: "for ever"
        }
    }

    private var forecastLoss: String {
        switch forecast.loss {
        case .nothing: "none"
        case .unsent: "those that a standby has not received"
        }
    }

    var lines: [String] {
        let foreseen = (forecast.nextLeaders + forecast.leadersIfAhead).map(\.text).joined(separator: " or ")
        let former = forecast.formerLeader?.text ?? "the old leader"
        return [
            "# \(kind.title) drill of \(scope), \(LocalTime.timestamp(began))", "",
            "| | foreseen | happened |", "|---|---|---|",
            "| leader after \(former) | \(foreseen) | \(leader?.text ?? "none") |",
            "| nothing could be written for | \(forecastDowntime) | \(downtime.preciseDescription) |",
            "| acknowledged rows lost | \(forecastLoss) | \(lostRows) of \(acknowledgedRows) |",
            "| \(former) follows again after | | \(rejoinTime?.preciseDescription ?? "not yet") |", "",
        ] + (deviations.isEmpty ? ["All went as foreseen."] : deviations.map { "- \($0)" })
    }

    var json: JSONObject {
        func seconds(_ time: Duration?) -> JSON {
            time.map { .double(Double($0.inNanoseconds / 1_000_000) / 1000) } ?? .null
        }
        return [
            "cluster": .string(scope), "drill": .string(kind.rawValue), "began": .string(began.iso8601()),
            "former_leader": forecast.formerLeader.map { .string($0.text) } ?? .null,
            "leader": leader.map { .string($0.text) } ?? .null, "seconds_without_writes": seconds(downtime),
            "rows_acknowledged": .int(Int64(acknowledgedRows)), "rows_lost": .int(Int64(lostRows)),
            "seconds_until_former_leader_follows": seconds(rejoinTime), "forecast": .object(forecast.json),
            "surprises": .array(deviations.map(JSON.string)),
        ]
    }
}
