// Matches raw ZooKeeper responses to their requests and enforces deadlines.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization

/// One connection. A request that times out closes it, because a late response would be mistaken for that of the next
/// request.
final class ZooKeeperLine: Sendable {
    private struct Question {
        var missing: Int
        var answers: [[UInt8]] = []
        var asker: CheckedContinuation<Result<[[UInt8]], HTTPFailure>, Never>
    }

    private struct State {
        var connection: MessageConnection?
        var end: HTTPFailure?
        /// The batches that await responses, in the order in which they were sent.
        var questions: [Question] = []
        /// The sequence numbers of the requests that are still waiting.
        var waiting: Set<Int> = []
        var count = 0
    }

    let server: Endpoint
    /// One element represents all events that have not been handled yet.
    let events: AsyncStream<Void>
    private let event: AsyncStream<Void>.Continuation
    private let time: any TimeSource
    private let state = Mutex(State())

    private init(_ server: Endpoint, _ time: any TimeSource) {
        self.server = server
        self.time = time
        (events, event) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    deinit { close() }

    static func open(
        to server: Endpoint, _ connector: MessageConnector, by deadline: Moment, time: any TimeSource
    ) async throws(RequestFailure) -> ZooKeeperLine {
        let line = ZooKeeperLine(server, time)
        do throws(HTTPFailure) {
            let connection = try await connector.open(to: server, by: deadline, time: time) { [weak line] in
                line?.take($0)
            }
            line.state.withLock { $0.connection = connection }
        } catch { throw RequestFailure("zookeeper", error) }
        return line
    }

    var hasEnded: Bool { state.withLock { $0.end != nil } }
    var isQuiet: Bool { state.withLock { $0.waiting.isEmpty } }
    func close() { finish(.broken("\(server): closed")) }

    var nonsense: RequestFailure {
        .unknown(StoreFailure(.protocolViolation, "zookeeper \(server): its answer makes no sense: is it ZooKeeper?"))
    }

    /// Sends all messages and waits for one response to each.
    func ask(_ messages: [[UInt8]], by deadline: Moment) async throws(RequestFailure) -> [[UInt8]] {
        let number = state.withLock { state in
            state.count += 1
            state.waiting.insert(state.count)
            return state.count
        }
        let alarm = time.alarm(at: deadline) { [weak self] in self?.giveUp(number) }
        defer {
            // A cancelled alarm might still fire, so the request must no longer count as waiting.
            state.withLock { _ = $0.waiting.remove(number) }
            alarm.callOff()
        }
        let result = await withCheckedContinuation { asker in send(messages, asker) }
        do throws(HTTPFailure) { return try result.get() } catch { throw RequestFailure("zookeeper", error) }
    }

    private func send(_ messages: [[UInt8]], _ asker: CheckedContinuation<Result<[[UInt8]], HTTPFailure>, Never>) {
        let end = state.withLock { state -> HTTPFailure? in
            if let end = state.end { return end }
            state.questions.append(Question(missing: messages.count, asker: asker))
            // Send under the lock, so that the pending batches are in the same order as the responses.
            state.connection?.send(messages)
            return nil
        }
        if let end { asker.resume(returning: .failure(end)) }
    }

    private func giveUp(_ number: Int) {
        guard state.withLock({ $0.waiting.contains(number) }) else { return }
        finish(.timedOut("\(server): no answer in time"))
    }

    private func take(_ message: Result<[UInt8], HTTPFailure>) {
        switch message {
        case .failure(let failure): finish(failure)
        // A message with request ID -1 is a watch event.
        case .success(let bytes) where bytes.starts(with: [255, 255, 255, 255]): event.yield()
        case .success(let bytes):
            let answered = state.withLock { state -> Question? in
                guard !state.questions.isEmpty else { return nil }
                state.questions[0].answers.append(bytes)
                state.questions[0].missing -= 1
                return state.questions[0].missing == 0 ? state.questions.removeFirst() : nil
            }
            if let answered { answered.asker.resume(returning: .success(answered.answers)) }
        }
    }

    private func finish(_ failure: HTTPFailure) {
        let (connection, questions) = state.withLock { state in
            defer { (state.connection, state.questions) = (nil, []) }
            state.end = state.end ?? failure
            return (state.connection, state.questions)
        }
        connection?.close()
        event.finish()
        for question in questions { question.asker.resume(returning: .failure(failure)) }
    }
}
