// The server over TLS: with and without client certificates, and certificates renewed while it runs.
// Facts: API-032, API-033, CFG-069, CFG-070, CFG-071, CFG-072, CFG-074.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

/// Keys and certificates of one test, made by openssl, gone when the test is.
private final class Certificates {
    let directory: String

    init(days: Int = 2) throws {
        var template = Array("/tmp/patroni-tls-XXXXXX".utf8CString)
        let made = try #require(mkdtemp(&template))
        directory = String(cString: made)
        try openssl(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days \(days) -subj /CN=authority -keyout ca.key -out ca.crt"
        )
    }

    deinit { _ = system("rm -rf '\(directory)'") }

    func path(_ name: String) -> String { "\(directory)/\(name)" }

    private func openssl(_ arguments: String) throws {
        try #require(system("cd '\(directory)' && openssl \(arguments) 2>>openssl.log") == 0, "openssl \(arguments)")
    }

    /// A certificate of our authority; a serial of its own tells renewals apart.
    func issue(
        _ name: String, serial: Int = 1, password: String? = nil, days: Int = 2,
        names: String? = "DNS:localhost,IP:127.0.0.1"
    ) throws -> TLSIdentity {
        let alternatives = names.map { "-addext 'subjectAltName=\($0)'" } ?? ""
        let secret = password.map { "-aes256 -passout pass:\($0)" } ?? "-nodes"
        try openssl(
            "req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 \(password == nil ? secret : "-passout pass:\(password ?? "")") -subj /CN=localhost \(alternatives) -keyout \(name).key -out \(name).csr"
        )
        try openssl(
            "x509 -req -in \(name).csr -CA ca.crt -CAkey ca.key -set_serial \(serial) -days \(days) -copy_extensions copy -out \(name).crt"
        )
        return TLSIdentity(
            certificateFile: FilePath(path("\(name).crt")), keyFile: FilePath(path("\(name).key")),
            keyPassword: password)
    }

    func server(_ verify: ServerTLSSettings.ClientVerification, _ identity: TLSIdentity) -> ServerTLSSettings {
        var settings = ServerTLSSettings(identity: identity)
        settings.clientCAFile = FilePath(path("ca.crt"))
        settings.verifyClient = verify
        return settings
    }

    /// Puts a certificate of this authority in the place of another, the key after it, as a renewal does.
    func replace(_ old: TLSIdentity, by name: String) throws {
        let new = try issue(name)
        for (from, to) in [(new.certificateFile, old.certificateFile), (new.keyFile, old.keyFile)] {
            try #require(rename(from?.string ?? "", to?.string ?? "") == 0)
        }
    }

    func client(_ identity: TLSIdentity? = nil) throws -> HTTPTransport {
        var settings = ClientTLSSettings()
        settings.caFile = FilePath(path("ca.crt"))
        settings.identity = identity
        return try HTTPTransport(tls: settings)
    }
}

private func get(_ client: HTTPTransport, _ port: Int) async throws -> String {
    let request = HTTPRequest(.get, "https://127.0.0.1:\(port)/at-once")
    return try await client.send(request, by: SystemClock().now + .seconds(10)).text
}

