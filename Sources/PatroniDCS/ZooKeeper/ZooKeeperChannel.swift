// Matches raw ZooKeeper responses to their requests and enforces deadlines.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization

/// One network connection to a ZooKeeper server. A request that times out closes the connection, because a late
/// response would be mistaken for that of the next request.
final class ZooKeeperChannel: Sendable {
    private struct PendingBatch {
        var outstandingCount: Int
        var responses: [[UInt8]] = []
        var continuation: CheckedContinuation<Result<[[UInt8]], HTTPFailure>, Never>
    }

    private struct State {
        var connection: MessageConnection?
        var closeReason: HTTPFailure?
        /// The batches that await responses, in the order in which they were sent.
        var pendingBatches: [PendingBatch] = []
        /// The sequence numbers of the requests that are waiting for a response.
        var waitingRequestNumbers: Set<Int> = []
        var lastRequestNumber = 0
    }

    let server: Endpoint
    /// Yields when a watch event arrives. Events that have not been handled yet are merged into one element.
    let events: AsyncStream<Void>
    private let eventContinuation: AsyncStream<Void>.Continuation
    private let time: any TimeSource
    private let state = Mutex(State())

    private init(_ server: Endpoint, _ time: any TimeSource) {
        self.server = server
        self.time = time
        (events, eventContinuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    deinit { close() }

    static func open(
        to server: Endpoint, _ connector: MessageConnector, by deadline: Moment, time: any TimeSource
    ) async throws(RequestFailure) -> ZooKeeperChannel {
        let line = ZooKeeperChannel(server, time)
        do throws(HTTPFailure) {
            let connection = try await connector.open(to: server, by: deadline, time: time) { [weak line] in
                line?.receive($0)
            }
            line.state.withLock { $0.connection = connection }
        } catch { throw RequestFailure("zookeeper", error) }
        return line
    }

    var isClosed: Bool { state.withLock { $0.closeReason != nil } }
    var isIdle: Bool { state.withLock { $0.waitingRequestNumbers.isEmpty } }
    func close() { closeAndFailPendingRequests(with: .connectionBroken("\(server): the connection was closed")) }

    var malformedResponseError: RequestFailure {
        .outcomeUnknown(
            DCSError(.protocolViolation, "zookeeper \(server): invalid response, this might not be a ZooKeeper server"))
    }

    /// Sends all messages and waits for one response to each.
    func exchange(_ messages: [[UInt8]], by deadline: Moment) async throws(RequestFailure) -> [[UInt8]] {
        let number = state.withLock { state in
            state.lastRequestNumber += 1
            state.waitingRequestNumbers.insert(state.lastRequestNumber)
            return state.lastRequestNumber
        }
        let alarm = time.alarm(at: deadline) { [weak self] in self?.handleTimeout(number) }
        defer {
            // Remove the request from the waiting set, so that its timeout handler does nothing if it fires despite the
            // cancellation.
            state.withLock { _ = $0.waitingRequestNumbers.remove(number) }
            alarm.cancel()
        }
        let result = await withCheckedContinuation { continuation in send(messages, continuation) }
        do throws(HTTPFailure) { return try result.get() } catch { throw RequestFailure("zookeeper", error) }
    }

    private func send(_ messages: [[UInt8]], _ continuation: CheckedContinuation<Result<[[UInt8]], HTTPFailure>, Never>)
    {
        let end = state.withLock { state -> HTTPFailure? in
            if let end = state.closeReason { return end }
            state.pendingBatches.append(PendingBatch(outstandingCount: messages.count, continuation: continuation))
            // Send while holding the mutex, so that `pendingBatches` stays in the order in which the responses will
            // arrive.
            state.connection?.send(messages)
            return nil
        }
        if let end { continuation.resume(returning: .failure(end)) }
    }

    private func handleTimeout(_ number: Int) {
        guard state.withLock({ $0.waitingRequestNumbers.contains(number) }) else { return }
        closeAndFailPendingRequests(with: .timedOut("\(server): timed out waiting for a response"))
    }

    private func receive(_ message: Result<[UInt8], HTTPFailure>) {
        switch message {
        case .failure(let failure): closeAndFailPendingRequests(with: failure)
        // A message with request ID -1 is a watch event.
        case .success(let bytes) where bytes.starts(with: [255, 255, 255, 255]): eventContinuation.yield()
        case .success(let bytes):
            let answered = state.withLock { state -> PendingBatch? in
                guard !state.pendingBatches.isEmpty else { return nil }
                state.pendingBatches[0].responses.append(bytes)
                state.pendingBatches[0].outstandingCount -= 1
                return state.pendingBatches[0].outstandingCount == 0 ? state.pendingBatches.removeFirst() : nil
            }
            if let answered { answered.continuation.resume(returning: .success(answered.responses)) }
        }
    }

    private func closeAndFailPendingRequests(with failure: HTTPFailure) {
        let (connection, questions) = state.withLock { state in
            defer { (state.connection, state.pendingBatches) = (nil, []) }
            state.closeReason = state.closeReason ?? failure
            return (state.connection, state.pendingBatches)
        }
        connection?.close()
        eventContinuation.finish()
        for request in questions { request.continuation.resume(returning: .failure(failure)) }
    }
}
