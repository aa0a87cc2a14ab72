// A body that is read while it arrives, such as a watch's.

import NIOCore
import Synchronization

/// Hands pieces from the event loop to the task that reads them.
final class ArrivingBody: Sendable {
    private static let limit = 1 << 20

    let pieces: AsyncThrowingStream<[UInt8], any Error>
    private let arrival: AsyncThrowingStream<[UInt8], any Error>.Continuation
    private let channel: any Channel
    private let waiting = Atomic<Int>(0)
    private let hasEnded = Atomic<Bool>(false)

    init(_ channel: any Channel) {
        self.channel = channel
        (pieces, arrival) = AsyncThrowingStream.makeStream()
    }

    /// A body that was dropped has no reader any more.
    deinit { close() }

    var isFull: Bool { waiting.load(ordering: .relaxed) > Self.limit }

    func add(_ piece: [UInt8]) {
        waiting.add(piece.count, ordering: .relaxed)
        arrival.yield(piece)
    }

    func end(_ failure: HTTPFailure? = nil) {
        hasEnded.store(true, ordering: .relaxed)
        arrival.finish(throwing: failure)
    }

    /// The reader has taken a piece: the server may go on.
    func took(_ count: Int) {
        let before = waiting.subtract(count, ordering: .relaxed).oldValue
        if before > Self.limit, before - count <= Self.limit { channel.read() }
    }

    /// Ends the connection, unless the body was read to its end and the connection carries other requests.
    func close() {
        if !hasEnded.exchange(true, ordering: .relaxed) { channel.close(promise: nil) }
    }
}
