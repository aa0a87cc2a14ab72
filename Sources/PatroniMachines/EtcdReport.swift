// How the cluster's own etcd is, as the service patroni-care has seen it last.

import PatroniCore

/// The service writes it to a file, the agent beside it passes it on in `GET /why`.
package struct EtcdReport: Sendable, Hashable {
    package var at: WallTime
    package var summary: String
    /// Each says what is wrong and what to do.
    package var troubles: [String]
    /// Machines that have left or were removed.
    package var departed: [String]

    package init(at: WallTime, summary: String, troubles: [String] = [], departed: [String] = []) {
        (self.at, self.summary, self.troubles, self.departed) = (at, summary, troubles, departed)
    }

    package init?(_ json: JSON?) {
        guard let at = json?["at"]?.wallTime, let summary = json?["summary"]?.string else { return nil }
        func words(_ name: String) -> [String] { (json?[name]?.array ?? []).compactMap(\.string) }
        self.init(at: at, summary: summary, troubles: words("troubles"), departed: words("departed"))
    }

    package var json: JSON {
        [
            "at": .string(at.iso8601()), "summary": .string(summary), "troubles": .array(troubles.map(JSON.string)),
            "departed": .array(departed.map(JSON.string)),
        ]
    }

    package static func path(scope: String) -> String { "/run/patroni-care/\(scope).json" }
}
