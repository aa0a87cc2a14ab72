// For the server's tests: a handler that does what the path says, and a client that sends exactly the bytes it is told.

import Logging
import NIOCore
import NIOPosix
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization
import TestSupport
import Testing

/// `/at-once…` is answered on the event loop, `/bare` with a bare status, `/held` when ``release()`` was called,
/// everything else after a short while.
final class EchoHandler: RequestHandler {
    private let isReleased = Mutex(false)
    private let holding = Atomic(0)

    /// Until so many requests for `/held` have come.
    func waitUntilHeld(_ count: Int) async throws {
        try await eventually("\(count) requests are held", within: .seconds(60), every: .milliseconds(5)) {
            holding.load(ordering: .relaxed) >= count
        }
    }

    func release() { isReleased.withLock { $0 = true } }

    func immediateResponse(to request: ServerRequest) -> ServerResponse? {
        if request.path == "/bare" { return .bareStatus(200) }
        return request.path.hasPrefix("/at-once") ? echo(request) : nil
    }

    func respond(_ request: ServerRequest) async -> ServerResponse {
        if request.path == "/held" { holding.add(1, ordering: .relaxed) }
        let deadline = SystemClock().now + .seconds(60)
        repeat {
            await pause(.milliseconds(20))
        } while request.path == "/held" && !isReleased.withLock { $0 }
            && SystemClock().now < deadline
        return echo(request)
    }

    private func echo(_ request: ServerRequest) -> ServerResponse {
        let certificate = request.hasClientCertificate ? " with certificate" : ""
        return .text(
            200,
            "\(request.method) \(request.path) \(request.body.count) bytes from \(request.clientAddress)\(certificate)."
        )
    }
}

/// A server on a free port of the loopback address.
struct Rig {
    let handler = EchoHandler()
    let server: HTTPServer
    let port: Int

    init(
        lookingEvery pause: Duration = .seconds(10), _ change: (inout ServerOptions) -> Void = { _ in }
    ) async throws {
        var options = ServerOptions(listen: Endpoint(host: "127.0.0.1", port: 0))
        change(&options)
        server = HTTPServer(handler: handler, log: Logger(label: "test"), checkingFilesEvery: pause)
        try await server.apply(options)
        port = await server.port ?? 0
    }

    func stop() async { await server.stop(by: SystemClock().now + .seconds(2)) }
}

func pause(_ duration: Duration) async { await SystemClock().sleep(until: SystemClock().now + duration) }

func withServer(
    lookingEvery pause: Duration = .seconds(10), _ change: (inout ServerOptions) -> Void = { _ in },
    _ body: (Rig) async throws -> Void
) async throws {
    let rig = try await Rig(lookingEvery: pause, change)
    do { try await body(rig) } catch {
        await rig.stop()
        throw error
    }
    await rig.stop()
}

/// A TCP connection under full control.
final class RawClient: Sendable {
    private struct Received {
        var bytes: [UInt8] = []
        var isClosed = false
    }

    private final class Collector: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        let received = Mutex(Received())

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let bytes = Array(unwrapInboundIn(data).readableBytesView)
            received.withLock { $0.bytes += bytes }
        }
        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            if let event = event as? ChannelEvent, event == .inputClosed { received.withLock { $0.isClosed = true } }
        }
        func channelInactive(context: ChannelHandlerContext) { received.withLock { $0.isClosed = true } }
        func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
    }

    private let collector = Collector()
    private let channel: any Channel

    init(_ port: Int, host: String = "127.0.0.1") async throws {
        let collector = collector
        channel = try await ClientBootstrap(group: PatroniEventLoop.shared)
            .channelOption(.allowRemoteHalfClosure, value: true)
            .channelInitializer { $0.pipeline.addHandler(collector) }
            .connect(host: host, port: port).get()
    }

    func send(_ text: String) async throws { try await channel.writeAndFlush(ByteBuffer(string: text)) }
    /// Sends without waiting: the server may have stopped reading.
    func push(_ text: String) { channel.writeAndFlush(ByteBuffer(string: text), promise: nil) }
    func push(_ bytes: [UInt8]) { channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil) }
    func finishSending() async throws { try await channel.close(mode: .output) }
    func close() { channel.close(promise: nil) }

    var text: String { collector.received.withLock { String(decoding: $0.bytes, as: UTF8.self) } }
    var isClosed: Bool { collector.received.withLock { $0.isClosed } }

    /// Returns the received text once it satisfies `enough`.
    @discardableResult
    func wait(file: String = #fileID, line: Int = #line, for enough: (String) -> Bool) async throws -> String {
        try await eventually(
            "more than: \(text)", within: .seconds(60), every: .milliseconds(5), file: file, line: line
        ) { enough(text) }
        return text
    }

    /// Returns everything that was received before the connection closed.
    func waitForEnd(file: String = #fileID, line: Int = #line) async throws -> String {
        try await wait(file: file, line: line) { _ in isClosed }
    }
}

extension String {
    func count(of part: String) -> Int { ranges(of: part).count }
    var statusLine: String { String(prefix { $0 != "\r\n" && $0 != "\r" }) }
}
