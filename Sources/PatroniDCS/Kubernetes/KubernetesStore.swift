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
actor KubernetesStore: ConfigurationStore {
    nonisolated let kind = "kubernetes"
    nonisolated let abilities: StoreAbilities = .reportBesideLeader
    nonisolated let changes: AsyncStream<StoreChange>
    nonisolated let time: any TimeSource
    let gateway: KubernetesGateway
    let settings: KubernetesSettings
    let names: KubernetesNames
    let cluster: ClusterID
    let podLabels: PodLabels
    let namespace: String
    let member: MemberName
    let isControl: Bool
    let logger: Logger
    let news: AsyncStream<StoreChange>.Continuation
    var timings = StoreTimings()

    var caches: [KubernetesResource: KubernetesCache] = [:]
    var streams: [KubernetesResource: KubernetesStream] = [:]
    var leader = ObservedLeader()
    /// The holder of the older lock, which members also take during a migration to a Lease.
    var olderLeader = ObservedLeader()
    /// The leader of each Citus group. Used only by the client that reads all groups.
    var groupLeaders: [Int: (lock: ObservedLeader, older: ObservedLeader)] = [:]
    /// The addresses in the EndpointSlices, and when they were last written or checked. It is nil if they have not been
    /// written since this member became the leader.
    var routed: (addresses: [String], at: Moment)?
    var routing: Task<Void, Never>?
    /// The number of calls to ``invalidateRoute()``. It distinguishes writes that started before a call from later
    /// ones.
    var routeAttempts = 0
    /// The keys for which changes were last reported. It is nil until all caches are populated.
    var told: [String: StoredKey]?
    var expiryAlarm: Task<Void, Never>?
    var isClosed = false
    /// When the Endpoints were last found to point elsewhere while this member was the leader.
    var misledAt: Moment?

    /// The field manager for this process's claims. It also distinguishes them from those of an earlier process with
    /// the same member name.
    let claimant: String
    /// The version that ``writeStatus`` last returned. It is returned again if the status is unchanged.
    var statusVersion: KeyVersion?
    /// Whether the headless Service that preserves the configuration Endpoints exists or is not permitted to be created
    /// (DCS-167).
    var hasConfigurationService = false
    /// The earliest time at which unprotected Endpoints are annotated again.
    var nextProtection: Moment?
    var isStripping = false
    var hasWarnedOfPod = false
    var hasToldOfLongHistory = false
    /// The pods that Kubernetes considers lost or terminating, and when their agents last wrote.
    var silentPods = SilentPods()
    /// When this member last wrote a heartbeat, while Kubernetes considers its pod lost or terminating.
    var confirmedAt: Moment?

    init(
        gateway: KubernetesGateway, settings: KubernetesSettings, cluster: ClusterID, namespace: String,
        member: MemberName, isControl: Bool, time: any TimeSource, logger: Logger
    ) {
        self.gateway = gateway
        self.settings = settings
        self.namespace = namespace
        self.member = member
        self.isControl = isControl
        self.time = time
        self.logger = logger
        self.cluster = cluster
        names = KubernetesNames(cluster, settings: settings)
        podLabels = PodLabels(settings: settings)
        claimant = "patroni-\(member.text.prefix(60))-\(time.now.nanoseconds)"
        // A slow consumer loses the oldest changes. That is harmless, because any later change triggers a full read.
        (changes, news) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(256))
    }

    deinit { news.finish() }

    func use(_ timings: StoreTimings) async { self.timings = timings }

    func close() async {
        isClosed = true
        expiryAlarm?.cancel()
        for stream in streams.values { stream.task.cancel() }
        streams = [:]
        news.finish()
        await gateway.close()
    }

    // MARK: Caches

    /// The resources that an HA cycle reads.
    var watched: [KubernetesResource] {
        let resources: [KubernetesResource?] = [.pods, names.resource, names.lockResource, names.olderLock?.resource]
        return resources.compactMap { $0 }.unique
    }

    func cached(_ resource: KubernetesResource, _ name: String) -> KubernetesObject? { caches[resource]?[name] }
    func cached(_ place: KubernetesPlace) -> KubernetesObject? { cached(place.resource, place.name) }
    var lock: KubernetesObject? { cached(names.mainLock) }
    var olderLock: KubernetesObject? { names.olderLock.flatMap(cached) }

    /// The leader, with the TTL measured on the local clock. While there are two locks, the holder of either one blocks
    /// other members.
    var holder: String? {
        leader.holder(at: time.now, ttl: timings.ttl) ?? olderLeader.holder(at: time.now, ttl: timings.ttl)
    }

    /// The latest time at which any observed lock expires.
    private var leadersEnd: Moment? {
        [leader.end(ttl: timings.ttl), olderLeader.end(ttl: timings.ttl)].compactMap { $0 }.max()
    }

    /// Caches an object that the server has just reported.
    func take(_ object: KubernetesObject, as resource: KubernetesResource) {
        guard caches[resource, default: KubernetesCache()].set(object) else { return }
        noteChanges()
    }

    /// Stores the response to a read or write that was sent when the cache's `changeCount` was `since`.
    func confirm(_ object: KubernetesObject, as resource: KubernetesResource, since: Int) {
        let isRollback = caches[resource]?.isRollback(object, since: since) == true
        if caches[resource, default: KubernetesCache()].confirm(object, since: since) { noteChanges() }
        if isRollback { resynchronize() }
    }

    /// Updates the observed leader and reports the changes after a cache has changed.
    func noteChanges() {
        if let lock {
            leader.observe(lock.annotations, at: time.now)
        } else if caches[names.lockResource]?.isFilled == true {
            leader = ObservedLeader()
        }
        if let olderLock { olderLeader.observe(olderLock.annotations, at: time.now) }
        silentPods.look(at: caches[.pods]?.objects.values.map { $0 } ?? [], at: time.now)
        watchExpiry()
        tell()
    }

    /// Reports the differences from the keys that were last reported.
    func tell() {
        guard !isControl, watched.allSatisfy({ caches[$0]?.isFilled == true }) else { return }
        let keys = view.keys
        defer { told = keys }
        guard let told else { return }
        // Several keys share an object and its version, so only a new value counts as a change.
        for change in StoreChange.between(told, keys, comparingVersions: false) { news.yield(change) }
    }

    var view: KubernetesView { view(names, leader: holder) }

    /// Returns the cached objects of the cluster or Citus group with these names.
    func view(_ names: KubernetesNames, leader: String?) -> KubernetesView {
        KubernetesView(
            lock: cached(names.mainLock) ?? names.olderLock.flatMap(cached), leader: leader,
            configuration: cached(names.plain(names.configuration)), failover: cached(names.plain(names.failover)),
            sync: cached(names.plain(names.sync)), pods: memberPods(names))
    }

    /// Returns the pods that count as members of the cluster or Citus group with these names.
    func memberPods(_ names: KubernetesNames) -> [KubernetesObject] {
        let (now, ttl) = (time.now, timings.ttl)
        return (caches[.pods]?.objects.values.filter { names.isOurs($0) } ?? []).filter { pod in
            // A single read cannot show how long a pod has gone without updates.
            if isControl { return pod.doubt?.isOver(at: time.wallTime, ttl: ttl) != true }
            return pod.name == member.text || !silentPods.isGone(pod.name, at: now, ttl: ttl)
        }
    }

    /// Starts a timer for the expiry of the leader record, because no watch event reports it.
    private func watchExpiry() {
        guard expiryAlarm == nil, !isControl, !isClosed, nextExpiry() != nil else { return }
        let time = time
        expiryAlarm = Task { [weak self] in
            while !Task.isCancelled, let end = await self?.nextExpiry() {
                await time.sleep(until: end + .milliseconds(5))
            }
            await self?.expired()
        }
    }

    private func nextExpiry() -> Moment? {
        leadersEnd.flatMap { $0 < time.now ? nil : $0 }
    }

    private func expired() {
        expiryAlarm = nil
        tell()
    }
}
