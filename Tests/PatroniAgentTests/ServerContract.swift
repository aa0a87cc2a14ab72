// What every server owes the agent when a job was called off or the lease has ended: the same questions for the real one, the
// simulator's and these tests' own, as each finds mistakes only if it does what the others do.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

@testable import PatroniPostgres

/// A server with the stopped database of a primary.
struct ServerContract: Sendable {
    let server: ManagedServer
    let time: any TimeSource
    /// What a start takes at least.
    let startTakes: Duration

    /// What becomes of each attempt: whether it succeeded, and what PostgreSQL is afterwards.
    static let answers = [
        "start, called off before: no, stopped",
        "start under an ended lease: no, stopped",
        "start that outlasts the lease: no, stopped",
        "start, called off meanwhile: no, stopped",
        "start: yes, primary",
        "stop, called off before: no, primary",
        "stop: yes, stopped",
        "start as a standby, called off before: no, stopped",
        "start as a standby under an ended lease: yes, standby",
        "promotion, called off before: no, standby",
        "promotion under an ended lease: no, standby",
        "promotion, called off when told: as it turns out",
    ]

    func answer() async -> [String] {
        let (over, moment) = (time.now, startTakes / 2)
        var all = [
            await attempt("start, called off before", after: .zero, startAsPrimary),
            await attempt("start under an ended lease", until: over, startAsPrimary),
            await attempt("start that outlasts the lease", until: time.now + moment, startAsPrimary),
            await attempt("start, called off meanwhile", after: moment, startAsPrimary),
            await attempt("start", startAsPrimary),
            await attempt("stop, called off before", after: .zero, stop),
            await attempt("stop", stop),
            await attempt("start as a standby, called off before", after: .zero, startAsStandby),
            await attempt("start as a standby under an ended lease", until: over, startAsStandby),
            await attempt("promotion, called off before", after: .zero, promote),
            await attempt("promotion under an ended lease", until: over, promote),
        ]
        let name = "promotion, called off when told"
        let seen = await attempt(name) { server throws(JobFailure) in
            try await server.postmaster.promote(
                TimelineIDReservation(currentTimeline: Timeline(1), in: nil), by: time.now + .seconds(600)
            ) {
                JobToken.current.cancel()
            }
        }
        let isTrue = ["\(name): yes, primary", "\(name): no, stopped"].contains(seen)
        all.append(isTrue ? "\(name): as it turns out" : seen)
        return all
    }

    private typealias Deed = @Sendable (ManagedServer) async throws(JobFailure) -> Void

    private var startAsPrimary: Deed {
        { server throws(JobFailure) in try await server.postmaster.start(.primary, timeout: .seconds(60)) }
    }
    private var startAsStandby: Deed {
        { server throws(JobFailure) in try await server.postmaster.start(.standby(.nobody), timeout: .seconds(60)) }
    }
    private var stop: Deed { { server throws(JobFailure) in try await server.postmaster.stop(.fast, by: nil) } }
    private var promote: Deed {
        { [time] server throws(JobFailure) in
            try await server.postmaster.promote(
                TimelineIDReservation(currentTimeline: Timeline(1), in: nil), by: time.now + .seconds(600)
            ) {}
        }
    }

    /// As the agent runs a job; `after`: when that is called off.
    private func attempt(
        _ name: String, until end: Moment? = nil, after delay: Duration? = nil, _ deed: @escaping Deed
    ) async -> String {
        let permission = JobToken()
        permission.allowRunningAsPrimary(until: end ?? time.now + .seconds(36_000))
        if delay == .zero { permission.cancel() }
        let job = Task { [server] in
            await JobToken.$current.withValue(permission) { () -> Bool in
                do throws(JobFailure) { try await deed(server) } catch { return false }
                return true
            }
        }
        if let delay {
            await time.sleep(until: time.now + delay)
            permission.cancel()
            job.cancel()
        }
        let isDone = await job.value
        return "\(name): \(isDone ? "yes" : "no"), \(await state())"
    }

    private func state() async -> String {
        let deadline = time.now + .seconds(10)
        var look = await server.monitor.observe(leaderTimeline: nil, by: deadline)
        // A former primary is starting until its replay has been verified in the background.
        while look.status == .starting, time.now < deadline {
            await time.sleep(until: time.now + .milliseconds(100))
            look = await server.monitor.observe(leaderTimeline: nil, by: time.now + .seconds(10))
        }
        switch look.status {
        case .stopped: return "stopped"
        case .running(let running): return running.isPrimary ? "primary" : "standby"
        case .starting, .unresponsive: return "\(look.status)"
        }
    }
}
