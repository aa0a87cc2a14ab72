// The HTTP server. It can change its address and certificates while running, and it stops without interrupting
// responses.

import Glibc
import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// An HTTP/1.1 server with persistent connections. Patroni's server uses HTTP/1.0, but the only difference for clients
/// is speed. Do not call its methods concurrently.
package actor HTTPServer {
    private let state: HTTPServerState
    private let log: Logger
    private let time: any TimeSource
    private var listener: (any Channel)?
    private var options: ServerOptions?
    /// The task that periodically checks the certificate files.
    private var certificateReloadTask: Task<Void, Never>?
    private let certificateFileCheckInterval: Duration

    package init(
        handler: any RequestHandler, log: Logger, time: any TimeSource = SystemClock(),
        checkingFilesEvery pause: Duration = .seconds(10)
    ) {
        state = HTTPServerState(handler: handler, time: time)
        self.log = log
        self.time = time
        certificateFileCheckInterval = pause
    }

    deinit { certificateReloadTask?.cancel() }

    /// The listening port, or nil if the server is not listening.
    package var port: Int? { listener?.localAddress?.port }

    /// Starts listening, or reconfigures a running server. New headers and certificates, including changed file
    /// contents, apply to new connections. A new address is bound before the old one is released. If it throws, the
    /// server continues unchanged.
    package func apply(_ new: ServerOptions) async throws(ServerFailure) {
        let tls: ServerTLS?
        let stamps = await Self.certificateFileStamps(new)
        if let settings = new.tls { tls = try ServerTLS(settings) } else { tls = nil }
        let settings = HTTPServerState.Settings(
            writer: ResponseWriter(serverToken: new.serverHeaderValue, extraHeaders: new.extraHeaders), tls: tls,
            limits: new.limits, log: log)
        let previous = state.settings
        if listener == nil || new.listen != options?.listen || new.backlog != options?.backlog {
            state.setSettings(settings)
            do throws(ServerFailure) {
                try await rebind(new)
            } catch {
                if let previous { state.setSettings(previous) }
                throw error
            }
        }
        state.setSettings(settings)
        options = new
        state.setStopping(false)
        certificateReloadTask?.cancel()
        guard new.tls != nil else { return }
        certificateReloadTask = Task { [weak self, time, certificateFileCheckInterval] in
            var seen = stamps
            while !Task.isCancelled {
                await time.sleep(until: time.now + certificateFileCheckInterval)
                guard let self, !Task.isCancelled else { return }
                seen = await reloadCertificates(ifChangedFrom: seen)
            }
        }
    }

    /// Reloads the certificates if their files have changed, because cert-manager and the kubelet replace them without
    /// notice. Returns the current state of the files.
    private func reloadCertificates(ifChangedFrom seen: [FileStamp?]) async -> [FileStamp?] {
        guard let before = options else { return seen }
        let current = await Self.certificateFileStamps(before)
        // Read the settings again, because they might have changed during the `await` above. The rest of the method has
        // no `await`, so they cannot change again.
        guard current != seen, !Task.isCancelled, let tls = options?.tls, var settings = state.settings else {
            return current
        }
        do throws(ServerFailure) {
            settings.tls = try ServerTLS(tls)
            state.setSettings(settings)
        } catch {
            log.warning("could not load the renewed REST API certificate, keeping the previous certificate: \(error)")
        }
        return current
    }

    private static func certificateFileStamps(_ options: ServerOptions) async -> [FileStamp?] {
        let files = options.tls.map { [$0.identity.certificateFile, $0.identity.keyFile, $0.clientCAFile] } ?? []
        return await offPool { FileStamp.stamps(of: files.compactMap(\.self)) }
    }

    /// Stops listening immediately. Responses in progress have until `deadline` to finish.
    package func stop(by deadline: Moment) async {
        certificateReloadTask?.cancel()
        state.setStopping(true)
        if let listener { try? await listener.close() }
        listener = nil
        for channel in state.connections.idleChannels { channel.close(promise: nil) }
        while state.connections.count > 0, time.now < deadline {
            await time.sleep(until: min(deadline, time.now + .milliseconds(10)))
        }
        // Close the remaining connections without waiting for the close to complete. A TLS client that does not
        // acknowledge the close would delay the termination of a pod by five seconds.
        for channel in state.connections.channels { channel.close(promise: nil) }
    }

    private func rebind(_ new: ServerOptions) async throws(ServerFailure) {
        let old = listener
        do throws(ServerFailure) {
            listener = try await bind(new)
            try? await old?.close()
        } catch {
            // The bind might have failed because the new address overlaps the old one, as with 127.0.0.1:8008 and
            // *:8008. Close the old listener and try again.
            guard let old, let before = options, port == new.listen.port else { throw error }
            try? await old.close()
            listener = nil
            do throws(ServerFailure) {
                listener = try await bind(new)
            } catch {
                listener = try? await bind(before)
                throw error
            }
        }
    }

    private func bind(_ options: ServerOptions) async throws(ServerFailure) -> any Channel {
        let place = options.listen
        let isAny = place.host.isEmpty || place.host == "*"
        let hosts =
            isAny ? ["::", "0.0.0.0"] : await HostResolver.addresses(of: place.host, by: time.now + .seconds(5))
        var problem = "could not resolve the host name"
        for host in hosts {
            do {
                let channel = try await makeNIOBootstrap(options).bind(host: host, port: place.port).get()
                return channel
            } catch let error as IOError where error.errnoCode == EADDRINUSE {
                problem =
                    """
                    address already in use. HINT: Find the process that uses the port with "ss -ltnp" and stop it, \
                    or choose another port.
                    """
                break
            } catch let error as IOError where error.errnoCode == EADDRNOTAVAIL {
                problem = "the address is not assigned to this host"
            } catch let error as IOError where error.errnoCode == EACCES {
                problem = "permission denied (ports below 1024 require root or CAP_NET_BIND_SERVICE)"
            } catch {
                problem = "\(error)"
            }
        }
        let name = isAny ? "*:\(place.port)" : place.description
        throw .cannotListen(
            "Couldn't start a service on '\(name)', please check your `restapi.listen` configuration: \(problem)")
    }

    private func makeNIOBootstrap(_ options: ServerOptions) -> ServerBootstrap {
        let state = state
        // The kernel caps the backlog at net.core.somaxconn, and connections inherit the options of the listening
        // socket.
        return ServerBootstrap(group: PatroniEventLoop.shared)
            .serverChannelOption(.backlog, value: Int32(clamping: options.backlog ?? 65535))
            // Accept only one connection per event, because an extra `accept` call that finds no connection costs more
            // than handling another event.
            .serverChannelOption(.maxMessagesPerRead, value: 1)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.socketOption(.so_keepalive), value: 1)
            .serverChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPIDLE)), value: 3)
            .serverChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPINTVL)), value: 2)
            .serverChannelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPCNT)), value: 3)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try Self.setUpAcceptedConnection(channel, state) }
            }
    }

    /// The number of file descriptors reserved for purposes other than clients: logs, the DCS, PostgreSQL and child
    /// processes.
    private static let reservedDescriptors = 256

    private static func setUpAcceptedConnection(_ channel: any Channel, _ state: HTTPServerState) throws {
        guard let settings = state.settings else { throw ChannelError.eof }
        let limit = min(settings.limits.maximumConnections, max(OpenFiles.limit - Self.reservedDescriptors, 64))
        let timeout = settings.tls == nil ? settings.limits.firstRequestHeadTimeout : settings.limits.handshakeTimeout
        guard state.connections.admit(channel, limit: limit, until: state.time.now + timeout) else {
            throw ChannelError.eof
        }
        channel.closeFuture.whenComplete { _ in state.connections.remove(channel) }
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        try channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
        let pipeline = channel.pipeline.syncOperations
        if let tls = settings.tls { try pipeline.addHandler(NIOSSLServerHandler(context: tls.context)) }
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = settings.limits.maximumHeadSize
        limits.maxHeaderListSize = settings.limits.maximumHeadSize
        limits.maxHeaderFieldCount = 100
        try pipeline.addHandler(LineEndingNormalizer())
        try pipeline.addHandler(
            ByteToMessageHandler(HTTPRequestDecoder(leftOverBytesStrategy: .dropBytes, limitConfiguration: limits)))
        var client = channel.remoteAddress?.ipAddress ?? "unknown"
        // If the server listens on `::`, an IPv4 client appears as `::ffff:a.b.c.d`. Remove that prefix.
        if client.hasPrefix("::ffff:"), client.utf8.contains(UInt8(ascii: ".")) { client.removeFirst(7) }
        try pipeline.addHandler(ServerConnection(server: state, settings: settings, clientAddress: client))
    }
}
