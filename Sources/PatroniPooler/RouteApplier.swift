// Brings PgBouncer and its files in line with a route.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

enum RouteError: Error, CustomStringConvertible {
    case console(ConsoleError)
    case file(FileError)

    var description: String {
        switch self {
        case .console(let error): "\(error)"
        case .file(let error): "\(error)"
        }
    }
}

/// Do not call its methods concurrently.
actor RouteApplier {
    private let pgBouncer: PgBouncer
    private let files: StateFiles
    private let time: any TimeSource
    private let log: Logger
    /// The route that is completely applied. A failure resets it, so that the next attempt repeats every step.
    private var applied: Route?
    /// The server in PgBouncer's running configuration, or nil if that is unknown.
    private var loadedServer: Endpoint?
    private var loggedServer: Endpoint?
    private var pausedAt: Moment?
    private(set) var resumedAt: Moment?
    /// Why PgBouncer has rejected the last reload.
    private(set) var reloadProblem: String?

    init(_ pgBouncer: PgBouncer, _ files: StateFiles, log: Logger) {
        (self.pgBouncer, self.files, time, self.log) = (pgBouncer, files, pgBouncer.time, log)
    }

    /// Set `isPlanned` if the primary is still running, so that logins in progress can finish.
    func apply(_ route: Route, isPlanned: Bool) async throws(RouteError) {
        guard exchange(&applied, with: nil) != route else { return applied = route }
        switch route {
        case .undecided: break
        case .paused: try await command { () throws(ConsoleError) in try await pause(sparingLogins: isPlanned) }
        case .stopped(let reason):
            if exchange(&loggedServer, with: nil) != nil { log.warning("stopping PgBouncer: \(reason)") }
            (loadedServer, pausedAt) = (nil, nil)
            // systemd restarts PgBouncer every second, which fails until the included file exists again.
            try await write { files throws(FileError) in try files.retireTarget() }
            try await command { () throws(ConsoleError) in try await pgBouncer.shutDown() }
        case .serving(let server): try await serve(server)
        }
        applied = route
    }

    /// An invalid configuration is not retried, because each attempt would disturb a PgBouncer that works.
    func reload(sparingLogins: Bool) async throws(ConsoleError) {
        do throws(ConsoleError) {
            try await pgBouncer.reload(sparingLogins: sparingLogins)
            reloadProblem = nil
        } catch {
            guard case .rejected = error else { throw error }
            log.error("could not reload PgBouncer: \(error)")
            reloadProblem = "\(error)"
        }
    }

    private func serve(_ server: Endpoint) async throws(RouteError) {
        if exchange(&loggedServer, with: server) != server { log.info("routing clients to \(server)") }
        if loadedServer != server {
            let isFirst = exchange(&loadedServer, with: nil) == nil
            // A PgBouncer that is not running reads the file when it starts.
            try await write { files throws(FileError) in
                if !FileReading.exists(files.target) || files.readTarget() != server { try files.writeTarget(server) }
            }
            try await command { () throws(ConsoleError) in
                // The pause also ends the attempts to connect to a failed host.
                let start = try await pause(sparingLogins: isFirst)
                let count = try await pgBouncer.abandonTransactions(exceptOn: server, pausedFor: time.now - start)
                if count > 0 {
                    log.info("disconnected \(count) client(s) whose transactions were on the former primary")
                }
                try await reload(sparingLogins: false)
            }
            loadedServer = server
        }
        try await command { () throws(ConsoleError) in try await pgBouncer.resume() }
        if let start = exchange(&pausedAt, with: nil) {
            log.info("PgBouncer was paused for \((time.now - start).inNanoseconds / 1_000_000) ms")
        }
        resumedAt = time.now
        Task { try? await write { files throws(FileError) in try files.writeLastTarget(server) } }
    }

    /// Returns when the pause began. The command is always sent, because PgBouncer might have been restarted.
    @discardableResult
    private func pause(sparingLogins: Bool) async throws(ConsoleError) -> Moment {
        try await pgBouncer.pause(sparingLogins: sparingLogins)
        let start = pausedAt ?? time.now
        pausedAt = start
        return start
    }

    private func command(_ body: () async throws(ConsoleError) -> Void) async throws(RouteError) {
        do throws(ConsoleError) { try await body() } catch { throw .console(error) }
    }

    private func write(_ body: @escaping @Sendable (StateFiles) throws(FileError) -> Void) async throws(RouteError) {
        do throws(FileError) { try await offPool { [files] () throws(FileError) in try body(files) } } catch {
            throw .file(error)
        }
    }
}
