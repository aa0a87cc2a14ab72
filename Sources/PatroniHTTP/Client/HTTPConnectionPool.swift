// The HTTP connection pool. Each pool uses one set of client certificates, so renewed certificates require a new pool.

import NIOCore
import NIOHTTP1
import NIOSSL
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

/// Connection settings that do not change when certificates are renewed.
struct ConnectionOptions: Sendable {
    /// Maps host names to fixed addresses. For these host names the client connects to the given address without a DNS
    /// lookup.
    var addressOverrides: [String: String]
    /// Whether a server certificate issued for the fixed address in `addressOverrides` is accepted, in addition to a
    /// certificate issued for the host name.
    var acceptsCertificateForOverrideAddress: Bool
    /// The maximum time that a connection can be idle and still be reused. HTTP servers close idle connections after a
    /// minute or more.
    var maximumIdleTime: Duration
    var dnsCache: DNSCache
}

/// A pool of HTTP connections that have the same TLS settings. The connections are closed when the last reference to
/// the pool is released.
final class HTTPConnectionPool: Sendable {
    private struct State {
        /// All open connections, so that they can be closed with the pool.
        var openConnections: [ObjectIdentifier: any Channel] = [:]
        /// The connections that are available for reuse, the most recently used last.
        var idleConnections: [Origin: [(channel: any Channel, since: NIODeadline)]] = [:]
        var isClosed = false
    }

    let options: ConnectionOptions
    let tls: ClientTLSSettings
    /// The metadata of the certificate files when they were loaded, used to detect renewed files.
    let certificateFileStamps: [FileStamp?]
    private let tlsConfiguration: TLSConfiguration
    /// The TLS context. It is created on the first TLS request, because loading the system CAs takes time and memory.
    private let tlsContext = Mutex<NIOSSLContext?>(nil)
    private let state = Mutex(State())

    /// Reads the certificates. This call blocks.
    init(_ tls: ClientTLSSettings, _ options: ConnectionOptions) throws(HTTPFailure) {
        self.tls = tls
        self.options = options
        // Record the file metadata before reading the files, so that a change in between is detected at the next check.
        certificateFileStamps = FileStamp.stamps(of: tls.files)
        tlsConfiguration = try TLSConfiguration(tls)
        if tls.identity != nil {
            // Create the TLS context now to verify that the certificate and key match. They can be mismatched briefly
            // during a renewal.
            do { _ = try makeContext() } catch {
                throw .tlsFailed(
                    """
                    could not load client certificate "\(tls.identity?.certificateFile ?? "")" and its private \
                    key: \(error)
                    """
                )
            }
        }
    }

    /// Creates and caches the TLS context. This call blocks.
    private func makeContext() throws -> NIOSSLContext {
        let made = try NIOSSLContext(configuration: tlsConfiguration)
        tlsContext.withLock { $0 = made }
        return made
    }

    deinit { close() }

    func close() {
        let all = state.withLock { state in
            state.isClosed = true
            defer { (state.openConnections, state.idleConnections) = ([:], [:]) }
            return Array(state.openConnections.values)
        }
        for channel in all { channel.close(promise: nil) }
    }

    // MARK: Requests

    /// Sends a request and waits for the complete response. If `maximumBody` is nil, it returns once the headers have
    /// arrived, and the body is streamed.
    func perform(
        _ request: HTTPRequest, by deadline: NIODeadline, maximumBody: Int?
    ) async throws(HTTPFailure) -> HTTPExchange.Response {
        let target = request.redactedURL
        guard let address = RequestAddress(request.url) else {
            throw .cannotConnect("\(target): invalid URL")
        }
        let origin = address.origin
        let early = ConnectionSetupError()
        func run(on channel: any Channel, by deadline: NIODeadline) async throws -> HTTPExchange.Response {
            let exchange = HTTPExchange(
                head: HTTPRequestHead(request, to: address), body: request.body, targetDescription: target,
                deadline: deadline,
                maximumBodySize: maximumBody, responsePromise: channel.eventLoop.makePromise(),
                returnConnectionToPool: { [weak self] channel in
                    if let self { returnToPool(channel, for: origin) } else { channel.close(promise: nil) }
                })
            return try await Self.run(exchange, on: channel, early)
        }
        do {
            if let idle = takeIdle(origin) {
                do { return try await run(on: idle, by: deadline) } catch {
                    // If a reused connection was broken, retry an idempotent request on a new connection. The server or
                    // a firewall can close an idle connection just as it is reused.
                    guard case .connectionBroken = HTTPFailure(error, target: target), !Task.isCancelled else {
                        throw error
                    }
                    closeIdle(origin)
                    guard request.isIdempotent, !state.withLock({ $0.isClosed }) else { throw error }
                }
            }
            let opened = try await connect(to: origin, for: request, by: deadline, early)
            register(opened.channel)
            return try await run(on: opened.channel, by: opened.deadline)
        } catch {
            throw Task.isCancelled
                ? .timedOut("\(target): the request was cancelled") : HTTPFailure(error, target: target)
        }
    }

