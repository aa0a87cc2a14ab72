// Opens outgoing TCP connections. If DNS is slow, cached addresses are tried, so that a reachable server is not
// reported as unreachable.

import Glibc
import NIOCore
import NIOPosix
import PatroniPlatform

/// Connects to a host by name or address.
struct TCPConnector: Sendable {
    /// How long a lookup can take before the host's previous addresses are tried.
    private static let dnsWaitBeforeUsingCachedAddresses = TimeAmount.milliseconds(200)

    var dnsCache = DNSCache.shared
    let port: Int
    /// The URL or address of the server, used as the prefix of error messages.
    let targetDescription: String
    let initializeChannel: @Sendable (any Channel) throws -> Void

    /// Connects to the host. Time spent waiting for DNS extends the deadline by at most `lookupAllowance`. Returns the
    /// channel and the extended deadline.
    func connect(
        to host: String, by deadline: NIODeadline, lookupAllowance: TimeAmount = .zero
    ) async throws -> (channel: any Channel, deadline: NIODeadline) {
        if IPAddress(host) != nil { return (try await open([host], by: deadline), deadline) }
        let start = NIODeadline.now()
        let lookup = dnsCache.lookUp(host)
        var extended: NIODeadline { deadline + min(lookupAllowance, .now() - start) }
        var previousFailure: (any Error)?
        if !lookup.previousAddresses.isEmpty,
            try await lookup.addresses(by: min(deadline, lookup.startedAt + Self.dnsWaitBeforeUsingCachedAddresses))
                == nil
        {
            let end = extended
            do { return (try await open(lookup.previousAddresses, by: end), end) } catch { previousFailure = error }
        }
        let found = try await lookup.addresses(by: deadline + lookupAllowance)
        let addresses = found ?? []
        if let previousFailure, Set(addresses).isSubset(of: lookup.previousAddresses) { throw previousFailure }
        if addresses.isEmpty {
            let reason = found == nil ? ": the lookup timed out" : ""
            throw HTTPFailure.cannotConnect("\(targetDescription): could not resolve host name \"\(host)\"\(reason)")
        }
        let end = extended
        return (try await open(addresses, by: end), end)
    }

    private func open(_ addresses: [String], by deadline: NIODeadline) async throws -> any Channel {
        let loop = PatroniEventLoop.shared.next()
        // Use getaddrinfo for an IPv6 address with a zone such as `%eth0`, because only getaddrinfo can parse the zone.
        // It does not block for a numeric address.
        let sockets = addresses.compactMap { address in
            address.contains("%")
                ? try? SocketAddress.makeAddressResolvingHost(address, port: port)
                : try? SocketAddress(ipAddress: address, port: port)
        }
        let opened = loop.makePromise(of: (any Channel).self)
        let opening = ClientBootstrap(group: loop).connectTimeout(max(.nanoseconds(1), deadline - .now()))
            .resolver(FixedAddressResolver(addresses: sockets, loop: loop))
            // A request such as a switchover can take many minutes. Keepalives end it 30 s after the server's host has failed.
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPIDLE)), value: 10)
            .channelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPINTVL)), value: 5)
            .channelOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_KEEPCNT)), value: 4)
            .channelInitializer { [initializeChannel] channel in
                channel.eventLoop.makeCompletedFuture { try initializeChannel(channel) }
            }.connect(host: addresses.joined(separator: ", "), port: port)
        opening.cascade(to: opened)
        return try await withTaskCancellationHandler {
            try await opened.futureResult.get()
        } onCancel: {
            opened.fail(CancellationError())
            opening.whenSuccess { $0.close(promise: nil) }
        }
    }
}

/// Passes resolved addresses to NIO, which tries them in parallel (RFC 8305).
private struct FixedAddressResolver: Resolver, Sendable {
    let addresses: [SocketAddress]
    let loop: any EventLoop

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { addresses(in: .inet) }
    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { addresses(in: .inet6) }
    func cancelQueries() {}

    /// Returns the addresses of one IP version. The result is delivered in a later event loop iteration, so that NIO
    /// has issued both its A and AAAA queries before it handles the first result.
    private func addresses(in family: NIOBSDSocket.ProtocolFamily) -> EventLoopFuture<[SocketAddress]> {
        loop.submit { addresses.filter { $0.protocol == family } }
    }
}