@Suite("HTTP server: TLS", .fewAtATime) struct ServerTLSTests {
    /// The certificate's common name is always `localhost`, and every host is reached at 127.0.0.1.
    @Test(
        arguments: [
            (
                names: "DNS:another.test,IP:127.0.0.1", accepted: ["Another.test.", "127.0.0.1"],
                refused: ["localhost", "10.96.0.1"]
            ),
            (
                names: "DNS:api_1.test,IP:10.96.0.1", accepted: ["api_1.test", "10.96.0.1"],
                refused: ["api_2.test", "127.0.0.1"]
            ),
            (
                names: "DNS:*.db.test,DNS:a.*.test", accepted: ["pg_1.db.test"],
                refused: ["db.test", "a.b.db.test", "a.b.test"]
            ),
            (names: nil, accepted: ["localhost"], refused: ["another.test", "127.0.0.1"]),
        ] as [(names: String?, accepted: [String], refused: [String])])
    func `a certificate is valid only for its own names`(names: String?, accepted: [String], refused: [String])
        async throws
    {
        let files = try Certificates()
        let identity = try files.issue("server", names: names)
        var tls = ClientTLSSettings()
        tls.caFile = FilePath(files.path("ca.crt"))
        try await withServer({ $0.tls = ServerTLSSettings(identity: identity) }) { rig in
            for host in accepted + refused {
                let client = try HTTPTransport(tls: tls, addressOverrides: [host: "127.0.0.1"])
                let request = HTTPRequest(.get, "https://\(host):\(rig.port)/at-once")
                do throws(HTTPFailure) {
                    _ = try await client.send(request, by: SystemClock().now + .seconds(60))
                    #expect(accepted.contains(host))
                } catch {
                    #expect(refused.contains(host), "\(error)")
                    #expect(error.wasNotSent && error.description.contains("not valid for \"\(host)\""), "\(error)")
                }
            }
        }
    }

