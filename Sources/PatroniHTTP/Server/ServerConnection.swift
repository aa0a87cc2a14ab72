// Serves one client connection. Requests are handled sequentially, with size and time limits.

import Glibc
import Logging
import NIOCore
import NIOHTTP1
import NIOSSL
import NIOTLS
import PatroniPlatform
import PatroniSupport

/// Handles one client connection on the event loop. Pipelined requests wait in `pendingInput`. That queue holds at most
/// one read buffer of input, because reading is paused while a response is being produced.
final class ServerConnection: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = Never
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private struct IncomingRequest {
        var head: HTTPRequestHead
        /// The request without its body.
        var request: ServerRequest
        var body: RequestBody
        var startedAt: Moment
    }

    private enum Phase {
        /// No request head has arrived yet.
        case awaitingRequest
        case readingRequestBody(IncomingRequest)
        case responding(IncomingRequest)
        /// A streaming response is being sent, and input is discarded.
        case streaming(Task<Void, Never>)
        /// The last response has been written, and further input is discarded.
        case closing
    }

    private enum InputEvent {
        case part(HTTPServerRequestPart)
        case malformed(status: Int)
    }

    private let server: HTTPServerState
    private let settings: HTTPServerState.Settings
    private let isTLS: Bool
    private let clientAddress: String
    private var phase = Phase.awaitingRequest
    private var pendingInput = CircularBuffer<InputEvent>()
    private var isProcessingInput = false
    private var isReadDeferred = false
    private var hasClientClosedInput = false

    init(server: HTTPServerState, settings: HTTPServerState.Settings, clientAddress: String) {
        self.server = server
        self.settings = settings
        self.isTLS = settings.tls != nil
        self.clientAddress = clientAddress
    }

    // MARK: Channel events

    func channelInactive(context: ChannelHandlerContext) {
        if case .streaming(let task) = phase { task.cancel() }
        phase = .closing
        pendingInput.removeAll()
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch phase {
        case .closing, .streaming: return
        case .awaitingRequest, .readingRequestBody, .responding: break
        }
        pendingInput.append(.part(Self.unwrapInboundIn(data)))
        processPendingInput(context)
    }

    func read(context: ChannelHandlerContext) {
        if case .responding = phase { isReadDeferred = true } else { context.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ConnectionTimeoutEvent {
            // Send 408 only if the client was in the middle of sending a request body. In every other phase, just close
            // the connection.
            if case .readingRequestBody = phase {
                sendErrorPageAndClose(status: 408, context)
            } else {
                context.close(promise: nil)
            }
            return
        }
        if case .handshakeCompleted? = event as? TLSUserEvent, case .awaitingRequest = phase {
            setTimeout(context, isIdle: true, settings.limits.firstRequestHeadTimeout)
        }
        if let event = event as? ChannelEvent, event == .inputClosed {
            hasClientClosedInput = true
            switch phase {
            case .responding: break
            case .awaitingRequest where !pendingInput.isEmpty: break
            case .awaitingRequest, .readingRequestBody, .streaming, .closing: context.close(promise: nil)
            }
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let error = error as? HTTPParserError else {
            settings.log.debug("REST API: closing the connection from \(clientAddress): \(error)")
            context.close(promise: nil)
            return
        }
        if case .closing = phase { return }
        pendingInput.append(.malformed(status: Self.status(of: error)))
        processPendingInput(context)
    }

    private static func status(of error: HTTPParserError) -> Int { error == .headerOverflow ? 431 : 400 }

    // MARK: Requests

    /// Processes the pending input. It loops instead of recursing, because a client can pipeline thousands of requests.
    private func processPendingInput(_ context: ChannelHandlerContext) {
        if isProcessingInput { return }
        isProcessingInput = true
        defer { isProcessingInput = false }
        while true {
            switch phase {
            case .responding, .streaming: return
            case .closing:
                pendingInput.removeAll()
                return
            case .awaitingRequest, .readingRequestBody: break
            }
            guard let arrival = pendingInput.popFirst() else { return }
            switch arrival {
            case .part(.head(let head)): handleRequestHead(head, context)
            case .part(.body(let piece)): appendBodyChunk(piece, context)
            case .part(.end): dispatchCompleteRequest(context)
            case .malformed(let status): sendErrorPageAndClose(status: status, context)
            }
        }
    }

    private func handleRequestHead(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        let certificate = isTLS ? try? context.pipeline.syncOperations.nioSSL_peerCertificate() : nil
        let request = ServerRequest(
            method: head.method.rawValue, target: head.uri, headers: head.headers.map { ($0.name, $0.value) },
            clientAddress: clientAddress, isTLS: isTLS, hasClientCertificate: certificate != nil)
        let body = RequestBody(isKept: server.handler.needsBody(of: request), server: server, limits: settings.limits)
        phase = .readingRequestBody(
            IncomingRequest(head: head, request: request, body: body, startedAt: server.time.now))
        let declared = head.headers.first(name: "content-length").flatMap { Int($0) } ?? 0
        if declared > settings.limits.maximumBodySize { return sendErrorPageAndClose(status: 413, context) }
        setTimeout(context, isIdle: true, settings.limits.bodyTimeout)
        if Self.isHTTP11(head), head.headers.first(name: "expect")?.lowercased() == "100-continue" {
            write(Array("HTTP/1.1 100 Continue\r\n\r\n".utf8), context, promise: nil)
        }
    }

    private func appendBodyChunk(_ piece: ByteBuffer, _ context: ChannelHandlerContext) {
        guard case .readingRequestBody(let incoming) = phase, let status = incoming.body.append(piece) else { return }
        sendErrorPageAndClose(status: status, context)
    }

    private func dispatchCompleteRequest(_ context: ChannelHandlerContext) {
        guard case .readingRequestBody(let incoming) = phase else { return }
        phase = .responding(incoming)
        var request = incoming.request
        request.body = incoming.body.bytes
        if let response = server.handler.immediateResponse(to: request) {
            sendResponse(response, to: incoming, context)
            return
        }
        setTimeout(context, isIdle: false, Self.unlimitedTimeout)
        let handler = server.handler
        let promise = context.eventLoop.makePromise(of: ServerResponse.self)
        promise.completeWithTask { [request] in await handler.respond(request) }
        promise.futureResult.assumeIsolated().whenSuccess { response in
            guard case .responding = self.phase else { return }
            self.sendResponse(response, to: incoming, context)
            self.processPendingInput(context)
        }
    }

    // MARK: Responses

    private func sendResponse(
        _ response: ServerResponse, to incoming: IncomingRequest, _ context: ChannelHandlerContext
    ) {
        let head = incoming.head
        var response = response
        // A response to HEAD has neither a body nor headers (API-015).
        if head.method == .HEAD { response.shape = .bareStatus }
        // Keep the connection open after a response without headers only for an HTTP/1.1 client. An HTTP/1.0 client
        // cannot tell that the response has ended until the connection closes.
        let canKeep = response.shape == .headersAndBody || response.shape == .bareStatus && Self.isHTTP11(head)
        let keepsAlive =
            head.isKeepAlive && canKeep && response.stream == nil && !hasClientClosedInput && !server.isStopping
        let bytes = settings.writer.bytes(
            response, isHTTP11: Self.isHTTP11(head), closes: !keepsAlive && Self.isHTTP11(head),
            date: server.time.wallTime)
        if let stream = response.stream {
            return send(stream, after: bytes, waitsForClient: response.pausesStreamForSlowClient, context)
        }
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { result in
            guard case .success = result, keepsAlive else { return self.closeConnection(context) }
            self.waitForNextRequest(context)
        }
        setTimeout(context, isIdle: false, settings.limits.writeTimeout)
        if !keepsAlive, !isTLS { corkUntilClosed(context) }
        write(bytes, context, promise: promise)
        settings.log.debug(
            """
            API thread: \(clientAddress) - - "\(head.method.rawValue) \(head.uri) HTTP/\(head.version.major).\
            \(head.version.minor)" \(response.status) - latency: \
            \(Self.milliseconds(server.time.now - incoming.startedAt)) ms
            """)
    }

    /// Sets TCP_CORK, so that the end of the response and the TCP FIN share one packet, which saves CPU time. Do not
    /// use this with TLS. The TLS shutdown waits for the client, while the client waits for the response that TCP_CORK
    /// is delaying.
    private func corkUntilClosed(_ context: ChannelHandlerContext) {
        try? context.channel.syncOptions?.setOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_CORK)), value: 1)
    }

    /// Sends a streaming response chunk by chunk until the stream ends or the connection closes. The connection counts
    /// as idle, so the server can close it at the connection limit or at shutdown.
    private func send(
        _ stream: AsyncStream<[UInt8]>, after head: [UInt8], waitsForClient: Bool, _ context: ChannelHandlerContext
    ) {
        let channel = context.channel
        setTimeout(context, isIdle: true, Self.unlimitedTimeout)
        write(head, context, promise: nil)
        phase = .streaming(
            Task {
                for await piece in stream {
                    if waitsForClient {
                        guard (try? await channel.writeAndFlush(ByteBuffer(bytes: piece)).get()) != nil else { break }
                        continue
                    }
                    // Stop if the client is not reading, because the server would have to buffer the data.
                    guard channel.isWritable else { break }
                    channel.writeAndFlush(ByteBuffer(bytes: piece), promise: nil)
                }
                channel.close(promise: nil)
            })
        pendingInput.removeAll()
        if isReadDeferred { resumeReading(context) }
    }

    private static func isHTTP11(_ head: HTTPRequestHead) -> Bool {
        head.version.major == 1 && head.version.minor >= 1
    }

    private static func milliseconds(_ duration: Duration) -> String {
        let microseconds = max(0, duration.inNanoseconds / 1000)
        return "\(microseconds / 1000).\(Int(microseconds % 1000).zeroPadded(3))"
    }

    private func waitForNextRequest(_ context: ChannelHandlerContext) {
        guard case .responding = phase else { return }
        phase = .awaitingRequest
        setTimeout(context, isIdle: true, settings.limits.idleTimeout)
        processPendingInput(context)
        if isReadDeferred, case .awaitingRequest = phase { resumeReading(context) }
        if isReadDeferred, case .readingRequestBody = phase { resumeReading(context) }
        if hasClientClosedInput, case .awaitingRequest = phase { context.close(promise: nil) }
    }

    private func resumeReading(_ context: ChannelHandlerContext) {
        isReadDeferred = false
        context.read()
    }

    /// Responds to a malformed, oversized or timed-out request with an error page, and closes the connection.
    private func sendErrorPageAndClose(status: Int, _ context: ChannelHandlerContext) {
        if case .closing = phase { return }
        phase = .closing
        let bytes = settings.writer.bytes(
            .errorPage(status), isHTTP11: true, closes: true, date: server.time.wallTime)
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { _ in self.closeOutputAndDiscardInput(context) }
        setTimeout(context, isIdle: false, settings.limits.writeTimeout)
        write(bytes, context, promise: promise)
    }

    private func closeConnection(_ context: ChannelHandlerContext) {
        phase = .closing
        if pendingInput.isEmpty, !isReadDeferred {
            context.close(promise: nil)
        } else {
            closeOutputAndDiscardInput(context)
        }
    }

    /// Closes only the output and discards input for a short time. A full close with unread input would make the kernel
    /// reset the connection, and the client might never see the response.
    private func closeOutputAndDiscardInput(_ context: ChannelHandlerContext) {
        guard context.channel.isActive else { return }
        phase = .closing
        pendingInput.removeAll()
        isReadDeferred = false
        context.close(mode: .output, promise: nil)
        setTimeout(context, isIdle: true, .seconds(1))
        context.read()
    }

    private func write(_ bytes: [UInt8], _ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        context.writeAndFlush(Self.wrapOutboundOut(context.channel.allocator.buffer(bytes: bytes)), promise: promise)
    }

    /// A timeout of one year, used for connection phases that must not time out. The request handler has its own
    /// deadlines, and a PostgreSQL restart can take hours.
    private static let unlimitedTimeout: Duration = .seconds(86_400 * 365)

    private func setTimeout(_ context: ChannelHandlerContext, isIdle: Bool, _ timeout: Duration) {
        server.connections.update(context.channel, isIdle: isIdle, until: server.time.now + timeout)
    }
}
