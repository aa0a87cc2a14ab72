// The three timing settings that every DCS backend uses.

import PatroniClusterModel

package struct DCSTimings: Sendable, Hashable {
    package var ttl: Duration
    package var loopWait: Duration
    package var retryTimeout: Duration

    package init(ttl: Duration, loopWait: Duration, retryTimeout: Duration) {
        self.ttl = ttl
        self.loopWait = loopWait
        self.retryTimeout = retryTimeout
    }

    package init(_ settings: ClusterSettings) {
        self.init(ttl: settings.ttl, loopWait: settings.loopWait, retryTimeout: settings.retryTimeout)
    }

    /// Creates Patroni's defaults, which apply until the dynamic configuration has been read.
    package init() { self.init(ttl: .seconds(30), loopWait: .seconds(10), retryTimeout: .seconds(10)) }
}
