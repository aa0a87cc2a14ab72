// The door that `join` asks, over real TLS: whom it answers, whom the new machine believes, and when it is shut.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization
import Testing

@testable import PatroniProvisioning

@Suite("The join service") struct JoinServiceTests {
    private final class Open: Sendable {
        let machine: TestMachine
        let token: JoinToken
        let serving: Task<Void, any Error>
        var place: Endpoint { Endpoint(host: "127.0.0.1", port: machine.layout.ports.joinService) }

        init(time: any TimeSource = SystemClock()) async throws {
            machine = try await TestMachine(1, time: time)
            token = try await TokenFile(host: machine.host).add(lifetime: .seconds(3600)).token
            let door = JoinServer(machine.host) { isWitness, client in
                JoinBundle(scope: isWitness ? "witnessed" : "shop", clientAddress: client)
            }
            let opened = PendingValue<Bool>()
            serving = Task { try await door.serve(at: "127.0.0.1") { opened.resolve(true) } }
            try #require(await opened.value(by: SystemClock().now + .seconds(60), time: SystemClock()) == true)
        }

        deinit { serving.cancel() }

        func ask(_ token: JoinToken, asWitness: Bool = false) async throws -> JoinBundle {
            let client = JoinClient(endpoint: place, token: token, host: Host(), connectionRetryTimeout: .zero)
            return try await client.fetchBundle(asWitness: asWitness)
        }

        func get(_ path: String, _ word: String?) async throws -> HTTPClientResponse {
            var tls = ClientTLSSettings()
            tls.verifiesServer = false
            let headers = word.map { [(name: "Authorization", value: "Bearer \($0)")] } ?? []
            let request = HTTPRequest(.get, "https://\(place)/\(path)", headers: headers)
            return try await HTTPTransport(tls: tls).send(request, by: SystemClock().now + .seconds(60))
        }
    }

    /// A clock that moves only when the test says so.
    private final class StillTime: TimeSource {
        private let passed = Mutex(Duration.zero)
        private let start = (SystemClock().now, SystemClock().wallTime)
        var now: Moment { start.0 + passed.withLock { $0 } }
        var wallTime: WallTime { start.1 + passed.withLock { $0 } }
        func pass(_ time: Duration) { passed.withLock { $0 += time } }
        func sleep(until deadline: Moment) async {
            await SystemClock().sleep(until: SystemClock().now + .milliseconds(50))
        }
    }

    @Test func `a connection error names the address of the join service`() async throws {
        let machine = try await TestMachine(1)
        let token = try await TokenFile(host: machine.host).add(lifetime: .seconds(3600)).token
        let endpoint = Endpoint(host: "127.0.0.1", port: machine.layout.ports.joinService)
        let client = JoinClient(endpoint: endpoint, token: token, host: Host(), connectionRetryTimeout: .zero)
        let message = await complaint { _ = try await client.fetchBundle(asWitness: false) }
        #expect(message.contains("join service at \(endpoint): ") && !message.contains("https://"))
    }

