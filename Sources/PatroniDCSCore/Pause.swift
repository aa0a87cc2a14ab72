// How long to wait after failures in a row: requests and streams to all stores come back by the same measure.

extension Duration {
    /// `first`, and then twice as long after each further failure, up to `longest`.
    package static func pause(after failures: Int, first: Duration = .milliseconds(100), upTo longest: Duration)
        -> Duration
    {
        min(longest, first * (1 << min(max(0, failures - 1), 16)))
    }

    /// Where nothing is urgent the waits grow longer: after an outage, leaders come back first.
    package static func pause(after failures: Int, isUrgent: Bool) -> Duration {
        pause(after: failures, upTo: .seconds(isUrgent ? 1 : 4))
    }
}
