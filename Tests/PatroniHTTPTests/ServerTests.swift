// The HTTP server against clients that behave, and clients that don't.
// Facts: API-006, API-007, CFG-077.

import PatroniHTTP
import PatroniPlatform
import TestSupport
import Testing

@Suite("HTTP server", .fewAtATime) struct ServerTests {
    @Test func `the bodies of all connections have a limit, which small requests are exempt from`() async throws {
        func post(_ size: Int, to path: String, on rig: Rig) async throws -> RawClient {
            let client = try await RawClient(rig.port)
            client.push(
                "POST \(path) HTTP/1.1\r\nContent-Length: \(size)\r\n\r\n" + String(repeating: "x", count: size))
            return client
        }
        try await withServer({ $0.limits.maximumTotalBodySize = 500_000 }) { rig in
            let held = try await post(490_000, to: "/held", on: rig)
            try await rig.handler.waitUntilHeld(1)
            #expect(try await post(400_000, to: "/", on: rig).waitForEnd().hasPrefix("HTTP/1.1 503"))
            #expect(try await post(30_000, to: "/", on: rig).wait { $0.hasSuffix(".") }.contains("30000 bytes"))
            rig.handler.release()
            _ = try await held.wait { $0.hasSuffix(".") }
            #expect(try await post(400_000, to: "/", on: rig).wait { $0.hasSuffix(".") }.contains("400000 bytes"))
        }
    }

    @Test func `a connection is kept and serves one request after another`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            try await client.send("GET /at-once HTTP/1.1\r\nHost: x\r\n\r\n")
            let first = try await client.wait { $0.hasSuffix(".") }
            #expect(first.statusLine == "HTTP/1.1 200 OK")
            #expect(first.contains("Content-Length: 36\r\n"))
            #expect(!first.contains("Connection: close"))
            try await client.send("POST /later HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello")
            try await client.wait { $0.hasSuffix("POST /later 5 bytes from 127.0.0.1.") }
            client.close()
        }
    }

    @Test func `requests sent all at once are answered in their order, quick ones do not overtake slow ones`()
        async throws
    {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            try await client.send(
                "GET /a HTTP/1.1\r\n\r\nGET /at-once/b HTTP/1.1\r\n\r\nPOST /c HTTP/1.1\r\nContent-Length: 2\r\n\r\nhi"
                    + "GET /at-once/d HTTP/1.1\r\nConnection: close\r\n\r\n")
            let text = try await client.waitForEnd()
            let places = ["GET /a ", "GET /at-once/b ", "POST /c 2 ", "GET /at-once/d "].map {
                text.firstRange(of: $0)?.lowerBound
            }
            #expect(!places.contains(nil))
            #expect(places.compactMap { $0 } == places.compactMap { $0 }.sorted())
        }
    }

    @Test func `thousands of requests in one piece do no harm`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            client.push(String(repeating: "GET /at-once HTTP/1.1\r\n\r\n", count: 5000))
            try await client.wait { $0.count(of: "HTTP/1.1 200 OK") == 5000 }
            client.close()
        }
    }

    @Test func `a client of HTTP 1_0 is answered in kind and let go`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            try await client.send("GET /at-once HTTP/1.0\r\n\r\n")
            let text = try await client.waitForEnd()
            #expect(text.statusLine == "HTTP/1.0 200 OK")
            #expect(text.hasSuffix("GET /at-once 0 bytes from 127.0.0.1."))
        }
    }

    @Test(arguments: ["GET", "HEAD", "OPTIONS"])
    func `a bare status is a status line and nothing else`(_ method: String) async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            try await client.send("\(method) /bare HTTP/1.1\r\nConnection: close\r\n\r\n")
            #expect(try await client.waitForEnd() == "HTTP/1.0 200 OK\r\n\r\n")
            let old = try await RawClient(rig.port)
            try await old.send("\(method) /bare HTTP/1.0\r\n\r\n")
            #expect(try await old.waitForEnd() == "HTTP/1.0 200 OK\r\n\r\n")
        }
    }

    @Test func `whoever asks for bare statuses again and again may keep the connection`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            for count in 1...3 {
                try await client.send("OPTIONS /bare HTTP/1.1\r\nHost: x\r\n\r\n")
                let one = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
                try await client.wait { $0 == String(repeating: one, count: count) }
            }
            client.close()
        }
    }

    /// `printf 'GET /primary HTTP/1.0\n\n' | nc`, in one piece or in many.
    @Test(arguments: [1, 7, 100]) func `lines may end in a bare line feed`(_ size: Int) async throws {
        try await withServer { rig in
            for (request, answer) in [
                ("GET /at-once HTTP/1.0\n\n", "GET /at-once 0 bytes from 127.0.0.1."),
                ("POST /later HTTP/1.0\nContent-Length: 4\n\na\n\nb", "POST /later 4 bytes from 127.0.0.1."),
                ("GET /at-once HTTP/1.0\nHost: x\r\nX: y\n\r\n", "GET /at-once 0 bytes from 127.0.0.1."),
            ] {
                let client = try await RawClient(rig.port)
                var rest = Array(request.utf8)[...]
                while !rest.isEmpty {
                    try await client.send(String(decoding: rest.prefix(size), as: UTF8.self))
                    rest = rest.dropFirst(size)
                }
                try await client.finishSending()
                #expect(try await client.waitForEnd().hasSuffix(answer))
            }
        }
    }

    @Test func `a client that has nothing more to send still gets its answer`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            try await client.send("GET /later HTTP/1.1\r\n\r\n")
            try await client.finishSending()
            #expect(try await client.waitForEnd().hasSuffix("GET /later 0 bytes from 127.0.0.1."))
        }
    }

    @Test func `the answer comes in spite of a client that has left`() async throws {
        try await withServer { rig in
            let gone = try await RawClient(rig.port)
            try await gone.send("GET /held HTTP/1.1\r\n\r\n")
            gone.close()
            let client = try await RawClient(rig.port)
            try await client.send("GET /at-once HTTP/1.1\r\n\r\n")
            try await client.wait { $0.hasSuffix(".") }
            rig.handler.release()
            client.close()
        }
    }

    @Test func `a body is invited when the client asks first`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            try await client.send("POST /later HTTP/1.1\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n")
            try await client.wait { $0 == "HTTP/1.1 100 Continue\r\n\r\n" }
            try await client.send("ok")
            try await client.wait { $0.hasSuffix("POST /later 2 bytes from 127.0.0.1.") }
            client.close()
        }
    }

    @Test func `a chunked body is put together`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            try await client.send(
                "POST /later HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n")
            try await client.wait { $0.hasSuffix("POST /later 5 bytes from 127.0.0.1.") }
            client.close()
        }
    }

    @Test func `headers of ours and of the operator stand in the answer, line breaks can't add more`() async throws {
        try await withServer {
            $0.serverHeaderValue = "Patroni"
            $0.extraHeaders = [("X-Frame-Options", "DENY"), ("X-Evil", "a\r\nSet-Cookie: b")]
        } _: { rig in
            let client = try await RawClient(rig.port)
            try await client.send("GET /at-once HTTP/1.1\r\nConnection: close\r\n\r\n")
            let text = try await client.waitForEnd()
            #expect(text.contains("\r\nServer: Patroni\r\nDate: "))
            #expect(text.contains("\r\nX-Frame-Options: DENY\r\n"))
            #expect(!text.contains("\r\nSet-Cookie"))
            #expect(text.contains("\r\nConnection: close\r\n"))
        }
    }
}

