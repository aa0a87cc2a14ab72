// Postpones the shutdown of the agent in a terminating pod while the other members still need it.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ShutdownDelay {
    /// The wait for the API server, before the pod's grace period is known. It is half of Kubernetes' default for that period.
    private static let firstReadTimeout = Duration.seconds(15)

    private var isWaiting = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let requests: RequestQueue
    private let dcs: any DCSClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, requests: RequestQueue, dcs: any DCSClient,
        time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.requests = requests
        self.dcs = dcs
        self.time = time
        self.log = log
    }

    /// The HA loop keeps running during the wait. A second request ends the wait.
    func requestShutdown(isolation: isolated any Actor = #isolation) {
        guard cluster.current?.member(config.memberName)?.pod != nil, !exchange(&isWaiting, with: true) else {
            return requests.requestShutdown()
        }
        Task {
            _ = isolation
            await waitWhileNeeded()
            if !requests.isShuttingDown { requests.requestShutdown() }
        }
    }

    /// The watch can lag behind the kubelet's signal, so only a read from the API server can end the wait early.
    private func waitWhileNeeded() async {
        let start = time.now
        var departure: PodDeparture?
        var deadline: Moment { start + (departure?.maximumDelay ?? Self.firstReadTimeout) }
        while time.now < deadline, !requests.isShuttingDown {
            do throws(DCSError) {
                let state = try await dcs.readLatestCluster(by: min(deadline, time.now + Self.firstReadTimeout))
                let latest = PodDeparture(of: config.memberName, in: state, settings: config.settings)
                guard latest?.isMemberStillNeeded == true else { return }
                if exchange(&departure, with: latest) == nil {
                    log.info("postponing the shutdown until a member that stays can take over")
                }
            } catch {
                // An uninstallation also deletes the permissions.
                if error.kind == .denied { return }
            }
            await time.sleep(until: time.now + .milliseconds(200))
        }
        if departure != nil {
            log.warning("shutting down, although no member that stays can take over yet")
        }
    }
}
