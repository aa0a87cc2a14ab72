// The store in Kubernetes: one cluster's objects as one member sees them.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Annotations of ConfigMaps or Endpoints and of pods, read from copies that watches keep fresh.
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
    /// The same for the older lock, which members hold too while they change over to a Lease.
    var olderLeader = ObservedLeader()
    /// The leaders of a Citus cluster's groups, for the store of all groups.
    var groupLeaders: [Int: (lock: ObservedLeader, older: ObservedLeader)] = [:]
    /// The addresses in the EndpointSlices, and when they were last written or checked. Nil: not written in this term as leader.
    var routed: (addresses: [String], at: Moment)?
    var routing: Task<Void, Never>?
    /// Counts the calls of ``forgetRoute()``, so that a write that began before one is not taken for a later one.
    var routeAttempts = 0
    /// The keys as last published; nil before the first complete look.
    var told: [String: StoredKey]?
    var expiryAlarm: Task<Void, Never>?
    var isClosed = false
    /// When the Endpoints were last found to lead elsewhere while we led.
    var misledAt: Moment?

    /// Marks the claims of this process, also against those of an earlier process of the same name.
    let claimant: String
    /// What ``writeStatus`` returned last, for a report that need not be written again.
    var statusVersion: KeyVersion?
    /// The headless Service that keeps the configuration's Endpoints alive is there, or can't be made (DCS-167).
    var hasConfigurationService = false
    /// The earliest time at which unprotected Endpoints are annotated again.
    var nextProtection: Moment?
    var isStripping = false
    var hasWarnedOfPod = false
    var hasToldOfLongHistory = false
    /// The pods that Kubernetes has given up, and since when their agents have been silent.
    var silentPods = SilentPods()
    /// When this member last wrote a sign of life, since Kubernetes gave up its pod.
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
        // A reader that sleeps loses the oldest news; any later one makes it read everything anyway.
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

    // MARK: the copies

    /// The kinds of object that a turn reads.
    var watched: [KubernetesResource] {
        let resources: [KubernetesResource?] = [.pods, names.resource, names.lockResource, names.olderLock?.resource]
        return resources.compactMap { $0 }.unique
    }

    func cached(_ resource: KubernetesResource, _ name: String) -> KubernetesObject? { caches[resource]?[name] }
    func cached(_ place: KubernetesPlace) -> KubernetesObject? { cached(place.resource, place.name) }
    var lock: KubernetesObject? { cached(names.mainLock) }
    var olderLock: KubernetesObject? { names.olderLock.flatMap(cached) }

    /// The leader, by our own count of the ttl. While there are two locks, the holder of either keeps the others from
    /// leading.
    var holder: String? {
        leader.holder(at: time.now, ttl: timings.ttl) ?? olderLeader.holder(at: time.now, ttl: timings.ttl)
    }

    /// The last moment at which any member may lead, as far as we have seen.
    private var leadersEnd: Moment? {
        [leader.end(ttl: timings.ttl), olderLeader.end(ttl: timings.ttl)].compactMap { $0 }.max()
    }

    /// Takes in an object that the server has just shown.
    func take(_ object: KubernetesObject, as resource: KubernetesResource) {
        guard caches[resource, default: KubernetesCache()].set(object) else { return }
        noteChanges()
    }

    /// Stores the response to a read or write that was sent when the cache's `touches` was `since`.
    func confirm(_ object: KubernetesObject, as resource: KubernetesResource, since: Int) {
        let isRollback = caches[resource]?.isRollback(object, since: since) == true
        if caches[resource, default: KubernetesCache()].confirm(object, since: since) { noteChanges() }
        if isRollback { resynchronize() }
    }

    /// The copies have changed: finds out who leads, and publishes what is news.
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

    /// Publishes the differences from the keys that were last published.
    func tell() {
        guard !isControl, watched.allSatisfy({ caches[$0]?.isFilled == true }) else { return }
        let keys = view.keys
        defer { told = keys }
        guard let told else { return }
        // Several keys share an object and its version: only a new value is news.
        for change in StoreChange.between(told, keys, comparingVersions: false) { news.yield(change) }
    }

    var view: KubernetesView { view(names, leader: holder) }

    /// The objects of the cluster, or of the group, that has these names.
    func view(_ names: KubernetesNames, leader: String?) -> KubernetesView {
        KubernetesView(
            lock: cached(names.mainLock) ?? names.olderLock.flatMap(cached), leader: leader,
            configuration: cached(names.plain(names.configuration)), failover: cached(names.plain(names.failover)),
            sync: cached(names.plain(names.sync)), pods: memberPods(names))
    }

    /// The pods that count as members of the cluster, or of the group, that has these names.
    func memberPods(_ names: KubernetesNames) -> [KubernetesObject] {
        let (now, ttl) = (time.now, timings.ttl)
        return (caches[.pods]?.objects.values.filter { names.isOurs($0) } ?? []).filter { pod in
            // A single look can't tell for how long a pod has been silent.
            if isControl { return pod.doubt?.isOver(at: time.wallTime, ttl: ttl) != true }
            return pod.name == member.text || !silentPods.isGone(pod.name, at: now, ttl: ttl)
        }
    }

    /// No event tells that a record has expired, so an alarm does.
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
