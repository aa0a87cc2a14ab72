// JSON representations of a scheduled restart.

import PatroniClusterModel
import PatroniSupport

extension ScheduledRestart {
    /// The representation on the status page (API-086).
    package var json: JSONObject {
        var out: JSONObject = ["schedule": .string(at.iso8601Text)]
        out["role"] = request.role.map { .string($0.rawValue) }
        out["postgres_version"] = request.onlyIfVersionBelow.map { .string(Self.versionText($0)) }
        out["timeout"] = request.startTimeout.map { .int($0.wholeSeconds) }
        out["restart_pending"] = request.onlyIfRestartPending.map(JSON.bool)
        return out
    }

    /// The representation in the member key, which adds the start time of the postmaster to be restarted (DCS-028).
    package var memberKeyJSON: JSONObject {
        var out = json
        out["postmaster_start_time"] = postmasterStartTime.map { .string($0.iso8601(separator: " ")) }
        return out
    }

    private static func versionText(_ number: Int) -> String {
        number >= 100_000
            ? "\(number / 10000).\(number % 10000)" : "\(number / 10000).\(number / 100 % 100).\(number % 100)"
    }
}
