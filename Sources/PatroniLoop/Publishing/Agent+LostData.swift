// Tells the operator what to do when all members wait for data that no member has.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Checks now and then, as long as this member has no data.
    package func watchForLostData() {
        Task { [weak self, time = parts.time, first = settings.loopWait] in
            var pause: Duration? = first
            while let length = pause {
                await time.sleep(until: time.now + length)
                pause = await self?.tellOfLostData()
            }
        }
    }

    /// Returns when to check again; nil: never.
    private func tellOfLostData() -> Duration? {
        if isShuttingDown || hasEnded || look.directory != .empty { return nil }
        guard job == nil, !serverSight.mayCloneWithoutLeader, let cluster,
            let text = ClusterHome.lostData(cluster, name: local.scope, me: me)
        else { return settings.loopWait }
        log.warning("\(text)")
        return .seconds(600)
    }
}
