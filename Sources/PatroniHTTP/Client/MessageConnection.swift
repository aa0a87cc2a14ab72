// Connections that carry length-prefixed messages in both directions, as in ZooKeeper's protocol.

import NIOCore
import NIOSSL
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import Synchronization

/// Opens TCP connections that carry length-prefixed messages. Each new connection uses the current contents of the
/// certificate files.
package final class MessageConnector: Sendable {
    private struct Certificates {
        var stamps: [FileStamp?]
        var context: NIOSSLContext
    }

    private let settings: ClientTLSSettings?
    private let cachedCertificates = Mutex<Certificates?>(nil)

    /// If `tls` is nil, connections are unencrypted. Throws if a certificate or key is unusable.
    package init(tls: ClientTLSSettings?) throws(HTTPFailure) {
        settings = tls
        _ = try context()
    }

    /// Opens a connection. The closure is called with each incoming message in order. When the connection closes, the
    /// closure is called with a failure that gives the reason.
    package func open(
        to endpoint: Endpoint, by deadline: Moment, time: any TimeSource,
        _ take: @escaping @Sendable (Result<[UInt8], HTTPFailure>) -> Void
    ) async throws(HTTPFailure) -> MessageConnection {
        let context = try await offPool { () throws(HTTPFailure) in try self.context() }
        let timeout = TimeAmount.nanoseconds(max(1, (deadline - time.now).inNanoseconds))
        let names = settings?.checksHostName == true ? [endpoint.host] : []
        let connector = TCPConnector(port: endpoint.port, targetDescription: "\(endpoint)") { channel in
            let pipeline = channel.pipeline.syncOperations
            if let context {
                try pipeline.addHandler(
                    NIOSSLClientHandler.verifying(names, host: endpoint.host, target: "\(endpoint)", context: context))
            }
            try pipeline.addHandler(MessageReader(endpoint, take))
        }
        do {
            return MessageConnection(
                channel: try await connector.connect(to: endpoint.host, by: .now() + timeout).channel)
        } catch {
            throw HTTPFailure(error, target: "\(endpoint)")
        }
    }

    /// Returns the TLS context, which is reloaded if the files have changed. This call blocks.
    private func context() throws(HTTPFailure) -> NIOSSLContext? {
        guard let settings else { return nil }
        let stamps = FileStamp.stamps(of: settings.files)
        let last = cachedCertificates.withLock { $0 }
        if let last, last.stamps == stamps { return last.context }
        do {
            let context = try NIOSSLContext(configuration: TLSConfiguration(settings))
            cachedCertificates.withLock { $0 = Certificates(stamps: stamps, context: context) }
            return context
        } catch {
            // The files are probably being replaced, so keep using the previous certificate.
            if let last { return last.context }
            throw (error as? HTTPFailure) ?? .tlsFailed("could not load the TLS certificate and private key: \(error)")
        }
    }
}

/// An open connection.
package struct MessageConnection: Sendable {
    fileprivate let channel: any Channel

    package func send(_ messages: [[UInt8]]) {
        var buffer = ByteBuffer()
        for message in messages {
            buffer.writeInteger(UInt32(message.count))
            buffer.writeBytes(message)
        }
        channel.writeAndFlush(buffer, promise: nil)
    }

    package func close() { channel.close(promise: nil) }
}

/// Splits the incoming bytes into messages.
private final class MessageReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let endpoint: Endpoint
    private let onMessage: @Sendable (Result<[UInt8], HTTPFailure>) -> Void
    private var buffer = ByteBuffer()
    private var failure: HTTPFailure?
    private static let maximumMessageSize: UInt32 = 64 << 20

    init(_ endpoint: Endpoint, _ onMessage: @escaping @Sendable (Result<[UInt8], HTTPFailure>) -> Void) {
        self.endpoint = endpoint
        self.onMessage = onMessage
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var arrived = Self.unwrapInboundIn(data)
        buffer.writeBuffer(&arrived)
        while let length = buffer.getInteger(at: buffer.readerIndex, as: UInt32.self) {
            if length > Self.maximumMessageSize {
                failure = .connectionBroken("\(endpoint): received an invalid message (the length exceeds the limit)")
                return context.close(promise: nil)
            }
            guard buffer.readableBytes >= 4 + Int(length) else { break }
            buffer.moveReaderIndex(forwardBy: 4)
            onMessage(.success(buffer.readBytes(length: Int(length)) ?? []))
        }
        buffer.discardReadBytes()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        failure = failure ?? HTTPFailure(error, target: "\(endpoint)")
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        onMessage(.failure(failure ?? .connectionBroken("\(endpoint): the connection was closed")))
    }
}
