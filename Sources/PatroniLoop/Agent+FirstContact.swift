// The agent's start: it checks in the store that its name is free. If the store doesn't answer, only an election has to wait.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Makes sure that no other agent runs under this member's name (HA-369, DCS-058, DCS-059). While the store is away the turns
    /// begin all the same: readers, health checks and a primary in failsafe mode need this member. Returns false when the agent
    /// is asked to end meanwhile.
    package func firstContact() async throws(StartFailure) -> Bool {
        await parts.store.use(StoreTimings(settings))
        let note = await recallLease()
        // An inherited lease has to leave time to ask the others.
        let patience = note.map { min(settings.retryTimeout, max(.seconds(1), ($0.until - now) / 3)) }
        do throws(StoreFailure) {
            let cluster = try await parts.store.readCluster(by: now + (patience ?? settings.retryTimeout))
            meet(cluster)
            if let twin = cluster.member(me), await parts.members.isAlive(twin, by: now + .seconds(3)) {
                // The running agent reports the contender, and rewrites its key.
                _ = await parts.store.publishMember(twin.contended(by: parts.instance).json, by: now + .seconds(1))
                throw StoreFailure(.denied, Reason.nameIsTaken.text(me))
            }
        } catch {
            if error.kind == .denied { throw StartFailure(error.description) }
            if isShuttingDown { return false }
            log.error("waiting on DCS: \(error)")
            serverSight.see(await lookInTime(since: now))
            if let note {
                memory.formerAgentHasLed()
                inherit(note)
            }
        }
        return !isShuttingDown
    }

    /// Has an effect only for this agent's first view of the store.
    func meet(_ cluster: Cluster) {
        guard !storeSight.hasBeenMet else { return }
        storeSight.met()
        if cluster.leaderName == me { memory.formerAgentHasLed() }
    }
}

/// The agent can't start; one line for the operator.
package struct StartFailure: Error, Sendable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}