    @Test func `a certificate for the configured address is accepted on request`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        var tls = ClientTLSSettings()
        tls.caFile = FilePath(files.path("ca.crt"))
        try await withServer({ $0.tls = ServerTLSSettings(identity: identity) }) { rig in
            let client = try HTTPTransport(
                tls: tls, addressOverrides: ["api.test": "127.0.0.1"], acceptsAddressCertificates: true)
            let request = HTTPRequest(.get, "https://api.test:\(rig.port)/at-once")
            #expect(try await client.send(request, by: SystemClock().now + .seconds(60)).status == 200)
        }
    }

    @Test func `a client that never starts the handshake is disconnected`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        try await withServer {
            $0.tls = files.server(.none, identity)
            ($0.limits.handshakeTimeout, $0.limits.firstRequestHeadTimeout) = (.milliseconds(200), .seconds(3600))
        } _: { rig in
            let received = try await RawClient(rig.port).waitForEnd()
            #expect(!received.contains("HTTP"))
        }
    }

    @Test func `a client that trusts our authority is served`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        try await withServer {
            $0.tls = files.server(.none, identity)
        } _: { rig in
            let answer1 = try await get(files.client(), rig.port)
            #expect(answer1 == "GET /at-once 0 bytes from 127.0.0.1.")
        }
    }

    @Test func `an optional client certificate is seen when it is there`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        let mine = try files.issue("client")
        try await withServer {
            $0.tls = files.server(.optional, identity)
        } _: { rig in
            let answer2 = try await get(files.client(), rig.port)
            #expect(answer2.hasSuffix("127.0.0.1."))
            let answer3 = try await get(files.client(mine), rig.port)
            #expect(answer3.hasSuffix("127.0.0.1 with certificate."))
        }
    }

    @Test func `a required client certificate keeps others out`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        let mine = try files.issue("client")
        let stranger = try Certificates().issue("client")
        try await withServer {
            $0.tls = files.server(.required, identity)
        } _: { rig in
            let answer4 = try await get(files.client(mine), rig.port)
            #expect(answer4.hasSuffix("with certificate."))
            await #expect(throws: HTTPFailure.self) { try await get(files.client(), rig.port) }
            await #expect(throws: HTTPFailure.self) { try await get(files.client(stranger), rig.port) }
        }
    }

    @Test func `a stranger's certificate is refused even where none is needed`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        let stranger = try Certificates().issue("client")
        try await withServer {
            $0.tls = files.server(.optional, identity)
        } _: { rig in
            await #expect(throws: HTTPFailure.self) { try await get(files.client(stranger), rig.port) }
        }
    }

    /// The library says only that the certificate was refused.
    @Test func `a client is told what is wrong with the server's certificate`() async throws {
        let files = try Certificates()
        func complaint(_ identity: TLSIdentity, _ client: HTTPTransport) async throws -> String {
            var text = ""
            try await withServer {
                $0.tls = files.server(.none, identity)
            } _: { rig in
                let failure = await #expect(throws: HTTPFailure.self) { try await get(client, rig.port) }
                text = failure.map { "\($0)" } ?? ""
            }
            return text
        }
        let expired = try await complaint(files.issue("expired", days: -1), files.client())
        #expect(expired.contains("the server certificate expired on 20") && !expired.contains("Error: "), "\(expired)")
        let foreign = try await complaint(files.issue("server"), Certificates().client())
        #expect(foreign.contains("the server certificate is not signed by a trusted CA"), "\(foreign)")
    }

    @Test func `https where only http is spoken is said so`() async throws {
        let files = try Certificates()
        try await withServer { _ in
        } _: { rig in
            let failure = await #expect(throws: HTTPFailure.self) { try await get(files.client(), rig.port) }
            #expect(
                failure.map { "\($0)" }?.contains("the protocol should be http instead of https") == true,
                "\(failure as Any)")
        }
    }

    @Test func `a key behind a password opens with it, and not without`() async throws {
        let files = try Certificates()
        var identity = try files.issue("server", password: "secret")
        try await withServer {
            $0.tls = files.server(.none, identity)
        } _: { rig in
            let answer5 = try await get(files.client(), rig.port)
            #expect(answer5.hasPrefix("GET"))
        }
        identity.keyPassword = "wrong"
        let failure = await #expect(throws: ServerFailure.self) {
            _ = try await Rig { $0.tls = files.server(.none, identity) }
        }
        #expect(failure?.description.contains("restapi.keyfile") == true)
    }

    @Test func `renewed certificates count for new clients, the old connection goes on`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server", serial: 1)
        try await withServer {
            $0.tls = files.server(.none, identity)
        } _: { rig in
            let old = try files.client()
            _ = try await get(old, rig.port)
            // Another authority signs the new one: whoever trusts only the old can't begin any more.
            let others = try Certificates()
            let renewed = try others.issue("server", serial: 2)
            var options = ServerOptions(listen: Endpoint(host: "127.0.0.1", port: 0))
            options.tls = others.server(.none, renewed)
            try await rig.server.apply(options)
            #expect(await rig.server.port == rig.port)
            let answer6 = try await get(old, rig.port)
            #expect(answer6.hasPrefix("GET"))
            let answer7 = try await get(others.client(), rig.port)
            #expect(answer7.hasPrefix("GET"))
            await #expect(throws: HTTPFailure.self) { try await get(files.client(), rig.port) }
        }
    }

    @Test func `a certificate renewed in its file is shown soon, though nobody told`() async throws {
        let files = try Certificates()
        let others = try Certificates()
        let identity = try files.issue("server", serial: 1)
        try await withServer(lookingEvery: .milliseconds(20)) {
            $0.tls = files.server(.none, identity)
        } _: { rig in
            _ = try await get(files.client(), rig.port)
            try others.replace(identity, by: "server")
            try await eventually("the new files are in use", within: .seconds(60)) {
                try await get(others.client(), rig.port).hasPrefix("GET")
            }
        }
    }

    /// CFG-085: the certificate that we show as a client.
    @Test func `a client certificate renewed in its file is shown soon, and one that is refused is not missed`()
        async throws
    {
        let files = try Certificates()
        let others = try Certificates()
        let identity = try files.issue("server")
        let mine = try files.issue("client")
        var settings = ClientTLSSettings()
        settings.caFile = FilePath(files.path("ca.crt"))
        settings.identity = mine
        let client = try HTTPTransport(tls: settings, checkingFilesEvery: .milliseconds(20))
        try await withServer {
            $0.tls = files.server(.required, identity)
        } _: { old in
            try await withServer {
                $0.tls = files.server(.required, identity)
                $0.tls?.clientCAFile = FilePath(others.path("ca.crt"))
            } _: { new in
                _ = try await get(client, old.port)
                await #expect(throws: HTTPFailure.self) { try await get(client, new.port) }
                // A stranger's: no request is lost while it stands there.
                try Certificates().replace(mine, by: "client")
                for _ in 0..<10 {
                    _ = try await get(client, old.port)
                    try await Task.sleep(for: .milliseconds(10))
                }
                try others.replace(mine, by: "client")
                try await eventually("the new files are in use", within: .seconds(60)) {
                    try await get(client, new.port).hasSuffix("with certificate.")
                }
            }
        }
    }

    @Test func `without an authority of the operator's no client is known`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        let mine = try files.issue("client")
        try await withServer {
            $0.tls = files.server(.required, identity)
            $0.tls?.clientCAFile = nil
        } _: { rig in
            await #expect(throws: HTTPFailure.self) { try await get(files.client(mine), rig.port) }
        }
    }

    @Test func `unreadable files are named and the server goes on as it was`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        try await withServer {
            $0.tls = files.server(.none, identity)
        } _: { rig in
            var options = ServerOptions(listen: Endpoint(host: "127.0.0.1", port: 0))
            options.tls = files.server(.none, TLSIdentity(certificateFile: FilePath(files.path("nowhere.crt"))))
            let failure = await #expect(throws: ServerFailure.self) { try await rig.server.apply(options) }
            #expect(failure?.description.contains("restapi.certfile") == true)
            #expect(failure?.description.contains("nowhere.crt") == true)
            let answer8 = try await get(files.client(), rig.port)
            #expect(answer8.hasPrefix("GET"))
        }
    }

    @Test func `plain text at a TLS port ends without an answer and without harm`() async throws {
        let files = try Certificates()
        let identity = try files.issue("server")
        try await withServer {
            $0.tls = files.server(.none, identity)
        } _: { rig in
            let client = try await RawClient(rig.port)
            client.push("GET /at-once HTTP/1.1\r\n\r\n")
            #expect(try await !client.waitForEnd().contains("HTTP/1.1 200"))
            let answer9 = try await get(files.client(), rig.port)
            #expect(answer9.hasPrefix("GET"))
        }
    }
}

