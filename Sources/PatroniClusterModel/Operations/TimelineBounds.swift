// What the recorded restores imply about the timeline that the cluster was on at some time.

/// Inclusive bounds. A bound that is nil is unknown.
package struct TimelineBounds: Sendable, Hashable {
    package let oldest: Timeline?
    package let newest: Timeline?

    package init(oldest: Timeline? = nil, newest: Timeline? = nil) {
        (self.oldest, self.newest) = (oldest, newest)
    }

    package func contains(_ timeline: Timeline) -> Bool {
        timeline >= oldest ?? timeline && timeline <= newest ?? timeline
    }
}
