// Keeps a suspended primary suspended, and never leaves one behind.

import Logging
import PatroniCore
import PatroniPlatform
import PatroniPorts

extension Agent {
    /// In maintenance mode the agent exits without stopping PostgreSQL. Nothing would ever resume a suspended server, and
    /// resuming it now could cause split-brain.
    func stopIfSuspended() async {
        guard contact.hold.standsStill, settings.isPaused else { return }
        log.warning(
            "stopping PostgreSQL before the agent exits: it is suspended, and another member might be the leader")
        do throws(JobFailure) { try await parts.server.stop(.immediate, by: now + Self.immediateLimit) } catch {
            log.error("could not stop the suspended PostgreSQL: \(error)")
        }
    }
}
