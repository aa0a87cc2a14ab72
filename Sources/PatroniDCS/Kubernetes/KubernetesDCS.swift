// The Kubernetes DCS client: one member's access to the objects of one cluster.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Keeps the cluster state in annotations of ConfigMaps or Endpoints and of pods, and reads it from caches updated by
/// watches.
actor KubernetesDCS: DCSClient {
    nonisolated let dcsType = "kubernetes"
    nonisolated let capabilities: DCSCapabilities = .statusInLeaderObject
    nonisolated let changes: AsyncStream<DCSChange>
    nonisolated let time: any TimeSource
    let gateway: KubernetesGateway
    let settings: KubernetesSettings
    let names: KubernetesNames
    let cluster: ClusterID
    let podLabels: PodLabels
    let namespace: String
    let member: MemberName
    let isControlClient: Bool
    let logger: Logger
    let changeContinuation: AsyncStream<DCSChange>.Continuation
    var timings = DCSTimings()

    var caches: [KubernetesResource: KubernetesCache] = [:]
    var watches: [KubernetesResource: KubernetesWatchState] = [:]
    var observedLeader = ObservedLeader()
    /// The holder of the previous lock object (a ConfigMap or Endpoints), which members also take during a migration to
    /// a Lease.
    var observedLegacyLockLeader = ObservedLeader()
    /// The leader of each Citus group. Used only by the client that reads all groups.
    var groupLeaders: [Int: (lock: ObservedLeader, older: ObservedLeader)] = [:]
    /// The addresses in the EndpointSlices, and when they were last written or checked. It is nil if they have not been
    /// written since this member became the leader.
    var lastEndpointSliceWrite: (addresses: [String], at: Moment)?
    var endpointSliceUpdateTask: Task<Void, Never>?
    /// The number of calls to ``forgetLastEndpointSliceWrite()``. It identifies EndpointSlice writes that started
    /// before the latest call, whose results are discarded.
    var endpointSliceWriteGeneration = 0
    /// The keys as of the last change notification. It is nil until all caches are populated.
    var lastReportedKeys: [String: StoredKey]?
    var lockExpiryTimer: Task<Void, Never>?
    var isClosed = false
    /// When the leader's Endpoints were last found to point to another address while this member was the leader.
    var endpointsLastFoundMisroutedAt: Moment?

    /// The field manager name with which this process writes the `initialize` annotation. It is unique per process, so
    /// that the write is not mistaken for that of an earlier agent process with the same member name.
    let initializeFieldManager: String
    /// The version that ``writeStatus`` last returned. It is returned again if the status is unchanged.
    var lastWrittenStatusVersion: KeyVersion?
    /// Whether no further attempt is needed to create the headless Service that keeps the configuration Endpoints from
    /// being deleted. It either exists or this member is not permitted to create it (DCS-167).
    var hasConfigurationService = false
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
        // A slow consumer loses the oldest changes. That is harmless, because any later change triggers a full read.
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

    /// The holder of the leader lock, with the TTL measured on the local clock. During a migration to a Lease there are
    /// two lock objects, and the holder of either one counts.
    var lockHolder: String? {
        observedLeader.holder(at: time.now, ttl: timings.ttl)
            ?? observedLegacyLockLeader.holder(at: time.now, ttl: timings.ttl)
    }

    /// The latest time at which any observed lock expires.
    private var latestLockExpiry: Moment? {
        [observedLeader.expiry(ttl: timings.ttl), observedLegacyLockLeader.expiry(ttl: timings.ttl)].compactMap { $0 }
            .max()
    }

    /// Caches an object that the server has just reported.
    func updateCache(_ object: KubernetesObject, as resource: KubernetesResource) {
        guard caches[resource, default: KubernetesCache()].dcsIfNewer(object) else { return }
        processCacheChanges()
    }

    /// Stores the response to a read or write that was sent when the cache's `changeCount` was `since`.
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
            observedLeader.observe(cachedLockObject.annotations, at: time.now)
        } else if caches[names.lockResource]?.isPopulated == true {
            observedLeader = ObservedLeader()
        }
        if let cachedLegacyLockObject {
            observedLegacyLockLeader.observe(cachedLegacyLockObject.annotations, at: time.now)
        }
        podLiveness.observe(caches[.pods]?.objects.values.map { $0 } ?? [], at: time.now)
        scheduleExpiryAlarm()
        reportChanges()
    }

    /// Reports the differences from the keys that were last reported.
    func reportChanges() {
        guard !isControlClient, watchedResources.allSatisfy({ caches[$0]?.isPopulated == true }) else { return }
        let keys = view.keys
        defer { lastReportedKeys = keys }
        guard let lastReportedKeys else { return }
        // Several keys share an object and its version, so only a new value counts as a change.
        for change in DCSChange.between(lastReportedKeys, keys, comparingVersions: false) {
            changeContinuation.yield(change)
        }
    }

    var view: KubernetesClusterSnapshot { view(names, leader: lockHolder) }

    /// Returns the cached objects of the cluster or Citus group with these names.
    func view(_ names: KubernetesNames, leader: String?) -> KubernetesClusterSnapshot {
        KubernetesClusterSnapshot(
            lock: cached(names.mainLock) ?? names.legacyLock.flatMap(cached), leader: leader,
            configuration: cached(names.dataObject(names.configurationObjectName)),
            failover: cached(names.dataObject(names.failoverObjectName)),
            sync: cached(names.dataObject(names.syncObjectName)), pods: memberPods(names))
    }

    /// Returns the pods that count as members of the cluster or Citus group with these names.
    func memberPods(_ names: KubernetesNames) -> [KubernetesObject] {
        let (now, ttl) = (time.now, timings.ttl)
        return (caches[.pods]?.objects.values.filter { names.belongsToCitusGroup($0) } ?? []).filter { pod in
            // patronictl reads only once and cannot tell how long a pod has gone without updates, so it judges by the
            // pod's state alone.
            if isControlClient { return pod.disruption?.isDead(at: time.wallTime, ttl: ttl) != true }
            return pod.name == member.text || !podLiveness.hasExpired(pod.name, at: now, ttl: ttl)
        }
    }

    /// Starts a timer for the expiry of the leader record, because no watch event reports it.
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
        latestLockExpiry.flatMap { $0 < time.now ? nil : $0 }
    }

    private func handleLockExpiry() {
        lockExpiryTimer = nil
        reportChanges()
    }
}
