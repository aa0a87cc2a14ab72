// The exponential backoff that requests and watch streams of every DCS type use after consecutive failures.

extension Duration {
    /// Returns `first` after one failure and doubles the delay after each further failure, up to `longest`.
    package static func backoff(after failures: Int, first: Duration = .milliseconds(100), upTo longest: Duration)
        -> Duration
    {
        min(longest, first * (1 << min(max(0, failures - 1), 16)))
    }

    /// Returns the backoff delay, capped at 1 s for urgent requests and 4 s for others, so that leaders reconnect first
    /// after an outage.
    package static func backoff(after failures: Int, isUrgent: Bool) -> Duration {
        backoff(after: failures, upTo: .seconds(isUrgent ? 1 : 4))
    }
}
