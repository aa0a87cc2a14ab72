// `GET /dashboard`: the page, and the events that keep it true. What the page makes of them scripts/test-dashboard sees in a browser.

import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import TestSupport
import Testing

@testable import PatroniAPI
@testable import PatroniClusterModel

@Suite("Dashboard") struct DashboardTests {
    @Test func `the page needs nothing from outside and may stand in no frame`() async throws {
        try await withAPI { api in
            let page = try await api.send(.get, "/dashboard")
            #expect(page.status == 200)
            #expect(page.header("content-type") == "text/html; charset=utf-8")
            #expect(page.header("content-security-policy") == "frame-ancestors 'none'")
            #expect(page.body.count <= 100_000)
            #expect(!page.text.contains("src=\"http"))
        }
    }

    @Test func `events tell all first, and then what has changed`() async throws {
        try await withAPI(.primary()) { api in
            let events = try await Self.events(api, count: 3) { number in
                if number == 1 {
                    var snapshot = api.status.current
                    snapshot.settings.isPaused = true
                    api.status.publish(snapshot)
                }
            }
            let first = try #require(events.first?.object)
            let fields = [
                "at", "member", "cluster", "patroni", "why", "history", "changes", "headline", "judged", "lease",
                "settings", "samples",
            ]
            #expect(Set(first.keys) == Set(fields))
            #expect(first["member"] == .string(api.status.current.name.text))
            #expect(events.dropFirst().contains { $0["cluster"]?["pause"] == true })
            #expect(events.dropFirst().allSatisfy { $0["member"] == nil && $0["at"] != nil })
        }
    }

    @Test func `a failover is sent with the cause that the former leader has recorded`() async throws {
        var snapshot = StatusSnapshot.primary()
        snapshot.cluster = threeMembers()
        func page(_ member: String, before: JSON, after: JSON, began: Int, _ text: String) -> JSON {
            let at = JSON.string("2026-01-02T03:04:0\(began)+00:00")
            let change: JSON = [
                "member": .string(member), "before": before, "after": after, "began": at,
                "ended": "2026-01-02T03:04:09+00:00", "steps": [["at": at, "text": .string(text), "kind": "other"]],
            ]
            return ["recent": [], "leader_changes": [change]]
        }
        try await withAPI(snapshot) { api in
            api.backend.change {
                $0.whyResponses["p1"] = page(
                    "p1", before: ["role": "leader"], after: ["role": "follower", "leader": "p2"], began: 1, "frozen")
                $0.whyResponses["p2"] = page(
                    "p2", before: ["role": "follower", "leader": "p1"], after: ["role": "leader"], began: 5, "promoted")
            }
            let changes = try await Self.events(api, count: 1) { _ in }.first?["changes"]?.array
            #expect(changes?.first { $0["member"] == "p2" }?["cause"] == "on p1: frozen")
        }
    }

    @Test func `who looks does not keep the server from stopping`() async throws {
        try await withAPI { api in
            let began = Mutex(false)
            let watching = Task { try await Self.events(api, count: .max) { _ in began.withLock { $0 = true } } }
            try await eventually("the first event", within: .seconds(60), every: .milliseconds(20)) {
                began.withLock { $0 }
            }
            let deadline = SystemClock().now + .seconds(120)
            await api.server.stop(by: deadline)
            #expect(SystemClock().now < deadline, "the server waited for the open event stream until its deadline")
            _ = try? await watching.value
        }
    }

    private static func events(
        _ api: APIRig, count: Int, _ each: @Sendable (Int) -> Void = { _ in }
    ) async throws -> [JSON] {
        let request = HTTPRequest(.get, "http://127.0.0.1:\(api.port)/dashboard/events")
        let stream = try await api.http.stream(request, headBy: SystemClock().now + .seconds(100))
        var (text, found) = ("", [JSON]())
        try await stream.forEach { piece in
            text += String(decoding: piece, as: UTF8.self)
            let lines = text.split(separator: "\n\n", omittingEmptySubsequences: false)
            text = String(lines.last ?? "")
            for line in lines.dropLast() {
                if let event = try? JSON.parse(String(line.dropFirst("data: ".count))) { found.append(event) }
                each(found.count)
            }
            return found.count < count
        }
        return found
    }
}
