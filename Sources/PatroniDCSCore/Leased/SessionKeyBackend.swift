// A DCS client that serves reads from a cache, which a watch keeps up to date. One session covers all of this member's
// expiring keys.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The key backend for a DCS with sessions, revisions and watches, such as etcd, Consul or ZooKeeper. The simulator
/// runs the same client against a model of the DCS servers.
package actor SessionKeyBackend: KeyBackend {
    package nonisolated let dcsType: String
    package nonisolated var capabilities: DCSCapabilities { server.capabilities }
    package nonisolated let changes: AsyncStream<DCSChange>
    nonisolated let time: any TimeSource
    package nonisolated let server: any KeyServer
    /// True for `patronictl`, which reads once and exits, so no watch is started.
    let isControlClient: Bool
    let logger: Logger
    let changeContinuation: AsyncStream<DCSChange>.Continuation
    var session: KeySession<String>
    var isSessionRequestInProgress = false
    /// The version of the leader key when this process last acquired it.
    var acquiredLeaderKeyVersion: KeyVersion?
    /// The version of a leader key that has no session, and when this process first saw it.
    var sessionlessLeaderKey: (version: KeyVersion, since: Moment)?
    var cache = KeyCache()
    /// The DCS revision that the last session renewal returned, or nil if the cache has already been validated against
    /// that revision.
    var revisionAtLastRenewal: ObservedRevision?
    /// When a quorum read last confirmed that the cache was complete.
    var quorumConfirmation: QuorumConfirmation?
    var watchTask: Task<Void, Never>?
    /// The sequence number of the current watch stream. Messages from earlier streams are ignored.
    var watchStreamNumber = 0
    /// Whether the watch stream is currently connected to a DCS server.
    var isWatchOpen = false
    /// The number of watch messages that contained events, across all watch streams.
    var receivedWatchMessageCount = 0
    /// The value of `serverSwitchCount` when the watch was opened. If the client has switched to another DCS server
    /// since then, the watch is restarted.
    var serverSwitchCountAtWatchStart = 0
    var isClosed = false

    package init(
        _ server: any KeyServer, timings: DCSTimings, isControlClient: Bool = false, time: any TimeSource,
        logger: Logger
    ) {
        self.server = server
        dcsType = server.dcsType
        session = KeySession(timings, followersRenewEverySecondCycle: server.supportsCacheValidation)
        self.isControlClient = isControlClient
        self.time = time
        self.logger = logger
        // If the buffer overflows, the oldest change events are dropped. This is harmless, because any later event
        // makes the agent read all keys.
        (changes, changeContinuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(256))
    }

    deinit { changeContinuation.finish() }

    // MARK: Ordinary keys

    package func put(
        _ key: String, _ value: String, underSession: Bool, if condition: WriteCondition, by deadline: Moment
    ) async -> WriteOutcome {
        await performWrite(underSession: underSession, by: deadline) { session in
            KeyWrite(key, if: condition, [.put(key, value, session: session)])
        } found: { found, session in
            // If the key already has this value and session, an earlier attempt succeeded and its response was lost.
            found?.stored.value == value && found?.stored.session == session
                ? .written(found?.stored.version) : .conflict
        }
    }

    package func delete(_ key: String, by deadline: Moment) async -> WriteOutcome {
        await performWrite(by: deadline) { _ in KeyWrite(key, [.delete(key)]) }
    }

    package func deleteAll(by deadline: Moment) async -> WriteOutcome {
        await performWrite(by: deadline) { _ in KeyWrite("", [.deleteAll]) }
    }

    /// Claims the right to bootstrap the cluster by creating the `/initialize` key. The key is created with this
    /// client's session attached, which identifies the creator if the response is lost. The key is then rewritten
    /// without a session, as Patroni stores it.
    package func claimInitializeKey(by deadline: Moment) async -> WriteOutcome {
        let key = ClusterKey.initialize
        let claim = await put(key, "", underSession: true, if: .keyAbsent, by: deadline)
        guard case .written(let version?) = claim else { return claim }
        return await performWrite(by: deadline) { _ in
            KeyWrite(key, if: .versionEquals(version), [.put(key, "", session: nil)])
        } found: { found, _ in
            found?.creationRevision == version.number && found?.stored.session == nil
                ? .written(found?.stored.version) : .conflict
        }
    }

    // MARK: Lifecycle

    package func applyTimings(_ timings: DCSTimings) async {
        session.applyTimings(timings)
        await server.applyTimings(timings)
    }

    package func close() async {
        isClosed = true
        stopWatching()
        changeContinuation.finish()
        await server.close()
    }
}
