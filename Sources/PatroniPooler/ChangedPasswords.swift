// Finds the clients that wait in vain, because their role's password has changed. Performs no I/O.

/// PgBouncer logs in to PostgreSQL with the SCRAM keys of the role's last client login, which a new password invalidates.
/// Open server connections keep working, but the reload of an older PgBouncer closes those with TLS. Without one, queries
/// wait for `query_wait_timeout` unless a client logs in again.
struct ChangedPasswords {
    /// A shorter wait can have another cause.
    static let minimumWait = 1

    /// The backends that each role had at the change, or nil until they have been observed.
    private var earlierBackends: [String: Set<String>?] = [:]

    var isEmpty: Bool { earlierBackends.isEmpty }

    mutating func record(_ roles: Set<String>) {
        for role in roles { earlierBackends[role] = .some(nil) }
    }

    /// Forgets the roles that have no clients or have logged in again. Returns the shortest wait of a locked-out pool in
    /// seconds, or nil if there is none.
    mutating func update(pools: [Console.Row], servers: [Console.Row]) -> Int? {
        func number(_ pool: Console.Row, _ column: String) -> Int { pool[column].flatMap { Int($0) } ?? 0 }
        var waits: [Int] = []
        for (role, earlier) in earlierBackends {
            let used = pools.filter { $0["user"] == role && number($0, "cl_active") + number($0, "cl_waiting") > 0 }
            let backends = Set(
                servers.filter { $0["user"] == role && $0["state"] != "new" }.compactMap { $0["remote_pid"] })
            guard !used.isEmpty, backends.isSubset(of: earlier ?? backends) else {
                earlierBackends[role] = nil
                continue
            }
            earlierBackends[role] = earlier ?? backends
            waits += used.filter { number($0, "sv_active") == 0 }.map { number($0, "maxwait") }
        }
        return waits.filter { $0 >= Self.minimumWait }.min()
    }
}
