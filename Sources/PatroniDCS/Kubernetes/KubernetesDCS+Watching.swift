// Runs one watch per Kubernetes resource type. An interrupted watch resumes from its last resource version. If the API
// server has discarded the events since that version, all objects are listed again first (DCS-168).

import Logging
import PatroniClusterModel
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The state of one watch.
struct KubernetesWatchState: Sendable {
    /// The sequence number of the stream. Messages from earlier streams are ignored.
    var streamNumber: Int
    var task: Task<Void, Never>
    /// Whether the watch stream is currently connected to an API server.
    var isOpen = false
    /// When the last message arrived or the cache was last compared with the server.
    var lastActivity: Moment?
    /// Whether the server was unreachable and the stream is waiting to reconnect.
    var isDisconnected = false
    /// The server has requested, with `Retry-After`, that no watch be opened before this time.
    var earliestReconnectTime: Moment?

    /// Returns the delay before a watch reconnects. The delay grows with consecutive failures, to relieve an overloaded
    /// API server that rejects or immediately ends watches. `jitter` (0 to 1) prevents all members from reconnecting at
    /// the same time.
    static func backoff(failures: Int, jitter: Double) -> Duration {
        let length = Duration.backoff(after: failures + 1, first: .milliseconds(20), upTo: .seconds(30))
        return length - length * Int(jitter * 1000) / 3000
    }
}

/// One event from a watch.
enum KubernetesEvent: Sendable {
    case changed(KubernetesObject)
    case removed(name: String, version: KeyVersion)
    /// No object has changed up to this version.
    case bookmark(KeyVersion)
    /// The stream is no longer usable.
    case failed(reason: String, retryAfter: Duration = .zero)
    case malformed

    init(_ json: JSON) {
        let object = json["object"] ?? .null
        switch json["type"]?.string {
        case "ADDED", "MODIFIED": self = KubernetesObject(object).map(KubernetesEvent.changed) ?? .malformed
        case "DELETED":
            self = KubernetesObject(object).map { .removed(name: $0.name, version: $0.version) } ?? .malformed
        case "BOOKMARK":
            let version = object["metadata"]?["resourceVersion"]?.string
            self = version.map { .bookmark(KeyVersion($0)) } ?? .malformed
        case "ERROR":
            self = .failed(
                reason: object["message"]?.string ?? "no reason given",
                retryAfter: KubernetesResponse.retryDelay(seconds: object["details"]?["retryAfterSeconds"]?.int))
        default: self = .malformed
        }
    }
}

extension KubernetesDCS {
    func startWatching() {
        guard !isClosed else { return }
        for resource in watchedResources where watches[resource] == nil { startWatch(resource) }
    }

    func restartWatch(_ resource: KubernetesResource) {
        watches[resource]?.task.cancel()
        startWatch(resource)
    }

    /// Reloads all caches and restarts the watches. Called when resource versions have decreased, as they do after an
    /// etcd restore. The old watches would report nothing until the API server reached their version again. `current`
    /// is skipped, because that resource has just been listed.
    func reloadCachesAfterEtcdRestore(except current: KubernetesResource? = nil) {
        guard !watches.isEmpty else { return }
        logger.warning(
            "kubernetes: resource versions have decreased, probably because etcd was restored; reloading all objects")
        for resource in watches.keys {
            if resource != current { caches[resource]?.markWatchHistoryLost() }
            restartWatch(resource)
        }
        changeContinuation.yield(.eventsMissed)
    }

    private func startWatch(_ resource: KubernetesResource) {
        let number = (watches[resource]?.streamNumber ?? 0) + 1
        let time = time
        let notBefore = watches[resource]?.earliestReconnectTime
        let task = Task { [weak self] in
            if let notBefore { await time.sleep(until: notBefore) }
            var failures = 0
            while !Task.isCancelled {
                guard let wait = await self?.runStream(resource, number, &failures) else { return }
                await time.sleep(until: time.now + wait)
            }
        }
        watches[resource] = KubernetesWatchState(streamNumber: number, task: task, earliestReconnectTime: notBefore)
    }

    private func isCurrentWatch(of resource: KubernetesResource, streamNumber number: Int) -> Bool {
        !isClosed && watches[resource]?.streamNumber == number
    }

