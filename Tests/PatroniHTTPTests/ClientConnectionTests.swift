// What the client writes, and when it uses a connection again.

import NIOCore
import NIOPosix
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization
import TestSupport
import Testing

/// Answers each request with the bytes that it has read, and with the number of its connection. The first
/// connection is closed without a response if the path is `/drop`.
private final class EchoServer: Sendable {
    let channel: any Channel
    var url: String { "http://127.0.0.1:\(channel.localAddress?.port ?? 0)" }

    init(header: String = "") async throws {
        let opened = OpenedConnections()
        channel = try await ServerBootstrap(group: PatroniEventLoop.shared)
            .childChannelInitializer { $0.pipeline.addHandler(Echo(number: opened.next(), header: header)) }
            .bind(host: "127.0.0.1", port: 0).get()
    }

    func stop() async { try? await channel.close() }

    private final class OpenedConnections: Sendable {
        private let count = Mutex(0)
        func next() -> Int {
            count.withLock { count in
                count += 1
                return count
            }
        }
    }

    private final class Echo: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        let number: Int
        let header: String
        init(number: Int, header: String) { (self.number, self.header) = (number, header) }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let request = String(buffer: Self.unwrapInboundIn(data))
            if number == 1, request.contains(" /drop ") { return context.close(promise: nil) }
            let head =
                "HTTP/1.1 200 OK\r\nConnection-Number: \(number)\r\n\(header)Content-Length: \(request.utf8.count)"
            context.writeAndFlush(NIOAny(ByteBuffer(string: "\(head)\r\n\r\n\(request)")), promise: nil)
        }
    }
}

@Suite(.fewAtATime) struct ClientConnectionTests {
    private let deadline = SystemClock().now + .seconds(20 * Patience.stretch)

    private func connection(_ http: HTTPTransport, _ server: EchoServer) async throws -> String? {
        try await http.send(HTTPRequest(.get, server.url), by: deadline).header("Connection-Number")
    }

    @Test func `a request has its address, its length and nothing of the password`() async throws {
        let server = try await EchoServer()
        let http = try HTTPTransport()
        let url = server.url.replacing("http://", with: "HTTP://me:secret@") + "/a/b?c=d e\r\nX-Evil: 1#part"
        let request = HTTPRequest(.post, url, headers: [("X-One", "1")], body: Array("body".utf8))
        let lines = try await http.send(request, by: deadline).text.split(separator: "\r\n")
        #expect(lines.first == "POST /a/b?c=d%20e%0D%0AX-Evil:%201 HTTP/1.1")
        #expect(lines.contains("Host: \(server.url.dropFirst("http://".count))"))
        #expect(lines.contains("X-One: 1") && lines.contains("Content-Length: 4"))
        #expect(lines.last == "body")
        #expect(!lines.contains { $0.contains("secret") })
        await server.stop()
    }

    @Test func `a connection carries the next request`() async throws {
        let server = try await EchoServer()
        let http = try HTTPTransport()
        #expect(try await connection(http, server) == "1")
        #expect(try await connection(http, server) == "1")
        await server.stop()
    }

    @Test func `a connection that the server gives up is not used again`() async throws {
        let server = try await EchoServer(header: "Connection: close\r\n")
        let http = try HTTPTransport()
        #expect(try await connection(http, server) == "1")
        #expect(try await connection(http, server) == "2")
        await server.stop()
    }

    @Test(
        arguments: [(HTTPRequest.Method.get, false, "2"), (.post, true, "2"), (.post, false, nil), (.put, false, nil)]
            as [(HTTPRequest.Method, Bool, String?)])
    func `only an idempotent request is repeated when a reused connection breaks`(
        method: HTTPRequest.Method, isMarked: Bool, answeredOn: String?
    ) async throws {
        let server = try await EchoServer()
        let http = try HTTPTransport()
        #expect(try await connection(http, server) == "1")
        var request = HTTPRequest(method, server.url + "/drop")
        if isMarked { request.isIdempotent = true }
        let answer = try? await http.send(request, by: deadline)
        #expect(answer?.header("Connection-Number") == answeredOn)
        await server.stop()
    }

    @Test func `a connection is not reused after the idle limit`() async throws {
        let server = try await EchoServer()
        let http = try HTTPTransport(idleLimit: .milliseconds(1))
        #expect(try await connection(http, server) == "1")
        await pause(.milliseconds(20))
        #expect(try await connection(http, server) == "2")
        await server.stop()
    }

    @Test func `a request that was called off takes its connection with it`() async throws {
        let silent = try await ServerBootstrap(group: PatroniEventLoop.shared).bind(host: "127.0.0.1", port: 0).get()
        let http = try HTTPTransport()
        let url = "http://127.0.0.1:\(silent.localAddress?.port ?? 0)/"
        let question = Task { [deadline] () -> HTTPFailure? in
            do throws(HTTPFailure) {
                _ = try await http.send(HTTPRequest(.get, url), by: deadline)
                return nil
            } catch { return error }
        }
        question.cancel()
        #expect(await question.value == .timedOut("\(url): the request was cancelled"))
        try await silent.close()
    }

    @Test(arguments: ["ftp://127.0.0.1/", "127.0.0.1:80", "http://", "http://127.0.0.1:99999/"])
    func `what is no address is said to be none`(url: String) async throws {
        let http = try HTTPTransport()
        let failure = await #expect(throws: HTTPFailure.self) {
            _ = try await http.send(HTTPRequest(.get, url), by: deadline)
        }
        #expect(failure == .cannotConnect("\(url): invalid URL"))
    }
}
