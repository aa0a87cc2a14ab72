// A failover drill: this primary disappears as if its machine had died, until another member leads.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// If no standby takes over within this time after the lease, this member comes back: a drill must not become an outage.
    private static let drillPatience: Duration = .seconds(15)

    /// Ends PostgreSQL without a checkpoint. The leader key is neither renewed nor released and no member is told, so the
    /// standbys have to detect the failure themselves. Returns nil when the drill has begun, else why not.
    package func playDead() async -> String? { await betweenTurns { agent in await agent.beginDrill() } }

    private func beginDrill() async -> String? {
        if hasEnded { return Self.tooLate }
        if settings.isPaused { return "in maintenance mode nobody would take over" }
        guard lease.isValid(at: now), look.status.isPrimary else { return "this member is not the primary" }
        if let job { return "\(job.job.name) is under way" }
        log.warning(
            "failover drill: PostgreSQL is ended as in a crash, and this member is silent until another one leads")
        record(.requested(.demote(.immediateWithoutKey)))
        giveLeaseUp()
        do throws(JobFailure) { try await parts.server.postmaster.stop(.immediate, by: now + .seconds(1)) } catch {
            return "PostgreSQL could not be ended: \(error)"
        }
        requests.stayAway(until: now + settings.ttl + Self.drillPatience)
        let look = await lookInTime(since: now)
        serverSight.see(look, since: now)
        publishStatusBoard()
        return nil
    }

    /// Waits between two turns, as a dead member takes none. What follows is the same as after a crash.
    func stayAway() async {
        guard let end = requests.absentUntil else { return }
        while now < end, !isShuttingDown {
            pace.turnBegins(at: now)
            parts.status.expectTurn(by: now + settings.loopWait)
            let leader = try? await parts.store.readNewest(by: now + .seconds(1)).leader?.name
            if let leader, leader != me { break }
            await parts.time.sleep(until: now + .milliseconds(500))
        }
        requests.stayAway(until: nil)
        log.warning("failover drill: this member comes back")
    }
}
