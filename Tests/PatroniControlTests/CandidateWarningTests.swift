// Commands warn of what they would interrupt or lose: a failover slot, the virtual IP, or a running backup.

import Logging
import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniControl

@Suite(.fewAtATime) struct CandidateWarningTests {
    /// The REST API of all members. Only the leader, whose URL has a numeric address, lists a slot.
    private final class API: RequestHandler {
        func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }

        func respond(_ request: ServerRequest) async -> ServerResponse {
            let isLeader = request.headers.contains { $0.name.lowercased() == "host" && $0.value.hasPrefix("127.") }
            return .text(200, isLeader && request.method == "GET" ? #"{"failover_slots": ["cdc"]}"# : "{}")
        }
    }

    private func warnings(leader: JSON, candidate: JSON?) -> [String] {
        HandoverCapabilities(why: leader).losses(handingOverTo: HandoverCapabilities(why: candidate)).map {
            $0.warning(for: "pg2").text
        }
    }

    @Test func `only the missing slots are named`() throws {
        let leader: JSON = ["failover_slots": ["cdc", "audit"]]
        #expect(warnings(leader: leader, candidate: leader) == [])
        let warning = try #require(warnings(leader: leader, candidate: ["failover_slots": ["audit"]]).first)
        #expect(warning.contains("cdc") && !warning.contains("audit"))
    }

    @Test func `a permanent slot is named only if the leader can use it and the candidate reports that it cannot`() {
        let (usable, unusable): (JSON, JSON) = (["usable_slots": ["cdc": true]], ["usable_slots": ["cdc": false]])
        #expect(warnings(leader: usable, candidate: unusable).first?.contains("cdc") == true)
        for (leader, candidate) in [(usable, usable), (unusable, unusable), (usable, JSON.null)] {
            #expect(warnings(leader: leader, candidate: candidate) == [])
        }
    }

    @Test func `a candidate without the virtual IP service gets a warning`() {
        let report = VirtualIPReport(configured: ["10.0.0.100"], assigned: [], service: nil).json
        #expect(warnings(leader: ["virtual_ip": report], candidate: ["virtual_ip": report]).count == 1)
        #expect(warnings(leader: ["virtual_ip": report], candidate: nil).count == 1)
        #expect(warnings(leader: [:], candidate: nil) == [])
    }

    private final class BackingUpAPI: RequestHandler {
        func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }
        func respond(_ request: ServerRequest) async -> ServerResponse {
            .text(200, #"{"backup": {"running": true}, "findings": []}"#)
        }
    }

    @Test(arguments: [["restore", "--to", "latest"], ["upgrade", "17"]])
    func `a running backup is a notice in the plan`(_ command: [String]) async throws {
        let port = TestPorts.next()
        let cluster = try await ClusterOnPaper(apiPort: port)
        let identifier = try #require(SystemIdentifier("7000000000000000001"))
        #expect(await cluster.stores[0].writeInitialize(identifier, by: SystemClock().now + .seconds(60)).isWritten)
        let server = HTTPServer(handler: BackingUpAPI(), log: Logger(label: "test"))
        try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: port)))
        let run = await cluster.run(command + ["--check"], typing: [])
        await server.stop(by: SystemClock().now + .seconds(2))
        await cluster.remove()
        #expect(
            run.output.contains("notice the \(command[0]) cancels the backup that is running on alpha"), "\(run.output)"
        )
    }

    private final class FailedPoolerAPI: RequestHandler {
        func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }
        func respond(_ request: ServerRequest) async -> ServerResponse {
            let problems = [
                ClusterProblem(.pooler, message: "PgBouncer on beta would not follow.", advice: "Check it."),
                ClusterProblem(.serverCertificate, message: "Another problem.", advice: "Check it."),
            ]
            return .text(200, JSON.object(["problems": .array(problems.map(\.json))]).text())
        }
    }

    private func forceSwitchover(against api: some RequestHandler) async throws -> (output: String, complaints: String)
    {
        let port = TestPorts.next()
        let cluster = try await ClusterOnPaper(apiPort: port)
        let server = HTTPServer(handler: api, log: Logger(label: "test"))
        try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: port)))
        let run = await cluster.run(["switchover", "--candidate", "beta", "--force"], typing: [])
        await server.stop(by: SystemClock().now + .seconds(2))
        await cluster.remove()
        return (run.output, run.complaints)
    }

    @Test func `a switchover warns of a failed pooler`() async throws {
        let run = try await forceSwitchover(against: FailedPoolerAPI())
        #expect(run.complaints.contains("WARNING: PgBouncer on beta would not follow."), "\(run.complaints)")
        #expect(!run.complaints.contains("Another problem"))
    }

    @Test func `a forced switchover warns on standard error and continues`() async throws {
        let run = try await forceSwitchover(against: API())
        #expect(run.complaints.contains("cdc") && !run.output.contains("cdc"), "\(run.output)\(run.complaints)")
        #expect(run.output.contains("{}"), "the response to the switchover request is printed")
    }
}
