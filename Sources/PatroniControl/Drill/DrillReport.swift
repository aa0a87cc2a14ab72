// The measurements of a drill, compared with the `what-if` forecast.

import PatroniAssessment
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
            found.append("\(newLeader) became the leader, which was not predicted")
        }
        if newLeader == nil { found.append("no member was promoted") }
        if let most = forecast.maximumDowntime, downtime > most {
            found.append("write downtime was \(downtime.preciseDescription), longer than predicted")
        }
        if lostRows > 0, forecast.loss == .nothing { found.append("\(lostRows) committed rows were lost") }
        return found
    }

    private var forecastDowntime: String {
        switch forecast.writes {
        case .uninterrupted: "none"
        case .pause(let span): span.formatted
        case .stop: "indefinite"
        }
    }

    private var forecastLoss: String {
        switch forecast.loss {
        case .nothing: "none"
        case .unreplicatedWAL, .unbounded, .unconfirmedCommits: "rows not yet replicated"
        }
    }

    var markdownLines: [String] {
        let predicted = (forecast.possibleNextLeaders + forecast.leadersIfTheyHadMoreWAL).map(\.text).joined(
            separator: " or ")
        let former = forecast.formerLeader?.text ?? "the old leader"
        return [
            "# \(kind.title) drill of \(scope), \(LocalTime.timestamp(began))", "",
            "| Result | Predicted | Actual |", "|---|---|---|",
            "| New leader (was \(former)) | \(predicted) | \(newLeader?.text ?? "none") |",
            "| Write downtime | \(forecastDowntime) | \(downtime.preciseDescription) |",
            "| Committed rows lost | \(forecastLoss) | \(lostRows) of \(acknowledgedRows) |",
            """
            | Time for \(former) to rejoin | | \
            \(formerLeaderRejoinDuration?.preciseDescription ?? "not rejoined yet") |
            """,
            "",
        ]
            + (resultsWorseThanForecast.isEmpty
                ? ["All results are within the forecast."] : resultsWorseThanForecast.map { "- \($0)" })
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
