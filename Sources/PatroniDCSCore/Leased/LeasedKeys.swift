// A store's client: reads from a watched copy, one session for everything that this member holds.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Keys on servers that keep sessions, revisions and a history. The simulator runs the same client on a model of them.
package actor LeasedKeys: KeyBackend {
    package nonisolated let kind: String
    package nonisolated var abilities: StoreAbilities { server.abilities }
    package nonisolated let changes: AsyncStream<StoreChange>
    nonisolated let time: any TimeSource
    package nonisolated let server: any KeyServer
    /// For `patronictl`, which reads once and leaves: nothing is watched.
    let isControl: Bool
    let logger: Logger
    let news: AsyncStream<StoreChange>.Continuation
    var session: KeySession<String>
    var isSessionBusy = false
    /// The leader key as this process last won it.
    var wonLeader: KeyVersion?
    var view = KeyView()
    /// The revision that the last renewal showed, until the copy has been compared with it.
    var sighting: Sighting?
    /// When the copy was last compared with the majority's answer.
    var proof: Proof?
    var watch: Task<Void, Never>?
    /// Numbers the streams: messages of an earlier one are ignored.
    var streamNumber = 0
    /// The current stream was accepted by a server and has not ended.
    var isStreaming = false
    /// Counts the messages with events, of all streams.
    var messagesHeard = 0
    /// The servers' generation when the stream was opened.
    var watchGeneration = 0
    var isClosed = false

    package init(
        _ server: any KeyServer, timings: StoreTimings, isControl: Bool = false, time: any TimeSource, logger: Logger
    ) {
        self.server = server
        kind = server.kind
        session = KeySession(timings, isSparing: server.provesCopies)
        self.isControl = isControl
        self.time = time
        self.logger = logger
        // A reader that sleeps loses the oldest news; any later one makes it read everything anyway.
        (changes, news) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(256))
    }

    deinit { news.finish() }

    // MARK: plain keys

    package func put(
        _ key: String, _ value: String, underSession: Bool, if condition: WriteCondition, by deadline: Moment
    ) async -> WriteOutcome {
        await writing(underSession: underSession, by: deadline) { session in
            KeyWrite(key, if: condition, [.put(key, value, session: session)])
        } found: { found, session in
            // An earlier attempt of ours, whose answer was lost, has written it.
            found?.stored.value == value && found?.stored.session == session
                ? .written(found?.stored.version) : .conflict
        }
    }

    package func delete(_ key: String, by deadline: Moment) async -> WriteOutcome {
        await writing(by: deadline) { _ in KeyWrite(key, [.delete(key)]) }
    }

    package func deleteAll(by deadline: Moment) async -> WriteOutcome {
        await writing(by: deadline) { _ in KeyWrite("", [.deleteAll]) }
    }

    /// At first the claim hangs on our session, which tells it from other members' claims when an answer was lost. Then it is
    /// written again without a session, as in Patroni.
    package func claimInitialize(by deadline: Moment) async -> WriteOutcome {
        let key = ClusterKey.initialize
        let claim = await put(key, "", underSession: true, if: .absent, by: deadline)
        guard case .written(let version?) = claim else { return claim }
        return await writing(by: deadline) { _ in
            KeyWrite(key, if: .version(version), [.put(key, "", session: nil)])
        } found: { found, _ in
            found?.created == version.number && found?.stored.session == nil
                ? .written(found?.stored.version) : .conflict
        }
    }

    // MARK: life

    package func use(_ timings: StoreTimings) async {
        session.use(timings)
        await server.use(timings)
    }

    package func close() async {
        isClosed = true
        stopWatching()
        news.finish()
        await server.close()
    }
}
