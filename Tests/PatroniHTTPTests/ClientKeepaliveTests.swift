// A request must end when the server's host fails, however long its timeout is.

import Glibc
import NIOCore
import TestSupport
import Testing

@testable import PatroniHTTP

@Suite(.fewAtATime) struct ClientKeepaliveTests {
    @Test func `the kernel closes a connection 30 s after the host has stopped responding`() async throws {
        try await withServer { rig throws in
            let connector = TCPConnector(port: Int(rig.port), targetDescription: "test server") { _ in }
            let channel = try await connector.connect(to: "127.0.0.1", by: .now() + .seconds(60)).channel
            defer { channel.close(promise: nil) }
            var values: [Int] = []
            for option in [TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT] {
                values.append(try await channel.getOption(.tcpOption(NIOBSDSocket.Option(rawValue: option))).get())
            }
            #expect(try await channel.getOption(.socketOption(.so_keepalive)).get() != 0)
            #expect(values[0] + values[1] * values[2] == 30)
        }
    }

    /// When the keepalives expire, Linux reports the last ICMP error instead of ETIMEDOUT.
    @Test(arguments: [ETIMEDOUT, EHOSTUNREACH, ENETUNREACH])
    func `the request might have been sent before the host failed`(code: Int32) {
        #expect(!HTTPFailure(IOError(errnoCode: code, reason: "read"), target: "test server").wasNotSent)
    }
}