@Suite("HTTP server: bad clients", .fewAtATime) struct ServerRefusalTests {
    @Test(arguments: [
        ("nonsense\r\n\r\n", 400), ("GET / HTTP/9.9\r\n\r\n", 400), ("GET /\u{1} HTTP/1.1\r\n\r\n", 400),
        ("GET / HTTP/1.1\r\nContent-Length: -1\r\n\r\n", 400), ("GET / HTTP/1.1\r\nContent-Length: x\r\n\r\n", 400),
        ("POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n", 400),
        ("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", 400),
        ("GET / HTTP/1.1\r\nbad header\r\n\r\n", 400), ("BREW / HTTP/1.1\r\n\r\n", 400),
    ])
    func `what is no HTTP is answered with an error page`(_ request: String, _ status: Int) async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            client.push(request)
            let text = try await client.waitForEnd()
            #expect(text.hasPrefix("HTTP/1.1 \(status) "), "\(text)")
            #expect(text.contains("Content-Type: text/html;charset=utf-8\r\n"))
            #expect(text.contains("<p>Error code: \(status)</p>"))
        }
    }

    @Test func `a good request before the nonsense is still answered`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            client.push("GET /later HTTP/1.1\r\n\r\nnonsense\r\n\r\n")
            let text = try await client.waitForEnd()
            #expect(text.contains("GET /later 0 bytes"))
            #expect(text.contains("HTTP/1.1 400 Bad Request"))
        }
    }

    @Test func `no garbage brings the server down`() async throws {
        let good = Array("POST /later HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello".utf8)
        try await withServer {
            $0.limits.bodyTimeout = .milliseconds(100)
        } _: { rig in
            // A fixed sequence of changed bytes, so that a failure comes again.
            var state: UInt64 = 42
            func next(_ limit: Int) -> Int {
                state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                return Int(state >> 33) % limit
            }
            for _ in 0..<200 {
                var bytes = good
                for _ in 0...next(4) { bytes[next(bytes.count)] = UInt8(next(256)) }
                let client = try await RawClient(rig.port)
                client.push(bytes)
                try? await client.finishSending()
                _ = try await client.waitForEnd()
            }
            let client = try await RawClient(rig.port)
            client.push(good)
            #expect(try await client.waitForEnd().hasPrefix("HTTP/1.1 200 OK"))
        }
    }

    @Test func `headers have a limit, in size and in number`() async throws {
        try await withServer {
            $0.limits.maximumHeadSize = 4096
        } _: { rig in
            for request in [
                "GET / HTTP/1.1\r\nX: \(String(repeating: "x", count: 5000))\r\n\r\n",
                "GET /\(String(repeating: "x", count: 5000)) HTTP/1.1\r\n\r\n",
                "GET / HTTP/1.1\r\n\(String(repeating: "X: y\r\n", count: 200))\r\n",
            ] {
                let client = try await RawClient(rig.port)
                client.push(request)
                #expect(try await client.waitForEnd().hasPrefix("HTTP/1.1 431 "))
            }
        }
    }

    @Test func `a body announced as too large is refused before it is sent`() async throws {
        try await withServer { rig in
            let client = try await RawClient(rig.port)
            client.push("POST /later HTTP/1.1\r\nContent-Length: 1048577\r\n\r\n")
            #expect(try await client.waitForEnd().statusLine == "HTTP/1.1 413 Request Entity Too Large")
        }
    }

    @Test func `an endless body is cut off at the limit, and the client can read why`() async throws {
        try await withServer {
            $0.limits.maximumBodySize = 100_000
        } _: { rig in
            let client = try await RawClient(rig.port)
            client.push("POST /later HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n")
            let chunk = "4000\r\n" + String(repeating: "x", count: 0x4000) + "\r\n"
            for _ in 0..<100 { client.push(chunk) }
            #expect(try await client.waitForEnd().statusLine == "HTTP/1.1 413 Request Entity Too Large")
        }
    }

    @Test func `a body that comes too slowly is given up`() async throws {
        try await withServer {
            $0.limits.bodyTimeout = .milliseconds(200)
        } _: { rig in
            let client = try await RawClient(rig.port)
            try await client.send("POST /later HTTP/1.1\r\nContent-Length: 10\r\n\r\n")
            for _ in 0..<4 {
                client.push("x")
                await pause(.milliseconds(60))
            }
            #expect(try await client.waitForEnd().statusLine == "HTTP/1.1 408 Request Timeout")
        }
    }

    @Test func `a head that comes too slowly ends the connection, however it trickles`() async throws {
        try await withServer {
            $0.limits.firstRequestHeadTimeout = .milliseconds(200)
        } _: { rig in
            let client = try await RawClient(rig.port)
            try await client.send("GET / HTTP/1.1\r\nX-A: ")
            for _ in 0..<10 where !client.isClosed {
                client.push("x")
                await pause(.milliseconds(50))
            }
            #expect(try await client.waitForEnd() == "")
        }
    }

    @Test func `a connection that stays silent after its answer is closed`() async throws {
        try await withServer {
            $0.limits.idleTimeout = .milliseconds(200)
        } _: { rig in
            let client = try await RawClient(rig.port)
            try await client.send("GET /at-once HTTP/1.1\r\n\r\n")
            #expect(try await client.waitForEnd().count(of: "HTTP/1.1") == 1)
        }
    }

    @Test func `hundreds of silent connections keep nobody from being answered`() async throws {
        try await withServer {
            $0.limits.firstRequestHeadTimeout = .seconds(600)
        } _: { rig in
            var silent: [RawClient] = []
            for _ in 0..<600 { silent.append(try await RawClient(rig.port)) }
            let client = try await RawClient(rig.port)
            try await client.send("GET /at-once HTTP/1.1\r\n\r\n")
            try await client.wait { $0.hasSuffix(".") }
            #expect(silent.filter(\.isClosed).isEmpty)
            for other in silent + [client] { other.close() }
        }
    }

    @Test func `with too many connections those go that have been silent longest`() async throws {
        try await withServer {
            $0.limits.maximumConnections = 10
        } _: { rig in
            var silent: [RawClient] = []
            for _ in 0..<15 { silent.append(try await RawClient(rig.port)) }
            let client = try await RawClient(rig.port)
            try await client.send("GET /at-once HTTP/1.1\r\n\r\n")
            try await client.wait { $0.hasSuffix(".") }
            for gone in silent.prefix(6) { #expect(try await gone.waitForEnd() == "") }
            #expect(silent.dropFirst(6).filter(\.isClosed).isEmpty)
            for other in silent + [client] { other.close() }
        }
    }

    @Test func `at the limit of connections an idle one makes room, a busy one does not`() async throws {
        try await withServer {
            $0.limits.maximumConnections = 2
        } _: { rig in
            let idle = try await RawClient(rig.port)
            try await idle.send("GET /at-once HTTP/1.1\r\n\r\n")
            try await idle.wait { $0.hasSuffix(".") }
            let busy = try await RawClient(rig.port)
            try await busy.send("GET /held HTTP/1.1\r\n\r\n")
            try await rig.handler.waitUntilHeld(1)
            let third = try await RawClient(rig.port)
            _ = try await idle.waitForEnd()
            try await third.send("GET /held HTTP/1.1\r\n\r\n")
            await pause(.milliseconds(50))
            let fourth = try await RawClient(rig.port)
            fourth.push("GET /at-once HTTP/1.1\r\n\r\n")
            #expect(try await fourth.waitForEnd() == "")
            rig.handler.release()
            try await busy.wait { $0.hasSuffix("GET /held 0 bytes from 127.0.0.1.") }
            try await third.wait { $0.hasSuffix("GET /held 0 bytes from 127.0.0.1.") }
            busy.close()
            third.close()
        }
    }
}