    private static func run(
        _ exchange: HTTPExchange, on channel: any Channel, _ early: ConnectionSetupError
    ) async throws -> HTTPExchange.Response {
        channel.writeAndFlush(exchange).whenFailure { error in
            exchange.responsePromise.fail(early.error.withLock { $0 } ?? error)
            channel.close(promise: nil)
        }
        return try await withTaskCancellationHandler {
            try await exchange.responsePromise.futureResult.get()
        } onCancel: {
            channel.close(promise: nil)
        }
    }

    private func connect(
        to origin: Origin, for request: HTTPRequest, by deadline: NIODeadline, _ early: ConnectionSetupError
    ) async throws -> (channel: any Channel, deadline: NIODeadline) {
        let context: NIOSSLContext? =
            if origin.isSecure {
                if let made = tlsContext.withLock({ $0 }) { made } else { try await offPool { try self.makeContext() } }
            } else { nil }
        let host = options.addressOverrides[origin.host] ?? origin.host
        let accepted = options.acceptsCertificateForOverrideAddress ? [origin.host, host] : [origin.host]
        let names = tls.checksHostName ? accepted : []
        let target = request.redactedURL
        let connector = TCPConnector(dnsCache: options.dnsCache, port: origin.port, targetDescription: target) {
            channel in
            let pipeline = channel.pipeline.syncOperations
            if let context {
                try pipeline.addHandler(
                    NIOSSLClientHandler.verifying(names, host: origin.host, target: target, context: context))
            }
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(ExchangeHandler(isSecure: origin.isSecure, early))
        }
        return try await connector.connect(
            to: host, by: deadline, lookupAllowance: .nanoseconds(request.maximumDeadlineExtensionForDNS.inNanoseconds))
    }

    // MARK: Pooled connections

    private func register(_ channel: any Channel) {
        let key = ObjectIdentifier(channel)
        let isClosed = state.withLock { state in
            if !state.isClosed { state.openConnections[key] = channel }
            return state.isClosed
        }
        if isClosed { return channel.close(promise: nil) }
        channel.closeFuture.whenComplete { [weak self] _ in
            self?.state.withLock { state in
                state.openConnections[key] = nil
                for origin in state.idleConnections.keys {
                    state.idleConnections[origin]?.removeAll { $0.channel === channel }
                }
            }
        }
    }

    private func returnToPool(_ channel: any Channel, for origin: Origin) {
        state.withLock { state in
            if !state.isClosed { state.idleConnections[origin, default: []].append((channel, .now())) }
        }
    }

    /// Closes all idle connections to a server. Call this after one connection was found broken, because the older
    /// connections are probably broken too.
    private func closeIdle(_ origin: Origin) {
        let idle = state.withLock { $0.idleConnections.removeValue(forKey: origin) } ?? []
        for connection in idle { connection.channel.close(promise: nil) }
    }

    private func takeIdle(_ origin: Origin) -> (any Channel)? {
        let oldest: NIODeadline = .now() - TimeAmount.nanoseconds(options.maximumIdleTime.inNanoseconds)
        let (found, stale) = state.withLock { state in
            var waiting = state.idleConnections[origin] ?? []
            let stale = waiting.filter { $0.since < oldest }.map(\.channel)
            waiting.removeAll { $0.since < oldest || !$0.channel.isActive }
            let found = waiting.popLast()?.channel
            state.idleConnections[origin] = waiting
            return (found, stale)
        }
        for channel in stale { channel.close(promise: nil) }
        return found
    }
}

extension HTTPRequestHead {
    fileprivate init(_ request: HTTPRequest, to address: RequestAddress) {
        self.init(version: .http1_1, method: HTTPMethod(rawValue: request.method.rawValue), uri: address.path)
        headers.add(name: "Host", value: address.hostHeaderValue)
        for (name, value) in request.headers { headers.replaceOrAdd(name: name, value: value) }
        switch request.method {
        case .post, .put, .patch: headers.add(name: "Content-Length", value: "\(request.body?.count ?? 0)")
        case .get, .head, .options, .delete:
            if let body = request.body { headers.add(name: "Content-Length", value: "\(body.count)") }
        }
    }
}
