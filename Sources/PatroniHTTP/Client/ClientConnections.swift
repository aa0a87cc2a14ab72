// The connections made with one version of the client's certificates.

import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import PatroniConfiguration
import PatroniCore
import PatroniPlatform
import Synchronization

/// Kept connections that share their TLS settings. Each user holds a reference; releasing the last one closes them.
final class ClientConnections: Sendable {
    private struct State {
        /// All that are open, to close them at the end.
        var open: [ObjectIdentifier: any Channel] = [:]
        /// Those that wait for the next request, the latest last.
        var idle: [Origin: [(channel: any Channel, since: NIODeadline)]] = [:]
        var isClosed = false
    }

    /// A connection that has been idle for longer is not reused. Servers close theirs after a minute or more.
    let idleLimit: Duration
    let tls: ClientTLSSettings
    /// The files' state when they were read.
    let stamps: [FileStamp?]
    private let settings: TLSConfiguration
    /// Made for the first request over TLS: it reads the system's authorities, which takes time and memory.
    private let context = Mutex<NIOSSLContext?>(nil)
    private let addresses: [String: String]
    private let state = Mutex(State())

    /// Reads the certificates. Blocking.
    init(_ tls: ClientTLSSettings, addresses: [String: String], idleLimit: Duration) throws(HTTPFailure) {
        self.idleLimit = idleLimit
        self.tls = tls
        self.addresses = addresses
        // Taken before the files are read, so that a write in between is noticed at the next check.
        stamps = FileStamp.all(tls.files)
        settings = try TLSConfiguration(tls)
        if tls.identity != nil {
            // A certificate and a key that don't belong together are halfway through being replaced.
            do { _ = try makeContext() } catch {
                throw .tls(
                    "client certificate \(tls.identity?.certificateFile ?? "") and its key can't be used: \(error)")
            }
        }
    }

    /// Blocking.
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

    // MARK: requests

    /// Sends a request, and waits for its answer: for all of it, or without `maximumBody` for its head.
    func perform(
        _ request: HTTPRequest, by deadline: NIODeadline, maximumBody: Int?
    ) async throws(HTTPFailure) -> Exchange.Answer {
        let target = request.target
        guard let address = RequestAddress(request.url) else {
            throw .cannotConnect("\(target): not a valid address")
        }
        do {
            let early = EarlyFailure()
            let channel = try await channel(to: address.origin, by: deadline, early)
            let answer = channel.eventLoop.makePromise(of: Exchange.Answer.self)
            let exchange = Exchange(
                head: HTTPRequestHead(request, to: address), body: request.body, target: target, deadline: deadline,
                maximumBody: maximumBody, answer: answer,
                release: { [weak self] channel in
                    if let self { keep(channel, for: address.origin) } else { channel.close(promise: nil) }
                })
            channel.writeAndFlush(exchange).whenFailure { error in
                answer.fail(early.error.withLock { $0 } ?? error)
                channel.close(promise: nil)
            }
            return try await withTaskCancellationHandler {
                try await answer.futureResult.get()
            } onCancel: {
                channel.close(promise: nil)
            }
        } catch {
            throw Task.isCancelled ? .timedOut("\(target): cancelled") : HTTPFailure(error, target: target)
        }
    }

    private func channel(to origin: Origin, by deadline: NIODeadline, _ early: EarlyFailure) async throws -> any Channel
    {
        if let idle = takeIdle(origin) { return idle }
        let context: NIOSSLContext? =
            if origin.isSecure {
                if let made = context.withLock({ $0 }) { made } else { try await offPool { try self.makeContext() } }
            } else { nil }
        let loop = PatroniEventLoop.shared.next()
        let opened = loop.makePromise(of: (any Channel).self)
        let opening = ClientBootstrap(group: loop).connectTimeout(max(.nanoseconds(1), deadline - .now()))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try Self.prepare(channel, for: origin, context, early) }
            }.connect(host: addresses[origin.host] ?? origin.host, port: origin.port)
        opening.cascade(to: opened)
        return try await withTaskCancellationHandler {
            let channel = try await opened.futureResult.get()
            remember(channel)
            return channel
        } onCancel: {
            opened.fail(CancellationError())
            opening.whenSuccess { $0.close(promise: nil) }
        }
    }

    private static func prepare(
        _ channel: any Channel, for origin: Origin, _ context: NIOSSLContext?, _ early: EarlyFailure
    ) throws {
        let pipeline = channel.pipeline.syncOperations
        if let context {
            // A server chooses its certificate by a name, which an address is not.
            let name = IPAddress(origin.host) == nil ? origin.host : nil
            try pipeline.addHandler(NIOSSLClientHandler(context: context, serverHostname: name))
        }
        try pipeline.addHTTPClientHandlers()
        try pipeline.addHandler(ExchangeHandler(isSecure: origin.isSecure, early))
    }

    // MARK: kept connections

    private func remember(_ channel: any Channel) {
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

    private func keep(_ channel: any Channel, for origin: Origin) {
        state.withLock { state in
            if !state.isClosed { state.idle[origin, default: []].append((channel, .now())) }
        }
    }

    private func takeIdle(_ origin: Origin) -> (any Channel)? {
        let oldest: NIODeadline = .now() - TimeAmount.nanoseconds(idleLimit.inNanoseconds)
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
