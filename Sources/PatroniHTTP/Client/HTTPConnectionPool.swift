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
    var acceptsAddressCertificates: Bool
    /// The maximum time that a connection can be idle and still be reused. HTTP servers close idle connections after a
    /// minute or more.
    var idleLimit: Duration
    var hostCache: HostCache
}

/// Pooled connections that share their TLS settings. Each user holds a reference, and releasing the last one closes the
/// connections.
final class HTTPConnectionPool: Sendable {
    private struct State {
        /// All open connections, so that they can be closed with the pool.
        var open: [ObjectIdentifier: any Channel] = [:]
        /// The connections that are available for reuse, the most recently used last.
        var idle: [Origin: [(channel: any Channel, since: NIODeadline)]] = [:]
        var isClosed = false
    }

    let options: ConnectionOptions
    let tls: ClientTLSSettings
    /// The state of the certificate files when they were read.
    let certificateFileStamps: [FileStamp?]
    private let settings: TLSConfiguration
    /// The TLS context. It is created on the first TLS request, because loading the system CAs takes time and memory.
    private let context = Mutex<NIOSSLContext?>(nil)
    private let state = Mutex(State())

    /// Reads the certificates. This call blocks.
    init(_ tls: ClientTLSSettings, _ options: ConnectionOptions) throws(HTTPFailure) {
        self.tls = tls
        self.options = options
        // Record the file metadata before reading the files, so that a change in between is detected at the next check.
        certificateFileStamps = FileStamp.all(tls.files)
        settings = try TLSConfiguration(tls)
        if tls.identity != nil {
            // Create the TLS context now to check that the certificate and key match. They can differ while the files
            // are being replaced.
            do { _ = try makeContext() } catch {
                throw .tls(
                    "client certificate \(tls.identity?.certificateFile ?? "") and its key can't be used: \(error)")
            }
        }
    }

    /// Creates and caches the TLS context. This call blocks.
    private func makeContext() throws -> NIOSSLContext {
        let made = try NIOSSLContext(configuration: settings)
        context.withLock { $0 = made }
        return made
    }

    deinit { close() }

    func close() {
        let all = state.withLock { state in
            state.isClosed = true
            defer { (state.open, state.idle) = ([:], [:]) }
            return Array(state.open.values)
        }
        for channel in all { channel.close(promise: nil) }
    }

    // MARK: Requests

    /// Sends a request and waits for the complete response, or only for its head if `maximumBody` is nil.
    func perform(
        _ request: HTTPRequest, by deadline: NIODeadline, maximumBody: Int?
    ) async throws(HTTPFailure) -> Exchange.Response {
        let target = request.target
        guard let address = RequestAddress(request.url) else {
            throw .cannotConnect("\(target): not a valid address")
        }
        let origin = address.origin
        let early = EarlyFailure()
        func run(on channel: any Channel, by deadline: NIODeadline) async throws -> Exchange.Response {
            let exchange = Exchange(
                head: HTTPRequestHead(request, to: address), body: request.body, target: target, deadline: deadline,
                maximumBody: maximumBody, responsePromise: channel.eventLoop.makePromise(),
                release: { [weak self] channel in
                    if let self { returnToPool(channel, for: origin) } else { channel.close(promise: nil) }
                })
            return try await Self.run(exchange, on: channel, early)
        }
        do {
            if let idle = takeIdle(origin) {
                do { return try await run(on: idle, by: deadline) } catch {
                    // If a reused connection was broken, retry an idempotent request on a new connection. The server or
                    // a firewall can close an idle connection just as it is reused.
                    guard case .broken = HTTPFailure(error, target: target), !Task.isCancelled else { throw error }
                    closeIdle(origin)
                    guard request.isIdempotent, !state.withLock({ $0.isClosed }) else { throw error }
                }
            }
            let opened = try await connect(to: origin, for: request, by: deadline, early)
            register(opened.channel)
            return try await run(on: opened.channel, by: opened.deadline)
        } catch {
            throw Task.isCancelled ? .timedOut("\(target): cancelled") : HTTPFailure(error, target: target)
        }
    }

    private static func run(
        _ exchange: Exchange, on channel: any Channel, _ early: EarlyFailure
    ) async throws -> Exchange.Response {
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
        to origin: Origin, for request: HTTPRequest, by deadline: NIODeadline, _ early: EarlyFailure
    ) async throws -> (channel: any Channel, deadline: NIODeadline) {
        let context: NIOSSLContext? =
            if origin.isSecure {
                if let made = context.withLock({ $0 }) { made } else { try await offPool { try self.makeContext() } }
            } else { nil }
        let host = options.addressOverrides[origin.host] ?? origin.host
        let accepted = options.acceptsAddressCertificates ? [origin.host, host] : [origin.host]
        let names = tls.checksHostName ? accepted : []
        let target = request.target
        let connector = TCPConnector(hostCache: options.hostCache, port: origin.port, target: target) { channel in
            let pipeline = channel.pipeline.syncOperations
            if let context {
                try pipeline.addHandler(
                    NIOSSLClientHandler.verifying(names, host: origin.host, target: target, context: context))
            }
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(ExchangeHandler(isSecure: origin.isSecure, early))
        }
        return try await connector.connect(
            to: host, by: deadline, lookupAllowance: .nanoseconds(request.maximumDNSDelay.inNanoseconds))
    }

    // MARK: Pooled connections

    private func register(_ channel: any Channel) {
        let key = ObjectIdentifier(channel)
        let isClosed = state.withLock { state in
            if !state.isClosed { state.open[key] = channel }
            return state.isClosed
        }
        if isClosed { return channel.close(promise: nil) }
        channel.closeFuture.whenComplete { [weak self] _ in
            self?.state.withLock { state in
                state.open[key] = nil
                for origin in state.idle.keys { state.idle[origin]?.removeAll { $0.channel === channel } }
            }
        }
    }

    private func returnToPool(_ channel: any Channel, for origin: Origin) {
        state.withLock { state in
            if !state.isClosed { state.idle[origin, default: []].append((channel, .now())) }
        }
    }

    /// Closes all idle connections to a server. If one of them is broken, the older ones probably are too.
    private func closeIdle(_ origin: Origin) {
        let idle = state.withLock { $0.idle.removeValue(forKey: origin) } ?? []
        for connection in idle { connection.channel.close(promise: nil) }
    }

    private func takeIdle(_ origin: Origin) -> (any Channel)? {
        let oldest: NIODeadline = .now() - TimeAmount.nanoseconds(options.idleLimit.inNanoseconds)
        let (found, stale) = state.withLock { state in
            var waiting = state.idle[origin] ?? []
            let stale = waiting.filter { $0.since < oldest }.map(\.channel)
            waiting.removeAll { $0.since < oldest || !$0.channel.isActive }
            let found = waiting.popLast()?.channel
            state.idle[origin] = waiting
            return (found, stale)
        }
        for channel in stale { channel.close(promise: nil) }
        return found
    }
}

extension HTTPRequestHead {
    fileprivate init(_ request: HTTPRequest, to address: RequestAddress) {
        self.init(version: .http1_1, method: HTTPMethod(rawValue: request.method.rawValue), uri: address.path)
        headers.add(name: "Host", value: address.authority)
        for (name, value) in request.headers { headers.replaceOrAdd(name: name, value: value) }
        switch request.method {
        case .post, .put, .patch: headers.add(name: "Content-Length", value: "\(request.body?.count ?? 0)")
        case .get, .head, .options, .delete:
            if let body = request.body { headers.add(name: "Content-Length", value: "\(body.count)") }
        }
    }
}
