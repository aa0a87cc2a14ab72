// The Kubernetes DCS client: one member's access to the objects of one cluster.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The DCS client for Kubernetes. It stores the cluster state in annotations on pods and on ConfigMaps or Endpoints.
/// Reads are served from caches that watches keep up to date.
actor KubernetesDCS: DCSClient {
    nonisolated let dcsType = "kubernetes"
    nonisolated let capabilities: DCSCapabilities = .statusInLeaderObject
    nonisolated let changes: AsyncStream<DCSChange>
    nonisolated let time: any TimeSource
    let gateway: KubernetesGateway
    let settings: KubernetesSettings
    let names: KubernetesNames
    let cluster: ClusterID
    let namespace: String
    let member: MemberName
    let isControlClient: Bool
    let logger: Logger
    let changeContinuation: AsyncStream<DCSChange>.Continuation
    var timings = DCSTimings()
    var podLabels: PodLabels
    /// Whether the Helm chart's Services determine ``podLabels``. It is nil until the API server has responded.
    var followsChartServices: Bool?

    var caches: [KubernetesResource: KubernetesCache] = [:]
    var watches: [KubernetesResource: KubernetesWatchState] = [:]
    var observedLock = ObservedLeaderLock()
    /// The leader of each Citus group. Used only by the client that reads all groups.
    var leadersByCitusGroup: [Int: ObservedLeaderLock] = [:]
    /// The addresses in the EndpointSlices, and when they were last written or checked. It is nil if they have not been
    /// written since this member became the leader.
    var lastEndpointSliceWrite: (addresses: [String], at: Moment)?
    var endpointSliceUpdateTask: Task<Void, Never>?
    /// Incremented by ``forgetLastEndpointSliceWrite()``. If this number changes while an EndpointSlice write is in
    /// progress, the result of the write is discarded.
    var endpointSliceWriteGeneration = 0
    /// The keys as of the last change notification. It is nil until all caches are populated.
    var lastReportedKeys: [String: StoredKey]?
    var lockExpiryTimer: Task<Void, Never>?
    var isClosed = false
    /// Whether the last status of this member shows that PostgreSQL is not running.
    var isPublishedAsStopped = false
    /// When the leader's Endpoints were last found to point to another address while this member was the leader.
    var endpointsLastFoundMisroutedAt: Moment?

    /// The Kubernetes field manager name used for writing the `initialize` annotation. The name is unique to this
    /// process, to distinguish its write from a write by an earlier agent process of the same member.
    let initializeFieldManager: String
    /// The version from the last ``writeStatus`` call. If the status is unchanged, the next call skips the write and
    /// returns this version.
    var lastWrittenStatusVersion: KeyVersion?
    /// True if the headless Service for the configuration Endpoints exists, or if this member is not permitted to
    /// create it (DCS-167). In both cases, no further attempt is made. The Service keeps Kubernetes from deleting the
    /// Endpoints.
    var isConfigurationServiceSetupDone = false
    /// The earliest time for the next attempt to annotate Endpoints that kube-controller-manager might delete.
    var nextDeletionProtectionAttempt: Moment?
    var isRemovingStaleLabels = false
    var hasWarnedOfMissingLabel = false
    var hasWarnedOfLongHistory = false
    /// The pods that Kubernetes considers lost or terminating, and when their agents last wrote.
    var podLiveness = PodLivenessTracker()
    /// When this member last wrote a heartbeat, while Kubernetes considers its pod lost or terminating.
    var lastHeartbeatAt: Moment?

    init(
        gateway: KubernetesGateway, settings: KubernetesSettings, cluster: ClusterID, namespace: String,
        member: MemberName, isControlClient: Bool, time: any TimeSource, logger: Logger
    ) {
        self.gateway = gateway
        self.settings = settings
        self.namespace = namespace
        self.member = member
        self.isControlClient = isControlClient
        self.time = time
        self.logger = logger
        self.cluster = cluster
        names = KubernetesNames(cluster, settings: settings)
        podLabels = PodLabels(settings: settings)
        initializeFieldManager = "patroni-\(member.text.prefix(60))-\(time.now.nanoseconds)"
        // If the buffer overflows, the oldest change events are dropped. This is harmless, because any later event
        // makes the agent read all keys.
        (changes, changeContinuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(256))
    }

    deinit { changeContinuation.finish() }

    func apply(_ timings: DCSTimings) async { self.timings = timings }

    func close() async {
        isClosed = true
        lockExpiryTimer?.cancel()
        for stream in watches.values { stream.task.cancel() }
        watches = [:]
        changeContinuation.finish()
        if isPublishedAsStopped { await withdrawAddress(by: time.now + .seconds(3)) }
        await gateway.close()
    }

    // MARK: Caches

    /// The resources that an HA cycle reads.
    var watchedResources: [KubernetesResource] {
        let resources: [KubernetesResource?] = [
            .pods, names.dataObjectResource, names.lockResource, names.legacyLock?.resource,
        ]
        return resources.compactMap { $0 }.unique
    }

    func cached(_ resource: KubernetesResource, _ name: String) -> KubernetesObject? { caches[resource]?[name] }
    func cached(_ place: KubernetesObjectID) -> KubernetesObject? { cached(place.resource, place.name) }
    var cachedLockObject: KubernetesObject? { cached(names.mainLock) }
    var cachedLegacyLockObject: KubernetesObject? { names.legacyLock.flatMap(cached) }

    /// The holder of the leader lock, or nil if the lock is free or has expired on the local clock.
    var lockHolder: String? { observedLock.holder(for: member.text, at: time.now, ttl: timings.ttl) }

    /// Caches an object that the server has just reported.
    func updateCache(_ object: KubernetesObject, as resource: KubernetesResource) {
        guard caches[resource, default: KubernetesCache()].updateIfNewer(object) else { return }
        processCacheChanges()
    }

    /// Caches an object from the response to a read or write. Reloads all caches if the object's version reveals an
    /// etcd restore.
    func applyResponse(_ object: KubernetesObject, as resource: KubernetesResource, changeCountAtRequest: Int) {
        let isRollback =
            caches[resource]?.indicatesEtcdRestore(object, changeCountAtRequest: changeCountAtRequest) == true
        if caches[resource, default: KubernetesCache()].applyResponse(
            object, changeCountAtRequest: changeCountAtRequest)
        {
            processCacheChanges()
        }
        if isRollback { reloadCachesAfterEtcdRestore() }
    }

    /// Updates the observed leader and reports the changes after a cache has changed.
    func processCacheChanges() {
        if let cachedLockObject {
            observedLock.main.observe(cachedLockObject.annotations, at: time.now)
        } else if caches[names.lockResource]?.isPopulated == true {
            observedLock.main = ObservedLeader()
        }
        if let cachedLegacyLockObject {
            observedLock.legacy.observe(cachedLegacyLockObject.annotations, at: time.now)
        }
        podLiveness.observe(caches[.pods]?.objects.values.map { $0 } ?? [], at: time.now)
        if followsChartServices == true { updatePodLabels() }
        scheduleExpiryAlarm()
        reportChanges()
    }

    /// Reports the differences from the keys that were last reported.
    func reportChanges() {
        guard !isControlClient, watchedResources.allSatisfy({ caches[$0]?.isPopulated == true }) else { return }
        let keys = cachedSnapshot.keys
        defer { lastReportedKeys = keys }
        guard let lastReportedKeys else { return }
        // Several keys share an object and its version, so only a new value counts as a change.
        for change in DCSChange.between(lastReportedKeys, keys, comparingVersions: false) {
            changeContinuation.yield(change)
        }
    }

    var cachedSnapshot: KubernetesClusterSnapshot { cachedSnapshot(names, leader: lockHolder) }

    /// Returns the cached objects of the cluster or Citus group with these names.
    func cachedSnapshot(_ names: KubernetesNames, leader: String?) -> KubernetesClusterSnapshot {
        KubernetesClusterSnapshot(
            leaderLockObject: cached(names.mainLock) ?? names.legacyLock.flatMap(cached), leader: leader,
            configuration: cached(names.dataObject(names.configurationObjectName)),
            failover: cached(names.dataObject(names.failoverObjectName)),
            sync: cached(names.dataObject(names.syncObjectName)), pods: memberPods(names))
    }

    /// Returns the pods that count as members of the cluster or Citus group with these names.
    func memberPods(_ names: KubernetesNames) -> [KubernetesObject] {
        let (now, ttl) = (time.now, timings.ttl)
        return (caches[.pods]?.objects.values.filter { names.belongsToCitusGroup($0) } ?? []).filter { pod in
            // For patronictl, use only the pod's state. patronictl reads only once, so it cannot measure how long a pod
            // has gone without updates.
            if isControlClient { return pod.disruption?.isDead(at: time.wallTime, ttl: ttl) != true }
            return pod.name == member.text || !podLiveness.hasExpired(pod.name, at: now, ttl: ttl)
        }
    }

    /// Starts a timer that fires when the leader lock expires, because Kubernetes sends no watch event for the expiry.
    private func scheduleExpiryAlarm() {
        guard lockExpiryTimer == nil, !isControlClient, !isClosed, upcomingLockExpiry() != nil else { return }
        let time = time
        lockExpiryTimer = Task { [weak self] in
            while !Task.isCancelled, let end = await self?.upcomingLockExpiry() {
                await time.sleep(until: end + .milliseconds(5))
            }
            await self?.handleLockExpiry()
        }
    }

    private func upcomingLockExpiry() -> Moment? {
        observedLock.expiry(ttl: timings.ttl).flatMap { $0 < time.now ? nil : $0 }
    }

    private func handleLockExpiry() {
        lockExpiryTimer = nil
        reportChanges()
    }
}
