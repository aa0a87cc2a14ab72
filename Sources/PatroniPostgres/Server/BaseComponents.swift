// The shared dependencies of the components that manage the local PostgreSQL server.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform

/// The dependencies that the PostgreSQL components share, such as the connections and the configuration writer.
/// Components in other modules also use them. This struct only holds references and has no mutable state.
@PostgresActor
package struct BaseComponents {
    package let time: any TimeSource
    package let log: Logger
    package let instance: LocalInstance
    package let tracker: PostmasterTracker
    package let connections: ServerConnections
    package let writer: ConfigurationWriter
    package let rebuildProgress: RebuildTracker
    package let consumerDrain: ConsumerDrain
    package let backupReplay: BackupReplay
    let scripts: ScriptRunner
    let snapshotWait: SnapshotWaitProbe
    let liveness: LivenessMonitor
    /// Kills the server if the agent cannot stop it in time.
    let fencer: FencerGuard?
    let virtualIP: VirtualIPGuard?
    /// A component yields to this continuation to start an HA cycle immediately.
    let cycleTrigger: AsyncStream<Void>.Continuation
    let cycleTriggerStream: AsyncStream<Void>

    /// - Parameter binaries: Replaces the binaries that `configuration` specifies, for example to run them as another
    ///   user.
    package init(
        _ configuration: AgentConfiguration, cluster: ClusterSettings, time: any TimeSource, logger: Logger,
        guards: LeaseGuards? = nil, binaries: PostgresBinaries? = nil
    ) {
        self.time = time
        log = logger
        fencer = guards?.fencer
        virtualIP = guards?.virtualIP
        (cycleTriggerStream, cycleTrigger) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        rebuildProgress = RebuildTracker(time: time) { [cycleTrigger] in cycleTrigger.yield() }
        scripts = ScriptRunner(
            scope: configuration.scope, name: configuration.name, configuration.postgres, time: time,
            logger: Logger(label: "\(logger.label).callback_executor"))
        instance = LocalInstance(configuration, cluster: cluster, binaries: binaries, time: time)
        tracker = PostmasterTracker(instance: instance, fencer: fencer, changes: cycleTrigger, time: time, log: logger)
        connections = ServerConnections(instance: instance, time: time)
        consumerDrain = ConsumerDrain(connections: connections, time: time, log: logger)
        backupReplay = BackupReplay(
            instance: instance, tracker: tracker, connections: connections, changes: cycleTrigger, time: time,
            log: logger)
        snapshotWait = SnapshotWaitProbe(instance: instance, time: time)
        liveness = LivenessMonitor(time: time)
        writer = ConfigurationWriter(instance: instance, tracker: tracker, time: time, log: logger)
    }
}
