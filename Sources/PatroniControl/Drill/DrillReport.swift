// The measurements of a drill, compared with the `what-if` forecast.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct DrillReport: Sendable {
    var scope: String
    var kind: DrillKind
    var began: WallTime
    var forecast: Forecast
    var newLeader: MemberName?
    /// The measured write downtime, which is the longest gap between two consecutive acknowledged inserts.
    var downtime: Duration
    var acknowledgedRows: Int
    var lostRows: Int
    /// How long the old leader took to start streaming from the new leader, or nil if it is not streaming yet.
    var formerLeaderRejoinDuration: Duration?

    /// The results that were worse than the forecast.
    var resultsWorseThanForecast: [String] {
        var found: [String] = []
        if let newLeader, !(forecast.possibleNextLeaders + forecast.leadersIfTheyHadMoreWAL).contains(newLeader) {
            found.append("\(newLeader) leads, which was not foreseen")
        }
        if newLeader == nil { found.append("no member has taken over") }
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
        case .unreplicatedWAL: "those that a standby has not received"
        }
    }

    var markdownLines: [String] {
        let foreseen = (forecast.possibleNextLeaders + forecast.leadersIfTheyHadMoreWAL).map(\.text).joined(
            separator: " or ")
        let former = forecast.formerLeader?.text ?? "the old leader"
        return [
            "# \(kind.title) drill of \(scope), \(LocalTime.timestamp(began))", "",
            "| | foreseen | happened |", "|---|---|---|",
            "| leader after \(former) | \(foreseen) | \(newLeader?.text ?? "none") |",
            "| nothing could be written for | \(forecastDowntime) | \(downtime.preciseDescription) |",
            "| acknowledged rows lost | \(forecastLoss) | \(lostRows) of \(acknowledgedRows) |",
            "| \(former) follows again after | | \(formerLeaderRejoinDuration?.preciseDescription ?? "not yet") |", "",
        ] + (resultsWorseThanForecast.isEmpty ? ["All went as foreseen."] : resultsWorseThanForecast.map { "- \($0)" })
    }

    var json: JSONObject {
        func seconds(_ time: Duration?) -> JSON {
            time.map { .double(Double($0.inNanoseconds / 1_000_000) / 1000) } ?? .null
        }
        return [
            "cluster": .string(scope), "drill": .string(kind.rawValue), "began": .string(began.iso8601()),
            "former_leader": forecast.formerLeader.map { .string($0.text) } ?? .null,
            "leader": newLeader.map { .string($0.text) } ?? .null, "seconds_without_writes": seconds(downtime),
            "rows_acknowledged": .int(Int64(acknowledgedRows)), "rows_lost": .int(Int64(lostRows)),
            "seconds_until_former_leader_follows": seconds(formerLeaderRejoinDuration),
            "forecast": .object(forecast.json),
            "surprises": .array(resultsWorseThanForecast.map(JSON.string)),
        ]
    }
}
