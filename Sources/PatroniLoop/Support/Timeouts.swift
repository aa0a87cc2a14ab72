// The PostgreSQL timeouts that several components share.

enum Timeouts {
    /// The timeout of a short query. A hung server must not delay the renewal of the leader lock.
    static let query: Duration = .seconds(2)
    /// The additional wait for a query that overruns its deadline, for example on a failed disk.
    static let queryOverrunGrace: Duration = .milliseconds(500)
    /// The timeout of an immediate shutdown, after which PostgreSQL is killed with SIGKILL. Neither an immediate
    /// shutdown nor SIGKILL writes a checkpoint.
    static let immediateStop: Duration = .seconds(3)
    /// PostgreSQL is stopped in immediate mode this long before the lease expires, and is killed one second before it expires.
    static let stopMarginBeforeLeaseExpiry: Duration = .seconds(3)
}
