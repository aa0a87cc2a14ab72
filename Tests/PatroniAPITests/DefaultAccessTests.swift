// What the REST API refuses and withholds without being configured to.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniAPI

@Suite("REST API: default access", .fewAtATime) struct DefaultAccessTests {
    private static let endpoint = Endpoint(host: "127.0.0.1", port: 0)

    @Test(
        arguments: [
            ("127.0.0.1", true, nil), ("127.0.0.9", true, nil), ("192.0.2.7", true, nil),
            ("::ffff:192.0.2.7", true, nil),
            ("192.0.2.8", true, 403), ("192.0.2.8", false, nil),
        ] as [(String, Bool, Int?)])
    func `without a check, an operator must be on this host or a member's`(
        client: String, isOperator: Bool, status: Int?
    ) async {
        var member = Member(name: "pg2")
        member.apiURL = "http://192.0.2.7:8008/patroni"
        let access = AccessControl(
            RestAPISettings(listen: Self.endpoint, connectAddress: Self.endpoint), time: SystemClock())
        let refusal = await access.accessDeniedResponse(
            ServerRequest(method: "POST", target: "/restart", clientAddress: client), members: [member],
            countsMembers: isOperator)
        #expect(refusal?.status == status)
    }

    @Test func `only an authorized client reads a secret, and nobody can write its mask back`() async throws {
        try await withAPI(.primary(), { $0.credentials = Credentials(username: "u", password: "p") }) { rig in
            let cluster = threeMembers([
                "ttl": 30, "tool": ["key": "4711"],
                "postgresql": ["parameters": ["app.key": "4711", "work_mem": "8MB"]],
            ])
            rig.backend.change { $0.cluster = .success(cluster) }
            var snapshot = rig.status.current
            snapshot.cluster = cluster
            rig.status.publish(snapshot)
            let login = [(name: "Authorization", value: "Basic dTpw")]
            let open = try await rig.ask(.get, "/config").body
            #expect(!open.contains("4711") && open.contains("8MB") && open.contains("app.key"))
            #expect(try await !rig.ask(.get, "/why").body.contains("4711"))
            #expect(try await rig.send(.get, "/config", headers: login).text.contains("4711"))
            #expect(try await rig.send(.put, "/config", open, headers: login).status == 400)
        }
    }

    @Test func `the body of a request without the password is not kept`() async throws {
        var settings = RestAPISettings(listen: Self.endpoint, connectAddress: Self.endpoint)
        settings.credentials = Credentials(username: "u", password: "p")
        try await withAPI { rig in
            let handler = APIHandler(
                publishedStatus: rig.status, backend: rig.backend, settings: settings, log: .init(label: "test"),
                time: SystemClock())
            var request = ServerRequest(method: "PATCH", target: "/config")
            #expect(!handler.needsBody(of: request))
            request.headers = [("Authorization", "Basic dTpw")]
            #expect(handler.needsBody(of: request))
            #expect(!handler.needsBody(of: ServerRequest(method: "GET", target: "/config")))
        }
    }
}