@Suite struct PostgresTLSCheckTests {
    @Test func `files that would prevent a restart are reported, and so is an expiry`() throws {
        let files = try Certificates(days: 200)
        for name in ["one", "two"] { _ = try files.issue(name, days: 100) }
        _ = try files.issue("lasting", days: 1000)
        _ = try files.issue("locked", password: "secret", days: 100)
        func message(_ certificate: String, _ key: String, hasCommand: Bool = false, inDays days: Int = 0) -> String? {
            let paths = ServerTLSFiles(
                certificate: files.path(certificate), key: files.path(key), certificateAuthority: files.path("ca.crt"),
                hasPassphraseCommand: hasCommand)
            return PostgresTLSCheck(paths).problem(on: "pg1", at: SystemClock().wallTime + .seconds(days * 86400))?
                .message
        }
        #expect(message("one.crt", "one.key") == nil)
        #expect(message("one.crt", "one.key", inDays: 90)?.contains("expires on") == true)
        #expect(message("lasting.crt", "lasting.key", inDays: 300)?.hasPrefix("The CA certificate") == true)
        #expect(message("one.crt", "two.key")?.contains("does not match") == true)
        #expect(message("one.crt", "none.key")?.contains("cannot read ssl_key_file") == true)
        #expect(message("one.key", "one.key")?.contains("not a complete PEM certificate") == true)
        #expect(message("locked.crt", "locked.key")?.contains("is encrypted") == true)
        #expect(message("locked.crt", "locked.key", hasCommand: true) == nil)
        let leaf = try FileReading.bytes(FilePath(files.path("two.crt")))
        try AtomicFile.write(FilePath(files.path("cut.crt")), leaf + leaf.prefix(200))
        #expect(message("cut.crt", "two.key")?.contains("not a complete PEM certificate") == true)
        chmod(files.path("one.key"), 0o644)
        #expect(message("one.crt", "one.key")?.contains("mode 0600") == true)
    }
}