    @Test func `a token opens it, and one of another cluster's authority is not believed`() async throws {
        let door = try await Open()
        var expected = JoinBundle(scope: "shop", clientAddress: "127.0.0.1")
        expected.pemFiles[SetupPlan.caCertificateFileName] = try OwnedFile.read(door.machine.layout.caCertificate)
        #expect(try await door.ask(try JoinToken("\(door.token)\n")) == expected)
        #expect(try await door.ask(door.token, asWitness: true).scope == "witnessed")
        var foreign = door.token
        foreign.caHash = String(repeating: "0", count: 64)
        #expect(
            await complaint { _ = try await door.ask(foreign) }.contains(
                "issued this token, so the token's secret was not sent"))
        var wrong = door.token
        wrong.secret = String(repeating: "0", count: 32)
        #expect(await complaint { _ = try await door.ask(wrong) }.contains("rejected the join token"))
    }

    @Test func `a door that shows the right authority without a certificate from it is not asked`() async throws {
        let (door, other) = (try await Open(), try await TestMachine(1))
        let shown = try OwnedFile.read(other.layout.caCertificate)
        try OwnedFile.write(door.machine.layout.caCertificate, shown, for: .all)
        var token = door.token
        token.caHash = try await CertificateAuthority.firstCertificate(in: shown, ToolRunner()).hash
        #expect(await complaint { _ = try await door.ask(token) }.contains("Check the address, and the clocks"))
    }

    /// Responds as a join service does, and records the secrets that it receives.
    private final class Recorder: RequestHandler {
        let authority: String
        let secrets = Mutex<[String]>([])

        init(authority: String) { self.authority = authority }

        func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }

        func respond(_ request: ServerRequest) async -> ServerResponse {
            if request.path == "/authority" { return .text(200, authority) }
            secrets.withLock { $0.append(request.header("Authorization") ?? "") }
            return .json(200, JoinBundle(scope: "shop", clientAddress: request.clientAddress).json)
        }
    }

    @Test func `a server with a node's certificate receives only the tokens of earlier versions`() async throws {
        let node = try await TestMachine(1)
        let recorder = Recorder(authority: try OwnedFile.read(node.layout.caCertificate))
        let place = Endpoint(host: "127.0.0.1", port: node.layout.ports.joinService)
        let server = HTTPServer(handler: recorder, log: Logger(label: "test"), time: SystemClock())
        let identity = TLSIdentity(certificateFile: node.layout.memberCertificateAndKeyFile)
        try await server.apply(ServerOptions(listen: place, tls: ServerTLSSettings(identity: identity)))
        var token = try await TokenFile(host: node.host).add(lifetime: .seconds(3600)).token

        let client = JoinClient(endpoint: place, token: try JoinToken("\(token)"), host: node.host)
        #expect(
            await complaint { _ = try await client.fetchBundle(asWitness: false) }.contains(
                "join service, so the token's secret was not sent"))
        #expect(recorder.secrets.withLock { $0 }.isEmpty)

        token.publicID = "0123456789abcdef"
        let earlier = JoinClient(endpoint: place, token: token, host: node.host)
        #expect(try await earlier.fetchBundle(asWitness: false).scope == "shop")
        await server.stop(by: SystemClock().now + .seconds(5))
    }

    @Test func `a witness receives a certificate for its own key, and an earlier version is told to upgrade`()
        async throws
    {
        let door = try await Open()
        let witness = try await TestMachine(3, beside: door.machine, role: .witness)
        try OwnedFile.remove(
            witness.layout.caKey, witness.layout.memberCertificateAndKeyFile, witness.layout.etcdCertificateAndKeyFile)
        var record = witness.record
        record.stage = .settingUp(SetupPlan())
        let client = JoinClient(endpoint: door.place, token: door.token, host: witness.host)
        let files = try #require(try await client.addingCertificate(to: record).unfinishedSetupPlan).pemFiles
        #expect(Array(files.keys) == ["member.pem"])
        try OwnedFile.write(witness.layout.memberCertificateAndKeyFile, try #require(files["member.pem"]), for: .owner)
        try await CertificateAuthority(host: witness.host).installInitialCertificates(for: witness.record)
        #expect(try !witness.certificates().isRenewalDue())

        for (name, address) in [(CertificateSubject.joinServiceName, "127.0.0.3"), ("pg3", "::1%x, DNS:other")] {
            (record.name, record.address) = (name, address)
            #expect(
                await complaint { _ = try await client.addingCertificate(to: record) }.contains(
                    "rejected the join request"))
        }
        #expect(try await door.get("invitation?witness", door.token.secret).text.contains("Upgrade the patroni-swift"))
    }

    @Test func `without a token it says nothing, makes the address wait, and shuts with the last token`() async throws {
        let time = StillTime()
        let door = try await Open(time: time)
        let wrong: [(String, String?)] = [
            ("authority", nil), ("invitation", nil), ("invitation", door.token.publicID), ("", door.token.secret),
        ]
        for (path, word) in wrong {
            let answer = try await door.get(path, word)
            #expect(answer.status == 403 && answer.body.isEmpty)
            #expect(try await door.get("invitation", door.token.secret).status == 429)
            time.pass(AuthRateLimiter.maximumDelay)
        }
        #expect(try await door.get("invitation", door.token.secret).status == 200)
        time.pass(.seconds(3600))
        try await door.serving.value
        #expect(await complaint { _ = try await door.ask(door.token) }.contains("only until the token expires"))
    }

    @Test func `an address gets about one guess a minute, and many addresses share a wait`() {
        var (guesses, tries) = (AuthRateLimiter(), 0)
        let start = Moment(nanoseconds: 0)
        for second in 0..<3600 where guesses.allows("a", at: start + .seconds(second)) {
            guesses.recordFailure("a", at: start + .seconds(second))
            tries += 1
        }
        #expect(tries == 65)
        #expect(guesses.allows("b", at: start + .seconds(3599)))
        guesses = AuthRateLimiter()
        for address in 0...AuthRateLimiter.maximumTrackedAddresses { guesses.recordFailure("\(address)", at: start) }
        #expect(!guesses.allows("new", at: start))
    }

    @Test(arguments: ["", "K1", "K1abc.def.012", "K2" + String(repeating: "0", count: 114)])
    func `a token that is not whole is told from a wrong one`(_ text: String) async {
        #expect(await complaint { _ = try JoinToken(text) }.contains("invalid join token: expected 116 characters"))
    }
}
