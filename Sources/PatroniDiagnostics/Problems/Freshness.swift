// How old the result of a check is allowed to be.

package enum Freshness: String, Sendable, Hashable {
    /// For an operator's command, which might follow a repair immediately.
    case current
    /// For readers that repeat their request, such as Prometheus and the dashboard. They all share one result.
    case periodic

    package var lifetime: Duration { self == .current ? .seconds(1) : .seconds(5) }

    /// Returns the REST API path `name` with the query parameter that requests this freshness.
    package func endpoint(_ name: String) -> String { "\(name)?\(Self.parameter)=\(rawValue)" }

    package static let parameter = "freshness"
}
