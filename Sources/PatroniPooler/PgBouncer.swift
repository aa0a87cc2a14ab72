// The operations that the controller performs on a running PgBouncer.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

package struct PgBouncer: Sendable {
    /// PgBouncer checks its timeouts three times per second.
    private static let timeoutLatency = Duration.milliseconds(450)

    let socket: FilePath
    let time: any TimeSource

    /// Returns the fault of a PgBouncer version, and what to install instead. `version` is as in `PgBouncer 1.18.0`.
    package static func knownFault(ofVersion version: String) -> (description: String, remedy: String)? {
        guard version.split(whereSeparator: \.isWhitespace).prefix(2).last == "1.25.1" else { return nil }
        return (
            "PgBouncer 1.25.1 locks a role out after one login with a wrong password",
            "Install PgBouncer 1.24.1, or 1.26.1 or later."
        )
    }

    /// Returns whether a row of `SHOW POOLS` has no established server connection.
    static func lacksServer(_ pool: Console.Row) -> Bool {
        ["sv_active", "sv_idle", "sv_used", "sv_tested"].allSatisfy { pool[$0] == "0" }
    }

    static func longestWaitWithoutServer(in pools: [Console.Row]) -> Duration {
        .seconds(pools.filter(lacksServer).compactMap { $0["maxwait"].flatMap { Int($0) } }.max() ?? 0)
    }

    func versionAndPools() async throws(ConsoleError) -> (version: String, pools: [Console.Row]) {
        try await Console.session(at: socket, lifetime: .seconds(2)) { console throws(ConsoleError) in
            (try await console.run("SHOW VERSION").first?["version"] ?? "", try await console.run("SHOW POOLS"))
        }
    }

    /// Makes new transactions wait. It does not wait for the running ones.
    func pause(sparingLogins: Bool) async throws(ConsoleError) {
        try await Console.session(at: socket) { console throws(ConsoleError) in
            if sparingLogins { try await waitForLogins(console) }
            try await console.begin("PAUSE")
        }
    }

    func resume() async throws(ConsoleError) {
        try await Console.session(at: socket) { console throws(ConsoleError) in
            // It is an error if PgBouncer is not paused.
            do throws(ConsoleError) { try await console.run("RESUME") } catch {
                if case .connection = error { throw error }
            }
        }
    }

    /// Also undoes every `SET`.
    func reload(sparingLogins: Bool) async throws(ConsoleError) {
        try await Console.session(at: socket) { console throws(ConsoleError) in
            if sparingLogins { try await waitForLogins(console) }
            try await console.run("RELOAD")
        }
    }

    /// Closes each server connection to the database when its transaction has ended.
    func reconnect(to database: String) async throws(ConsoleError) {
        try await Console.session(at: socket) { console throws(ConsoleError) in
            try await waitForLogins(console)
            try await console.run("RECONNECT \(database.doubleQuoted)")
        }
    }

    func shutDown() async throws(ConsoleError) {
        do throws(ConsoleError) {
            try await Console.session(at: socket) { console throws(ConsoleError) in try await console.begin("SHUTDOWN")
            }
        } catch { if !error.isNotRunning { throw error } }
    }

    /// A paused PgBouncer closes each server connection when its transaction has ended.
    func waitUntilDrained(within timeout: Duration) async throws(ConsoleError) {
        try await Console.session(at: socket, lifetime: timeout + .seconds(1)) { console throws(ConsoleError) in
            try await wait(on: console, within: timeout) { _ in true }
        }
    }

    /// Fails the transactions of a paused PgBouncer that run on a server other than `primary`, and returns their number.
    /// A failed host does not close its connections, so they would wait for a TCP timeout.
    ///
    /// These transactions are older than the pause, and the waiting ones are younger. `KILL` would disconnect both.
    func abandonTransactions(exceptOn primary: Endpoint, pausedFor duration: Duration) async throws(ConsoleError) -> Int
    {
        func isElsewhere(_ server: Console.Row) -> Bool {
            server["state"] == "active" && (server["addr"], server["port"]) != (primary.host, String(primary.port))
        }
        return try await Console.session(at: socket) { console throws(ConsoleError) in
            let count = try await console.run("SHOW SERVERS").count(where: isElsewhere)
            if count == 0 { return 0 }
            try await setting("query_timeout", to: max(duration, .milliseconds(10)), on: console) {
                () throws(ConsoleError) in
                try await wait(on: console, within: Self.timeoutLatency, whileAny: isElsewhere)
            }
            return count
        }
    }

    func poolsAndServers() async throws(ConsoleError) -> (pools: [Console.Row], servers: [Console.Row]) {
        try await Console.session(at: socket) { console throws(ConsoleError) in
            (try await console.run("SHOW POOLS"), try await console.run("SHOW SERVERS"))
        }
    }

    func disconnectClients(waitingLongerThan limit: Duration) async throws(ConsoleError) {
        try await Console.session(at: socket) { console throws(ConsoleError) in
            try await setting("query_wait_timeout", to: limit, on: console) {
                await time.sleep(until: time.now + Self.timeoutLatency)
            }
        }
    }

    /// `PAUSE`, `RELOAD` and `RECONNECT` abort the server logins that are in progress. PgBouncer counts those as failed, and then
    /// disconnects clients with "server login has been failing".
    private func waitForLogins(_ console: Console) async throws(ConsoleError) {
        try await wait(on: console, within: .seconds(1)) { $0["state"] == "new" }
    }

    private func wait(on console: Console, within timeout: Duration, whileAny matches: (Console.Row) -> Bool)
        async throws(ConsoleError)
    {
        let deadline = time.now + timeout
        while try await console.run("SHOW SERVERS").contains(where: matches), time.now < deadline {
            await time.sleep(until: time.now + .milliseconds(10))
        }
    }

    private func setting(
        _ name: String, to timeout: Duration, on console: Console, during body: () async throws(ConsoleError) -> Void
    ) async throws(ConsoleError) {
        guard let usual = try await console.run("SHOW CONFIG").first(where: { $0["key"] == name })?["value"] else {
            return
        }
        try await console.run("SET \(name) = '\(Double(timeout.inNanoseconds / 1_000_000) / 1000)'")
        try await body()
        try await console.run("SET \(name) = '\(usual)'")
    }
}
