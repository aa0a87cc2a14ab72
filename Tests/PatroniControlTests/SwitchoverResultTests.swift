// `patronictl switchover` checks the DCS before it repeats a Patroni leader's report of a failure.

import Logging
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@Suite(.fewAtATime) struct SwitchoverResultTests {
    /// A leader's REST API that passes the leader lock to `winner`, and then responds with 503.
    private struct FailingAPI: RequestHandler {
        let leader: any DCSClient
        let winner: any DCSClient
        let response: String

        func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }

        func respond(_ request: ServerRequest) async -> ServerResponse {
            let deadline = SystemClock().now + .seconds(100)
            _ = await leader.releaseLeader(position: nil, by: deadline)
            _ = await winner.acquireLeader(by: deadline)
            return .text(503, response)
        }
    }

    @Test(arguments: [
        (1, "Switchover failed", #"Successfully switched over to "beta""#),
        (0, "Switchover failed", "Switchover failed, details: 503, Switchover failed"),
        (2, "Switchover failed", "Switchover failed, details: 503, Switchover failed"),
        (1, "Switchover cancelled", "Switchover failed, details: 503, Switchover cancelled"),
    ])
    func `an unexplained failure is a success only if the candidate is the leader`(
        winner: Int, response: String, expected: String
    ) async throws {
        let port = TestPorts.next()
        let cluster = try await ClusterOnPaper(apiPort: port)
        let api = FailingAPI(leader: cluster.stores[0], winner: cluster.stores[winner], response: response)
        let server = HTTPServer(handler: api, log: Logger(label: "test"))
        try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: port)))
        let run = await cluster.run(["switchover", "--candidate", "beta", "--force"], typing: [])
        await server.stop(by: SystemClock().now + .seconds(2))
        await cluster.remove()
        #expect(run.output.contains(expected), "\(run.output)\(run.complaints)")
    }
}
