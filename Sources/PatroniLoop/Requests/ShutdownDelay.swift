// Postpones the shutdown of the agent in a terminating pod while the other members still need it.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ShutdownDelay {
    private var isWaiting = false
    private var hasSeenOwnPod = false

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
        guard let pod = cluster.current?.member(config.memberName)?.pod, !exchange(&isWaiting, with: true) else {
            return requests.requestShutdown()
        }
        Task {
            _ = isolation
            await waitWhileNeeded(in: pod)
            if !requests.isShuttingDown { requests.requestShutdown() }
        }
    }

    /// Call it after each cycle. The kubelet sends SIGTERM only once, and a container that is still starting ignores it.
    func requestShutdownIfPodWasDeletedDuringStart(isolation: isolated any Actor = #isolation) {
        guard !hasSeenOwnPod, let me = cluster.current?.member(config.memberName) else { return }
        hasSeenOwnPod = true
        guard me.isPodTerminating, !isWaiting else { return }
        log.info("shutting down, because the pod is being deleted")
        requestShutdown()
    }

    private func waitWhileNeeded(in pod: MemberPod) async {
        let start = time.now
        guard let state = await readLatestCluster(by: start + min(config.settings.retryTimeout, pod.expectedGrace / 4)),
            let delay = maximumDelay(in: state)
        else { return }
        log.info("postponing the shutdown until a member that stays can take over")
        while time.now < start + delay, !requests.isShuttingDown {
            await time.sleep(until: time.now + .milliseconds(200))
            do throws(DCSError) {
                if maximumDelay(in: try await dcs.readCluster(by: start + delay)) == nil { return }
            } catch {
                // An uninstallation also deletes the permissions.
                if error.kind == .denied { return }
            }
        }
        log.warning("shutting down, although no member that stays can take over yet")
    }

    /// Bypasses the watch, which can lag behind the kubelet's signal.
    private func readLatestCluster(by deadline: Moment) async -> Cluster? {
        while time.now < deadline, !requests.isShuttingDown {
            do throws(DCSError) { return try await dcs.readLatestCluster(by: deadline) } catch {
                if error.kind == .denied { return nil }
            }
            await time.sleep(until: min(deadline, time.now + .milliseconds(200)))
        }
        return nil
    }

    /// Returns nil if this member can stop now.
    private func maximumDelay(in state: Cluster) -> Duration? {
        PodDeparture(of: config.memberName, in: state, settings: config.settings)
            .flatMap { $0.isMemberStillNeeded ? $0.maximumDelay : nil }
    }
}
