// Who may change things, and how members talk to each other.
// Facts: API-022, API-023, API-026, API-028, API-029, API-030, API-031, CFG-068, CFG-075, CFG-076.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniAPI
@testable import PatroniMembers

@Suite("REST API: access", .fewAtATime) struct AccessTests {
    /// API-024: unlike in Patroni 4.1.5, that includes `/mpp`.
    @Test func `what changes something asks who it is, and reading is free`() {
        let free = Route.table.filter { $0.method != "GET" && $0.access == .anybody }
        let asking = Route.table.filter { $0.method == "GET" && $0.access != .anybody }
        #expect(free.map(\.firstPathSegment) == [])
        #expect(asking.map(\.firstPathSegment) == ["report", "setting", "lost", "source", "verify", "backup"])
    }

    @Test func `a probe returns its result, and an unknown check is rejected`() async throws {
        try await withAPI(.primary()) { rig in
            let storage = try await rig.ask(.post, "/probe", #"{"check": "storage"}"#)
            #expect(storage.status == 200)
            #expect(MemberProbe.Result(json: try JSON.parse(storage.body)).isStorageWritable == true)
            let agent = try await rig.ask(.post, "/probe", MemberProbe.agentAtAddress(of: "pg7").json.text())
            #expect(MemberProbe.Result(json: try JSON.parse(agent.body)).agentID?.contains("pg7") == true)
            let unknown = try await rig.ask(.post, "/probe", #"{"check": "storage", "member": "pg7"}"#)
            #expect(unknown.status == 400)
        }
    }

    @Test func `each route wants the password that its entry says`() async throws {
        let settings = { (settings: inout RestAPISettings) in
            settings.credentials = Credentials(username: "u", password: "p:ä")
        }
        try await withAPI(.primary(), settings) { rig in
            for route in Route.table {
                let method = try #require(HTTPRequest.Method(rawValue: route.method))
                let answer = try await rig.send(method, "/\(route.firstPathSegment)", method == .get ? nil : "{}")
                #expect((answer.status == 401) == (route.access != .anybody), "\(method) \(route.firstPathSegment)")
                #expect(answer.status != 501, "\(method) \(route.firstPathSegment)")
                if answer.status == 401 {
                    #expect(answer.text == "no auth header received")
                    #expect(answer.header("www-authenticate") == "Basic realm=\"Patroni\"")
                }
            }
            #expect(rig.backend.calls == ["write"], "GET /writes alone does something, and is free")
        }
    }

    @Test func `rows' values are for those who show who they are`() async throws {
        var tail = DivergedWAL(
            member: "p0", discardedAt: WallTime(secondsSince1970: 0), commonTimeline: Timeline(1), forkLSN: LSN(99))
        tail.lossSummary = LossSummary()
        let lost = LostChanges(
            tail, [LostTransaction(transactionID: 7, committedAt: tail.discardedAt)], incompletenessReason: nil)
        try await withAPI { rig in
            rig.backend.change { $0.lost = [lost] }
            let open = try await rig.send(.get, "/lost")
            #expect(try JSON.parse(open.body)["lost"]?.array?.compactMap { DivergedWAL(json: $0) } == [tail])
            #expect(try await rig.send(.get, "/lost?changes").status == 403)
        }
        try await withAPI(.primary(), { $0.credentials = Credentials(username: "u", password: "p") }) { rig in
            rig.backend.change { $0.lost = [lost] }
            #expect(try await rig.send(.get, "/lost?changes").status == 401)
            let header = (name: "Authorization", value: "Basic " + Base64.encode("u:p"))
            let answer = try await rig.send(.get, "/lost?changes", headers: [header])
            #expect(try JSON.parse(answer.body)["lost"]?.array?.compactMap { LostChanges(json: $0) } == [lost])
        }
    }

    @Test func `HEAD and OPTIONS answer as GET where the status says it all`() async throws {
        try await withAPI { rig in
            for route in Route.table where route.isHealthCheck {
                let status = try await rig.send(.get, "/\(route.firstPathSegment)").status
                for method in [HTTPRequest.Method.head, .options] {
                    let answer = try await rig.send(method, "/\(route.firstPathSegment)")
                    #expect(answer.status == status && answer.body.isEmpty, "\(method) \(route.firstPathSegment)")
                }
            }
        }
    }

    @Test(arguments: [
        ("Basic " + Base64.encode("u:p"), 202), ("Basic " + Base64.encode("u:x"), 401),
        ("Basic " + Base64.encode("u:p2"), 401), ("Basic " + Base64.encode("u:"), 401), ("Basic ", 401),
        ("basic " + Base64.encode("u:p"), 401), ("Bearer x", 401), ("", 401),
    ])
    func `only the right password opens`(_ header: String, _ status: Int) async throws {
        try await withAPI(.primary(), { $0.credentials = Credentials(username: "u", password: "p") }) { rig in
            let answer = try await rig.send(.post, "/reload", "", headers: [(name: "Authorization", value: header)])
            #expect(answer.status == status)
            if status == 401 { #expect(answer.text == "not authenticated") }
        }
    }

    @Test(arguments: [
        (["127.0.0.1"], 202), (["127.0.0.0/8"], 202), (["10.0.0.1", "localhost"], 202), (["10.0.0.0/8"], 403),
        (["nonsense/8"], 403),
    ])
    func `an allowlist names who may come at all`(_ list: [String], _ status: Int) async throws {
        try await withAPI(.primary(), { $0.allowlist = list }) { rig in
            let answer = try await rig.ask(.post, "/reload")
            #expect(answer.status == status)
            if status == 403 { #expect(answer.body == "Access is denied") }
            let reading = try await rig.send(.get, "/patroni")
            #expect(reading.status == 200)
        }
    }

    @Test func `members may come when the operator says so, known ones only`() async throws {
        let change = { (settings: inout RestAPISettings) in settings.allowlistIncludesMembers = true }
        for (url, status) in [("http://127.0.0.1:8008/patroni", 202), ("http://10.0.0.1:8008/patroni", 403)] {
            var snapshot = StatusSnapshot.primary()
            var member = Member(name: "p1")
            member.apiURL = url
            snapshot.cluster?.members = [member]
            try await withAPI(snapshot, change) { rig in
                let answer = try await rig.ask(.post, "/reload")
                #expect(answer.status == status)
            }
        }
        try await withAPI(.primary { $0.cluster = nil }, change) { rig in
            let unknown = try await rig.ask(.post, "/reload")
            #expect(unknown.status == 403)
            // API-028: the primary may call before it is known.
            let failsafe = try await rig.ask(.post, "/failsafe", "{}")
            #expect(failsafe.status == 502)
        }
    }

    @Test(arguments: [
        (ServerTLSSettings.ClientVerification.none, false, true), (.optional, false, false), (.optional, true, true),
        (.required, false, false), (.required, true, true),
    ])
    func `where certificates are looked at, changing needs one`(
        _ verify: ServerTLSSettings.ClientVerification, _ shown: Bool, _ allowed: Bool
    ) async {
        let endpoint = Endpoint(host: "127.0.0.1", port: 0)
        var settings = RestAPISettings(listen: endpoint, connectAddress: endpoint)
        settings.tls = ServerTLSSettings(identity: TLSIdentity(certificateFile: "server.crt"))
        settings.tls?.verifyClient = verify
        let access = AccessControl(settings, time: SystemClock())
        let request = ServerRequest(method: "POST", target: "/reload", isTLS: true, hasClientCertificate: shown)
        let refusal = await access.accessDeniedResponse(request, members: [])
        #expect(refusal?.status == (allowed ? nil : 403))
        #expect(
            refusal.map { String(decoding: $0.body, as: UTF8.self) } ?? "client certificate required"
                == "client certificate required")
    }

    @Test func `changed settings count at once`() async throws {
        try await withAPI { rig in
            var settings = RestAPISettings(
                listen: Endpoint(host: "127.0.0.1", port: 0), connectAddress: Endpoint(host: "127.0.0.1", port: 0))
            settings.credentials = Credentials(username: "u", password: "p")
            try await rig.server.apply(settings)
            let answer = try await rig.ask(.post, "/reload")
            #expect(answer.status == 401)
        }
    }
}

@Suite("Member client", .fewAtATime) struct MemberClientTests {
    private func member(_ name: MemberName, _ port: Int) -> Member {
        var member = Member(name: name)
        member.apiURL = "http://127.0.0.1:\(port)/patroni"
        return member
    }

    /// CFG-082: `ctl.authentication` of a reload.
    @Test func `a new password is used at once`() async throws {
        try await withAPI(.primary(), { $0.credentials = Credentials(username: "u", password: "new") }) { rig in
            var control = APIClientSettings()
            control.credentials = Credentials(username: "u", password: "old")
            let client = try MemberClient(control)
            func status() async throws -> Int {
                try await client.send(
                    .post, to: member("a", rig.port), "reload", by: SystemClock().now + .seconds(20)
                ).status
            }
            let before = try await status()
            control.credentials?.password = "new"
            try await client.reload(control)
            let after = try await status()
            #expect(before == 401 && after == 202)
            await client.shutdown()
        }
    }

    @Test func `members are asked at once and answer in their order, silence is told`() async throws {
        let client = try MemberClient(APIClientSettings())
        try await withAPI(.replica()) { replica in
            try await withAPI(.primary()) { primary in
                try await withAPI(.replica { $0.server = .stopped }) { stopped in
                    let answers = await client.status(
                        of: [
                            member("p1", replica.port), member("gone", 1), member("p0", primary.port),
                            Member(name: "silent"), member("stopped", stopped.port),
                        ], by: SystemClock().now + .seconds(100))
                    #expect(answers.map(\.name) == ["p1", "gone", "p0", "silent", "stopped"])
                    #expect(answers.map { $0.server == .unreachable } == [false, true, false, true, false])
                    #expect(answers[4].server == .absent)
                    #expect(answers[0].response?.isInRecovery == true)
                    #expect(answers[2].response?.position == LSN(50_615_896))
                }
            }
        }
        await client.shutdown()
    }

    @Test func `requests carry the password and reach the endpoint`() async throws {
        let credentials = Credentials(username: "u", password: "p")
        var control = APIClientSettings()
        control.credentials = credentials
        let client = try MemberClient(control)
        try await withAPI(.primary(), { $0.credentials = credentials }) { rig in
            let answer = try await client.send(
                .post, to: member("p0", rig.port), "restart", body: ["timeout": 5],
                by: SystemClock().now + .seconds(100))
            #expect(answer.status == 200)
            #expect(rig.backend.calls == ["restart role=- older=- pending=- timeout=5"])
        }
        await client.shutdown()
    }

    @Test func `a name is taken when anybody answers at its address`() async throws {
        let client = try MemberClient(APIClientSettings())
        try await withAPI { rig in
            let deadline = SystemClock().now + .seconds(100)
            let taken = await client.isAlive(member("p0", rig.port), by: deadline)
            let free = await client.isAlive(member("p0", 1), by: deadline)
            let nowhere = await client.isAlive(Member(name: "p0"), by: deadline)
            #expect(taken)
            #expect(!free)
            #expect(!nowhere)
        }
        await client.shutdown()
    }
}
