// The buffered body of a request, which counts towards the limit for all connections.

import NIOCore
import Synchronization

final class RequestBody {
    private let server: HTTPServerState
    private let limits: ServerLimits
    private let isKept: Bool
    private var receivedSize = 0
    private var reservedSize = 0
    private(set) var bytes: [UInt8] = []

    init(isKept: Bool, server: HTTPServerState, limits: ServerLimits) {
        (self.isKept, self.server, self.limits) = (isKept, server, limits)
    }

    deinit { server.bufferedBodySize.subtract(reservedSize, ordering: .relaxed) }

    /// Returns the error status if a limit is exceeded.
    func append(_ piece: ByteBuffer) -> Int? {
        receivedSize += piece.readableBytes
        if receivedSize > limits.maximumBodySize { return 413 }
        guard isKept else { return nil }
        if receivedSize > limits.maximumHeadSize {
            reservedSize += piece.readableBytes
            let total = server.bufferedBodySize.add(piece.readableBytes, ordering: .relaxed).newValue
            if total > limits.maximumTotalBodySize { return 503 }
        }
        bytes += piece.readableBytesView
        return nil
    }
}
