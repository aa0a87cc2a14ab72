// Sends one request on a connection and receives its response.

import NIOCore
import NIOHTTP1
import NIOTLS
import Synchronization

/// A request that is handed to a connection, with the promise for its response.
struct HTTPExchange: Sendable {
    /// A response whose body is either complete or still streaming.
    struct Response: Sendable {
        var buffered: HTTPClientResponse
        var streamingBody: StreamingBody?
    }

    let head: HTTPRequestHead
    let body: [UInt8]?
    /// The request URL without secrets, for use in error messages.
    let targetDescription: String
    /// The deadline for the complete response, or for its head if the body is streamed.
    let deadline: NIODeadline
    /// The maximum size of a buffered body in bytes. If nil, the body is streamed.
    let maximumBodySize: Int?
    let responsePromise: EventLoopPromise<Response>
    /// Returns the connection to its pool once the response is complete.
    let returnConnectionToPool: @Sendable (any Channel) -> Void
}

/// Stores an error that occurs before the first request is written to a new connection, such as a failed TLS handshake.
/// The request then fails with this error instead of a generic "connection closed".
final class ConnectionSetupError: Sendable {
    let error = Mutex<(any Error)?>(nil)
}

/// Writes a request and collects its response. A connection handles one exchange at a time.
final class ExchangeHandler: ChannelDuplexHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundIn = HTTPExchange
    typealias OutboundOut = HTTPClientRequestPart

    private struct ActiveExchange {
        let exchange: HTTPExchange
        var timer: Scheduled<Void>?
        var head: HTTPResponseHead?
        var response = HTTPClientResponse(status: 0)
        var streamingBody: StreamingBody?
    }

    private var activeExchange: ActiveExchange?
    /// Whether the server can receive the request. With TLS, that requires a completed handshake.
    private var canSendRequest: Bool

    private let setupError: ConnectionSetupError

    init(isSecure: Bool, _ setupError: ConnectionSetupError) {
        (canSendRequest, self.setupError) = (!isSecure, setupError)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let exchange = Self.unwrapOutboundIn(data)
        let loop = context.eventLoop.assumeIsolated()
        let timer = loop.scheduleTask(deadline: exchange.deadline) { self.handleTimeout(context) }
        activeExchange = ActiveExchange(exchange: exchange, timer: timer)
        context.write(Self.wrapOutboundOut(.head(exchange.head)), promise: nil)
        if let body = exchange.body {
            context.write(Self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: body)))), promise: nil)
        }
        context.write(Self.wrapOutboundOut(.end(nil)), promise: promise)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted? = event as? TLSUserEvent { canSendRequest = true }
        context.fireUserInboundEventTriggered(event)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let head): handleResponseHead(head, context)
        case .body(let piece): receiveChunk(piece, context)
        case .end: handleResponseEnd(context)
        }
    }

    private func handleResponseHead(_ head: HTTPResponseHead, _ context: ChannelHandlerContext) {
        // Close the connection if a response arrives while no request is pending, because the connection is no longer
        // safe to reuse.
        guard var current = activeExchange else { return context.close(promise: nil) }
        current.head = head
        current.response = HTTPClientResponse(
            status: Int(head.status.code), headers: head.headers.map { ($0.name, $0.value) })
        if current.exchange.maximumBodySize == nil {
            current.timer?.cancel()
            let rest = StreamingBody(context.channel)
            current.streamingBody = rest
            current.exchange.responsePromise.succeed(
                HTTPExchange.Response(buffered: current.response, streamingBody: rest))
        }
        activeExchange = current
    }

    private func receiveChunk(_ piece: ByteBuffer, _ context: ChannelHandlerContext) {
        if let rest = activeExchange?.streamingBody { return rest.add(Array(piece.readableBytesView)) }
        guard let limit = activeExchange?.exchange.maximumBodySize, let count = activeExchange?.response.body.count
        else { return }
        if count + piece.readableBytes > limit { return fail(.responseTooLarge(limit: limit), context) }
        activeExchange?.response.body.append(contentsOf: piece.readableBytesView)
    }

    private func handleResponseEnd(_ context: ChannelHandlerContext) {
        guard let done = activeExchange else { return }
        activeExchange = nil
        done.timer?.cancel()
        // Return the connection to the pool before delivering the response, so that the caller's next request can reuse
        // it.
        if done.head?.isKeepAlive == true {
            done.exchange.returnConnectionToPool(context.channel)
        } else {
            context.close(promise: nil)
        }
        if let rest = done.streamingBody {
            rest.end()
        } else {
            done.exchange.responsePromise.succeed(HTTPExchange.Response(buffered: done.response))
        }
    }

    /// Stops reading from the socket while the buffer of a streaming body is full, so that a slow consumer cannot cause
    /// unbounded memory growth.
    func read(context: ChannelHandlerContext) {
        if activeExchange?.streamingBody?.isFull != true { context.read() }
    }

    // MARK: Failures

    private func handleTimeout(_ context: ChannelHandlerContext) {
        guard let target = activeExchange?.exchange.targetDescription else { return }
        fail(
            canSendRequest
                ? .timedOut("\(target): timed out waiting for a response")
                : .cannotConnect("\(target): connection timed out"),
            context)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let target = activeExchange?.exchange.targetDescription else {
            setupError.error.withLock { $0 = $0 ?? error }
            return context.close(promise: nil)
        }
        fail(HTTPFailure(error, target: target), context)
    }

    func channelInactive(context: ChannelHandlerContext) {
        if let target = activeExchange?.exchange.targetDescription {
            fail(.connectionBroken("\(target): the connection was closed before the response was complete"), context)
        }
        context.fireChannelInactive()
    }

    private func fail(_ failure: HTTPFailure, _ context: ChannelHandlerContext) {
        let failed = activeExchange
        activeExchange = nil
        failed?.timer?.cancel()
        failed?.exchange.responsePromise.fail(failure)
        failed?.streamingBody?.end(failure)
        context.close(promise: nil)
    }
}
