// One request and its answer, on the connection that carries them.

import NIOCore
import NIOHTTP1
import NIOTLS
import Synchronization

/// What a connection is given to do.
struct Exchange: Sendable {
    /// An answer whose body is complete, or still on its way.
    struct Answer: Sendable {
        var whole: HTTPAnswer
        var rest: ArrivingBody?
    }

    let head: HTTPRequestHead
    let body: [UInt8]?
    /// For messages.
    let target: String
    /// When the answer must be here: all of it, or its head where the body is handed over as it arrives.
    let deadline: NIODeadline
    /// How many bytes of the body are kept; nil: it is handed over as it arrives.
    let maximumBody: Int?
    let answer: EventLoopPromise<Answer>
    /// Takes the connection back once the answer is complete.
    let release: @Sendable (any Channel) -> Void
}

/// What went wrong on a new connection before its first request was written. A handshake begins at once, and its failure would
/// otherwise look like a closed connection.
final class EarlyFailure: Sendable {
    let error = Mutex<(any Error)?>(nil)
}

/// Writes a request, and collects its answer. A connection carries one exchange at a time.
final class ExchangeHandler: ChannelDuplexHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundIn = Exchange
    typealias OutboundOut = HTTPClientRequestPart

    private struct Progress {
        let exchange: Exchange
        var timer: Scheduled<Void>?
        var head: HTTPResponseHead?
        var answer = HTTPAnswer(status: 0)
        var rest: ArrivingBody?
    }

    private var progress: Progress?
    /// The server can read: over TLS only after the handshake.
    private var isReady: Bool

    private let early: EarlyFailure

    init(isSecure: Bool, _ early: EarlyFailure) { (isReady, self.early) = (!isSecure, early) }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let exchange = Self.unwrapOutboundIn(data)
        let loop = context.eventLoop.assumeIsolated()
        let timer = loop.scheduleTask(deadline: exchange.deadline) { self.runOut(context) }
        progress = Progress(exchange: exchange, timer: timer)
        context.write(Self.wrapOutboundOut(.head(exchange.head)), promise: nil)
        if let body = exchange.body {
            context.write(Self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: body)))), promise: nil)
        }
        context.write(Self.wrapOutboundOut(.end(nil)), promise: promise)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted? = event as? TLSUserEvent { isReady = true }
        context.fireUserInboundEventTriggered(event)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let head): begin(head, context)
        case .body(let piece): take(piece, context)
        case .end: end(context)
        }
    }

    private func begin(_ head: HTTPResponseHead, _ context: ChannelHandlerContext) {
        // A server that speaks unasked is not to be trusted with the next request.
        guard var now = progress else { return context.close(promise: nil) }
        now.head = head
        now.answer = HTTPAnswer(status: Int(head.status.code), headers: head.headers.map { ($0.name, $0.value) })
        if now.exchange.maximumBody == nil {
            now.timer?.cancel()
            let rest = ArrivingBody(context.channel)
            now.rest = rest
            now.exchange.answer.succeed(Exchange.Answer(whole: now.answer, rest: rest))
        }
        progress = now
    }

    private func take(_ piece: ByteBuffer, _ context: ChannelHandlerContext) {
        if let rest = progress?.rest { return rest.add(Array(piece.readableBytesView)) }
        guard let limit = progress?.exchange.maximumBody, let count = progress?.answer.body.count else { return }
        if count + piece.readableBytes > limit { return fail(.tooLarge(limit: limit), context) }
        progress?.answer.body.append(contentsOf: piece.readableBytesView)
    }

    private func end(_ context: ChannelHandlerContext) {
        guard let done = progress else { return }
        progress = nil
        done.timer?.cancel()
        // Released first, so that the next request finds the connection.
        if done.head?.isKeepAlive == true {
            done.exchange.release(context.channel)
        } else {
            context.close(promise: nil)
        }
        if let rest = done.rest {
            rest.end()
        } else {
            done.exchange.answer.succeed(Exchange.Answer(whole: done.answer))
        }
    }

    /// A reader that falls behind holds up the server, not this process's memory.
    func read(context: ChannelHandlerContext) {
        if progress?.rest?.isFull != true { context.read() }
    }

    // MARK: what goes wrong

    private func runOut(_ context: ChannelHandlerContext) {
        guard let target = progress?.exchange.target else { return }
        fail(
            isReady ? .timedOut("\(target): no answer in time") : .cannotConnect("\(target): no connection in time"),
            context)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let target = progress?.exchange.target else {
            early.error.withLock { $0 = $0 ?? error }
            return context.close(promise: nil)
        }
        fail(HTTPFailure(error, target: target), context)
    }

    func channelInactive(context: ChannelHandlerContext) {
        if let target = progress?.exchange.target {
            fail(.broken("\(target): the connection was closed before the answer was complete"), context)
        }
        context.fireChannelInactive()
    }

    private func fail(_ failure: HTTPFailure, _ context: ChannelHandlerContext) {
        let failed = progress
        progress = nil
        failed?.timer?.cancel()
        failed?.exchange.answer.fail(failure)
        failed?.rest?.end(failure)
        context.close(promise: nil)
    }
}
