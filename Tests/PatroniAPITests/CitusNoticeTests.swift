// What workers of a Citus cluster tell its coordinator, over the REST API.
// Facts: API-024, API-027, API-182, HA-332.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniAPI
@testable import PatroniMembers
@testable import PatroniSupport

@Suite("REST API: Citus", .fewAtATime) struct CitusNoticeTests {
    @Test func `a notice has Patroni's words, and is answered with OK whatever it says`() async throws {
        let notice = CitusWorkerNotification(
            .beforeDemote, group: 2, leader: "w", clientPauseTimeout: .seconds(30),
            runningStatementGracePeriod: .seconds(10))
        #expect(
            notice.json.text(.spaceAfterSeparators)
                == #"{"type": "before_demote", "group": 2, "leader": "w", "timeout": 30, "cooldown": 10}"#)
        #expect(CitusWorkerNotification(body: notice.json) == notice)
        try await withAPI { rig in
            for path in ["/citus", "/mpp"] {
                let answer = try await rig.ask(.post, path, notice.json.text())
                #expect(answer == Answer(status: 200, body: "OK"))
            }
            let odd = try await rig.ask(.post, "/citus", #"{"type": "before_lunch", "group": 2, "leader": "w"}"#)
            #expect(odd == Answer(status: 200, body: "OK"))
            #expect(rig.backend.calls == Array(repeating: "citus before_demote of w in group 2", count: 2))
            let client = try MemberClient(APIClientSettings())
            var coordinator = Member(name: "c")
            coordinator.apiURL = "http://127.0.0.1:\(rig.port)/patroni"
            #expect(await client.send(notice, to: coordinator, by: SystemClock().now + .seconds(60)))
            #expect(rig.backend.calls.count == 3)
            await client.shutdown()
        }
    }

    @Test func `members of other groups count as members`() async throws {
        var worker = Member(name: "w")
        worker.apiURL = "http://127.0.0.1:8008/patroni"
        for neighbours in [[], [worker]] {
            try await withAPI(
                .primary { $0.otherCitusGroupMembers = neighbours }, { $0.allowlistIncludesMembers = true }
            ) {
                rig in
                let answer = try await rig.ask(.post, "/citus", #"{"a": 1}"#)
                #expect(answer.status == (neighbours.isEmpty ? 403 : 200))
            }
        }
    }
}
