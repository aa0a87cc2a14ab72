// An HTTP response body that is read as it arrives, such as the event stream of a DCS watch.

import NIOCore
import Synchronization

/// Passes chunks from the event loop to the reading task.
final class StreamingBody: Sendable {
    private static let maximumBufferedBytes = 1 << 20

    let chunks: AsyncThrowingStream<[UInt8], any Error>
    private let continuation: AsyncThrowingStream<[UInt8], any Error>.Continuation
    private let channel: any Channel
    private let bufferedByteCount = Atomic<Int>(0)
    private let hasEnded = Atomic<Bool>(false)

    init(_ channel: any Channel) {
        self.channel = channel
        (chunks, continuation) = AsyncThrowingStream.makeStream()
    }

    /// Closes the connection on deallocation, because nothing can read the rest of the body.
    deinit { close() }

    var isFull: Bool { bufferedByteCount.load(ordering: .relaxed) > Self.maximumBufferedBytes }

    func add(_ piece: [UInt8]) {
        bufferedByteCount.add(piece.count, ordering: .relaxed)
        continuation.yield(piece)
    }

    func end(_ failure: HTTPFailure? = nil) {
        hasEnded.store(true, ordering: .relaxed)
        continuation.finish(throwing: failure)
    }

    /// Records that the reader has consumed a chunk, and resumes reading if the buffer is no longer full.
    func recordConsumed(_ count: Int) {
        let before = bufferedByteCount.subtract(count, ordering: .relaxed).oldValue
        if before > Self.maximumBufferedBytes, before - count <= Self.maximumBufferedBytes { channel.read() }
    }

    /// Closes the connection if the body is incomplete. After a complete body, the connection stays open because
    /// another request might be reusing it.
    func close() {
        if !hasEnded.exchange(true, ordering: .relaxed) { channel.close(promise: nil) }
    }
}
