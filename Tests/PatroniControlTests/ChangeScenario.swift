// Runs one patronictl command against a real DCS and members whose REST APIs return scripted replies.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport
import Testing

/// A command on a ``ClusterOnPaper``, with everything that it must send and print.
struct ChangeScenario: Sendable, CustomTestStringConvertible {
    var command: String
    var typed: [String] = []
    var configuration: JSONObject = [:]
    var sync: SyncState?
    var failover: FailoverRequest?
    /// Fields that are added to the member keys.
    var members: [String: JSONObject] = [:]
    /// The same for the member keys that are published when the first request other than `GET` arrives.
    var membersAfterRequest: [String: JSONObject] = [:]
    var unreachable: Set<String> = []
    /// The replies to the requests other than `GET`, in order.
    var replies: [(status: Int, body: String)] = []
    /// For requests such as `beta GET /why`, the body of the first response and optionally that of all later ones.
    var pages: [String: [JSON]] = [:]

    /// The requests other than `GET`.
    var requests: [String] = []
    /// Standard output without the tables, and with `TIME` in place of timestamps.
    var output = ""
    var warning: String?
    var error: String?
    var leavesFailoverKey = false

    var testDescription: String { "\(command), replies: \(replies.map(\.status))" }

    func check() async throws {
        let cluster = try await ClusterOnPaper(configuration, sync: sync)
        let apis = ScriptedAPIs(self, cluster)
        await apis.publish(members)
        if let failover {
            let deadline = SystemClock().now + .seconds(100)
            #expect(await cluster.stores[0].writeFailover(failover, ifVersion: nil, by: deadline).isWritten)
        }
        var servers: [HTTPServer] = []
        for (name, port) in zip(ScriptedAPIs.names, apis.ports) where !unreachable.contains(name) {
            let server = HTTPServer(handler: MemberAPI(name: name, apis: apis), log: Logger(label: "test"))
            try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: port)))
            servers.append(server)
        }
        let run = await cluster.run(command.split(separator: " ").map(String.init), typing: typed)
        for server in servers { await server.stop(by: SystemClock().now + .seconds(2)) }
        #expect(apis.requests.withLock { $0 } == requests)
        #expect(run.output.replacing(#/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d{5})? /#, with: "TIME ") == output)
        #expect(run.complaints == (warning.map { "WARNING: \($0)\n" } ?? "") + (error.map { "Error: \($0)\n" } ?? ""))
        #expect(run.code == (error == nil ? 0 : 1))
        #expect(try await (cluster.failover != nil) == leavesFailoverKey)
        await cluster.remove()
    }
}

private final class ScriptedAPIs: Sendable {
    static let names = ["alpha", "beta", "gamma"]

    let ports = ScriptedAPIs.names.map { _ in TestPorts.next() }
    let requests = Mutex<[String]>([])
    private let pageRequestCounts = Mutex<[String: Int]>([:])
    private let scenario: ChangeScenario
    private let cluster: ClusterOnPaper

    init(_ scenario: ChangeScenario, _ cluster: ClusterOnPaper) {
        self.scenario = scenario
        self.cluster = cluster
    }

    func publish(_ fields: [String: JSONObject]) async {
        for (index, name) in Self.names.enumerated() {
            let member: JSONObject = [
                "conn_url": "postgres://127.0.0.1:1/postgres", "state": "running",
                "api_url": .string("http://127.0.0.1:\(ports[index])/patroni"),
                "role": index == 0 ? "primary" : "replica",
            ]
            let outcome = await cluster.stores[index].publishMember(
                member.patched(with: fields[name] ?? [:]), by: SystemClock().now + .seconds(100))
            #expect(outcome.isWritten)
        }
    }

    func respond(to request: ServerRequest, as name: String) async -> ServerResponse {
        let line = "\(name) \(request.method) \(request.path)"
        if request.method == "GET" {
            guard let bodies = scenario.pages[line] else { return .text(404, "not found") }
            let index = pageRequestCounts.withLock { exchange(&$0[line, default: 0], with: 1) }
            return .json(200, bodies[min(index, bodies.count - 1)])
        }
        let body = (try? JSON.parse(request.body)).map { " " + $0.text() } ?? ""
        let index = requests.withLock {
            $0.append(line + body)
            return $0.count - 1
        }
        if index == 0, !scenario.membersAfterRequest.isEmpty { await publish(scenario.membersAfterRequest) }
        guard index < scenario.replies.count else { return .text(500, "unexpected request") }
        return .text(scenario.replies[index].status, scenario.replies[index].body)
    }
}

private struct MemberAPI: RequestHandler {
    let name: String
    let apis: ScriptedAPIs

    func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }
    func respond(_ request: ServerRequest) async -> ServerResponse { await apis.respond(to: request, as: name) }
}