    /// Runs one watch connection until it ends. Returns the delay before reconnecting, or nil if the watch has been
    /// replaced or closed.
    private func runStream(
        _ resource: KubernetesResource, _ number: Int, _ failures: inout Int
    ) async -> Duration? {
        guard isCurrentWatch(of: resource, streamNumber: number) else { return nil }
        let began = time.now
        let deadline = began + max(.seconds(1), timings.retryTimeout / 3)
        // List the objects again after a disconnection. The API server's etcd might have been restored during the
        // outage, and a resumed watch would not report that.
        let needsList = watches[resource]?.isDisconnected == true || caches[resource]?.watchResumeVersion == nil
        watches[resource]?.isDisconnected = false
        do throws(DCSError) {
            if needsList { try await listIntoCache(resource, by: deadline) }
            guard isCurrentWatch(of: resource, streamNumber: number) else { return nil }
            try await consumeWatch(
                resource, number, from: caches[resource]?.watchResumeVersion ?? KeyVersion(0), by: deadline)
            // A watch that the server ends immediately counts as a failure.
            failures = time.now - began < .seconds(1) ? failures + 1 : 0
        } catch {
            guard isCurrentWatch(of: resource, streamNumber: number) else { return nil }
            failures += 1
            watches[resource]?.isDisconnected = error.kind == .unreachable
            if failures == 1, !Task.isCancelled {
                logger.debug("kubernetes: the watch on \(resource.rawValue) failed: \(error)")
            }
        }
        guard isCurrentWatch(of: resource, streamNumber: number) else { return nil }
        watches[resource]?.isOpen = false
        watches[resource]?.lastActivity = nil
        let requested = watches[resource]?.earliestReconnectTime.map { max(.zero, $0 - time.now) } ?? .zero
        return requested
            + KubernetesWatchState.backoff(failures: failures, jitter: Double(time.now.nanoseconds % 1000) / 1000)
    }

    private func consumeWatch(
        _ resource: KubernetesResource, _ number: Int, from version: KeyVersion, by deadline: Moment
    ) async throws(DCSError) {
        let call = KubernetesRequest(
            path: resource.path(namespace),
            query: KubernetesQuery(
                ("labelSelector", names.clusterLabelSelector), ("watch", "True"), ("resourceVersion", version.text),
                ("allowWatchBookmarks", "True")))
        let stream = try await gateway.openStream(call, headBy: deadline)
        let refusal = KubernetesResponse(status: stream.status, reason: "the watch request was rejected")
        guard isCurrentWatch(of: resource, streamNumber: number) else { return }
        if stream.status != 200 {
            let delay = KubernetesResponse.retryDelay(seconds: stream.header("retry-after").flatMap { Int64($0) })
            watches[resource]?.earliestReconnectTime = time.now + delay
            if refusal.errorStatus == .gone { handleLostWatchHistory(of: resource) }
            // Treat status 5xx as an unreachable server. Either a proxy cannot reach the API server, or the API server
            // has not reached the requested version yet.
            throw stream.status >= 500 ? DCSError(.unreachable, refusal.failure.explanation) : refusal.failure
        }
        watches[resource]?.isOpen = true
        watches[resource]?.lastActivity = time.now
        var reader = LineReader()
        do throws(HTTPFailure) {
            try await stream.forEach { bytes in
                for line in reader.feed(bytes) {
                    guard self.isCurrentWatch(of: resource, streamNumber: number) else { return false }
                    let event = (try? JSON.parse(line)).map(KubernetesEvent.init) ?? .malformed
                    if !self.handle(event, of: resource) { return false }
                }
                return true
            }
        } catch {
            throw DCSError(.unreachable, "kubernetes \(error)")
        }
    }

    /// Processes a watch event. Returns false if the stream is no longer usable.
    private func handle(_ event: KubernetesEvent, of resource: KubernetesResource) -> Bool {
        watches[resource]?.lastActivity = time.now
        switch event {
        case .changed(let object):
            caches[resource]?.recordWatchProgress(to: object.version)
            updateCache(object, as: resource)
            detectMisroutedEndpoints(object, resource)
        case .removed(let name, let version):
            caches[resource]?.recordWatchProgress(to: version)
            if caches[resource]?.remove(name, at: version) == true { processCacheChanges() }
        case .bookmark(let version): caches[resource]?.recordWatchProgress(to: version)
        case .failed(let reason, let retryAfter):
            watches[resource]?.earliestReconnectTime = time.now + retryAfter
            logger.info("kubernetes: the watch on \(resource.rawValue) was closed: \(reason)")
            // After any watch error, list the objects again to bring the cache up to date.
            handleLostWatchHistory(of: resource)
            return false
        case .malformed:
            logger.warning("kubernetes: received an invalid message from the watch on \(resource.rawValue)")
            handleLostWatchHistory(of: resource)
            return false
        }
        return true
    }

    private func handleLostWatchHistory(of resource: KubernetesResource) {
        caches[resource]?.markWatchHistoryLost()
        changeContinuation.yield(.eventsMissed)
    }
}
