// Keeps a suspended primary suspended, and never leaves one behind.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// A suspended server is not hung. If this cycle's status query overlapped a suspension, the hang timer is set to start
    /// after the end of the cycle, however long the DCS delays that. The first query after the suspension resets the timer.
    func deferHangDetection(at start: Moment) {
        if contact.hold.wasActive(since: serverSight.lookedAt) {
            memory.unresponsiveSince = start + settings.ttl
        } else if let since = memory.unresponsiveSince, since > start {
            memory.unresponsiveSince = nil
        }
    }

    /// Any program of the same user can send SIGCONT.
    func repeatSuspensionIfNeeded() async {
        let since = contact.hold.since
        guard contact.hold.beginCheck(at: now), await parts.server.postmaster.hasRunningProcesses(),
            contact.hold.since == since,
            contact.hold.isOrdered, job?.job.isDemotion != true
        else { return }
        contact.hold.repeatOrder()
        await tellServer()
        log.error("a process of the suspended PostgreSQL was running, probably after a SIGCONT: suspended it again")
    }

    /// In maintenance mode the agent exits without stopping PostgreSQL. Nothing would ever resume a suspended server, and
    /// resuming it now could cause split-brain.
    func stopIfSuspended() async {
        guard contact.hold.standsStill, settings.isPaused else { return }
        log.warning(
            "stopping PostgreSQL before the agent exits: it is suspended, and another member might be the leader")
        do throws(JobFailure) {
            try await parts.server.postmaster.stop(.immediate, by: now + Self.immediateLimit)
        } catch {
            log.error("could not stop the suspended PostgreSQL: \(error)")
        }
    }
}
