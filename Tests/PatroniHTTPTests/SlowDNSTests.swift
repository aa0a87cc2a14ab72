// The client when name resolution is slow or fails.

import Glibc
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization
import TestSupport
import Testing

/// A resolver whose lookups block while `addresses` is nil.
private final class ScriptedResolver: Sendable {
    let addresses = Mutex<[String]?>(nil)

    func transport() throws -> HTTPTransport {
        let hosts = DNSCache { [self] host in
            if host == "fast.test" { return ["127.0.0.1"] }
            while true {
                if let found = addresses.withLock({ $0 }) { return found }
                usleep(2000)
            }
        }
        return try HTTPTransport(hosts: hosts, idleLimit: .zero)
    }

    func respond(_ found: [String]?) { addresses.withLock { $0 = found } }
}

@Suite(.fewAtATime) struct SlowDNSTests {
    private let resolver = ScriptedResolver()

    private func get(
        _ http: HTTPTransport, _ host: String, _ rig: Rig, timeout: Duration = .seconds(60), allowance: Duration = .zero
    ) async throws -> Int {
        var request = HTTPRequest(.get, "http://\(host):\(rig.port)/at-once")
        request.maximumDeadlineExtensionForDNS = allowance
        return try await http.send(request, by: SystemClock().now + timeout).status
    }

    @Test func `a lookup that takes longer than the timeout extends the deadline`() async throws {
        let http = try resolver.transport()
        let timeout = Duration.seconds(Patience.stretch)
        try await withServer { rig throws in
            Task { [resolver] in
                await pause(timeout + .milliseconds(200))
                resolver.respond(["127.0.0.1"])
            }
            #expect(try await get(http, "slow.test", rig, timeout: timeout, allowance: .seconds(60)) == 200)
        }
    }

    @Test func `a hung lookup is reported and delays no other host`() async throws {
        let http = try resolver.transport()
        defer { resolver.respond([]) }
        try await withServer { rig throws in
            let failure = await #expect(throws: HTTPFailure.self) {
                try await get(http, "slow.test", rig, timeout: .milliseconds(50))
            }
            #expect(
                failure?.description.contains("could not resolve host name \"slow.test\": the lookup timed out") == true
            )
            #expect(try await get(http, "fast.test", rig) == 200)
        }
    }

    @Test func `the previous address is used while a lookup hangs`() async throws {
        let http = try resolver.transport()
        defer { resolver.respond([]) }
        try await withServer { rig throws in
            resolver.respond(["127.0.0.1"])
            #expect(try await get(http, "slow.test", rig) == 200)
            resolver.respond(nil)
            #expect(try await get(http, "slow.test", rig) == 200)
        }
    }

    @Test func `a host that has moved is reached when the slow lookup finishes`() async throws {
        let http = try resolver.transport()
        try await withServer { rig throws in
            // The server listens on 127.0.0.1 only.
            resolver.respond(["127.0.0.2"])
            await #expect(throws: HTTPFailure.self) { try await get(http, "slow.test", rig) }
            resolver.respond(nil)
            Task { [resolver] in
                await pause(.milliseconds(400))
                resolver.respond(["127.0.0.1"])
            }
            #expect(try await get(http, "slow.test", rig) == 200)
        }
    }
}
