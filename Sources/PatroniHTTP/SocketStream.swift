// A plain TCP or Unix socket connection that is closed at a deadline.

import Glibc
import NIOCore
import NIOPosix
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

package enum SocketError: Error, Equatable, CustomStringConvertible {
    /// No process accepts connections at the address, but its host is up.
    case notListening(String)
    case closedByPeer
    case timedOut
    case failed(String)

    package var description: String {
        switch self {
        case .notListening(let address): "could not connect to \(address): no process is listening"
        case .closedByPeer: "the connection was closed"
        case .timedOut: "the connection timed out"
        case .failed(let reason): reason
        }
    }

    fileprivate init(_ error: any Error, address: String) {
        switch (error as? IOError)?.errnoCode {
        case ECONNREFUSED, ENOENT: self = .notListening(address)
        case ECONNRESET, EPIPE: self = .closedByPeer
        default: self = .failed("could not reach \(address): \(error)")
        }
    }
}

/// Only one task reads at a time. Call ``close()`` when the connection is no longer needed.
package final class SocketStream {
    /// A connection that no task reads yet.
    package struct Connection: Sendable {
        fileprivate let channel: any Channel
        fileprivate let input: AsyncStream<Result<[UInt8], SocketError>>

        package var peerAddress: String? { channel.remoteAddress?.ipAddress.flatMap { IPAddress($0)?.description } }
    }

    private static let maximumLineLength = 1 << 16

    private let channel: any Channel
    private let expiry: Scheduled<Void>
    private var input: AsyncStream<Result<[UInt8], SocketError>>.Iterator
    private var buffer: [UInt8] = []

    package init(_ connection: Connection, lifetime: Duration) {
        (channel, input) = (connection.channel, connection.input.makeAsyncIterator())
        expiry = channel.eventLoop.scheduleTask(in: TimeAmount(lifetime)) { [channel] in
            channel.pipeline.fireErrorCaught(SocketError.timedOut)
        }
    }

    /// With `detectsHostFailure`, a read fails one to two seconds after the peer's host has failed.
    package static func connect(
        to server: Endpoint, from source: String? = nil, within timeout: Duration, lifetime: Duration,
        detectsHostFailure: Bool = false
    ) async throws(SocketError) -> SocketStream {
        var bootstrap = ClientBootstrap(group: PatroniEventLoop.shared).connectTimeout(TimeAmount(timeout))
        if detectsHostFailure {
            bootstrap = bootstrap.channelOption(.socketOption(.so_keepalive), value: 1)
            for option in [TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT] {
                bootstrap = bootstrap.channelOption(.tcpOption(NIOBSDSocket.Option(rawValue: option)), value: 1)
            }
        }
        do {
            if let source { bootstrap = bootstrap.bind(to: try SocketAddress(ipAddress: source, port: 0)) }
            let address = try SocketAddress(ipAddress: server.host, port: server.port)
            return SocketStream(try await bootstrap.connect(to: address, channelInitializer: adopt), lifetime: lifetime)
        } catch { throw SocketError(error, address: "\(server)") }
    }

    package static func connect(to path: FilePath, lifetime: Duration) async throws(SocketError) -> SocketStream {
        do {
            let connection = try await ClientBootstrap(group: PatroniEventLoop.shared)
                .connectTimeout(TimeAmount(lifetime))
                .connect(unixDomainSocketPath: path.string, channelInitializer: adopt)
            return SocketStream(connection, lifetime: lifetime)
        } catch { throw SocketError(error, address: "\"\(path)\"") }
    }

    /// Accepts connections until the process exits. Without a host, it listens on all addresses.
    package static func listen(on host: String?, port: Int, accept: @escaping @Sendable (Connection) -> Void)
        async throws(SocketError)
    {
        let bootstrap = ServerBootstrap(group: PatroniEventLoop.shared)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { adopt($0).map(accept) }
        do {
            if host == nil, (try? await bootstrap.bind(host: "::", port: port).get()) != nil { return }
            _ = try await bootstrap.bind(host: host ?? "0.0.0.0", port: port).get()
        } catch {
            let reason = (error as? IOError).map { "\(Errno($0.errnoCode))" } ?? "\(error)"
            throw .failed("could not listen on port \(port): \(reason)")
        }
    }

    @Sendable private static func adopt(_ channel: any Channel) -> EventLoopFuture<Connection> {
        channel.eventLoop.makeCompletedFuture {
            let (input, continuation) = AsyncStream<Result<[UInt8], SocketError>>.makeStream()
            try channel.pipeline.syncOperations.addHandler(Reader(continuation))
            return Connection(channel: channel, input: input)
        }
    }

    /// Returns when the kernel has accepted the bytes.
    package func write(_ bytes: some Sequence<UInt8>, isolation: isolated (any Actor)? = #isolation)
        async throws(SocketError)
    {
        do { try await channel.writeAndFlush(ByteBuffer(bytes: bytes)).get() } catch { throw .closedByPeer }
    }

    package func read(_ count: Int, isolation: isolated (any Actor)? = #isolation) async throws(SocketError) -> [UInt8]
    {
        while buffer.count < count { try await receive() }
        defer { buffer.removeFirst(count) }
        return Array(buffer.prefix(count))
    }

    package func readLine(isolation: isolated (any Actor)? = #isolation) async throws(SocketError) -> String {
        while true {
            if let end = buffer.firstIndex(of: UInt8(ascii: "\n")) {
                return String(decoding: try await read(end + 1).dropLast(), as: UTF8.self)
            }
            guard buffer.count < Self.maximumLineLength else { throw .failed("the line is too long") }
            try await receive()
        }
    }

    /// Discards all input, and returns why the connection has ended.
    package func waitForEnd(isolation: isolated (any Actor)? = #isolation) async -> SocketError {
        while true {
            buffer = []
            do throws(SocketError) { try await receive() } catch { return error }
        }
    }

    package func close() {
        expiry.cancel()
        channel.close(promise: nil)
    }

    private func receive(isolation: isolated (any Actor)? = #isolation) async throws(SocketError) {
        guard let result = await input.next(isolation: isolation) else { throw .timedOut }
        buffer += try result.get()
    }
}

extension SocketStream {
    /// Returns nil if the server accepts a connection.
    package static func probe(_ server: Endpoint, within timeout: Duration) async -> SocketError? {
        do throws(SocketError) { try await connect(to: server, within: timeout, lifetime: timeout).close() } catch {
            return error
        }
        return nil
    }
}

private final class Reader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    /// A peer that sends more is not PgBouncer or a member, and must not exhaust the memory.
    private static let maximumByteCount = 64 << 20

    private let input: AsyncStream<Result<[UInt8], SocketError>>.Continuation
    private var byteCount = 0

    init(_ input: AsyncStream<Result<[UInt8], SocketError>>.Continuation) { self.input = input }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Array(unwrapInboundIn(data).readableBytesView)
        byteCount += bytes.count
        if byteCount > Self.maximumByteCount { return end(context, with: .failed("the response is too long")) }
        input.yield(.success(bytes))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        end(context, with: error as? SocketError ?? SocketError(error, address: "the peer"))
    }

    func channelInactive(context: ChannelHandlerContext) { end(context, with: .closedByPeer) }

    private func end(_ context: ChannelHandlerContext, with error: SocketError) {
        input.yield(.failure(error))
        input.finish()
        context.close(promise: nil)
    }
}
