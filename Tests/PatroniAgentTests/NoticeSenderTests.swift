// Notices reach a webhook and a program; what fails is tried again, then logged.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniAgent

/// Refuses the first requests, then takes all.
private final class Webhook: RequestHandler {
    private let state: Mutex<(refusals: Int, bodies: [String])>

    init(refusals: Int) { state = Mutex((refusals, [])) }

    var bodies: [String] { state.withLock { $0.bodies } }
    func immediateResponse(to request: ServerRequest) -> ServerResponse? { nil }

    func respond(_ request: ServerRequest) async -> ServerResponse {
        state.withLock { state in
            if state.refusals > 0 {
                state.refusals -= 1
                return .text(503, "later")
            }
            state.bodies.append(String(decoding: request.body, as: UTF8.self))
            return .text(200, "ok")
        }
    }
}

@Suite("Sending notices", .fewAtATime) struct NoticeSenderTests {
    private let notice = OperatorNotification(.leaderChanged, "beta", "beta leads after alpha")

    private func sender(_ settings: NotificationSettings) -> NotificationSender {
        NotificationSender(settings, scope: "batman", memberName: "beta", logger: Logger(label: "test"))
    }

    @Test func `a webhook that is busy is asked again, and gets everything once and in order`() async throws {
        let webhook = Webhook(refusals: 1)
        let server = HTTPServer(handler: webhook, log: Logger(label: "test"))
        try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: 0)))
        let sender = sender(NotificationSettings(url: "http://127.0.0.1:\(await server.port ?? 0)/secret"))
        sender.send(notice)
        sender.send(OperatorNotification(.redundancyLost, "beta", "no standby could replace beta if it failed"))
        await sender.drain()
        let events = webhook.bodies.map { (try? JSON.parse($0))?["event"]?.string }
        #expect(events == ["leader_changed", "redundancy_lost"])
        #expect(webhook.bodies.first?.contains("batman: beta leads after alpha") == true)
        await server.stop(by: SystemClock().now + .seconds(2))
    }

    @Test func `a connection error does not reveal the path of the webhook`() async throws {
        let server = HTTPServer(handler: Webhook(refusals: 0), log: Logger(label: "test"))
        try await server.apply(ServerOptions(listen: Endpoint(host: "127.0.0.1", port: 0)))
        let url = "http://127.0.0.1:\(await server.port ?? 0)/hooks/secret"
        await server.stop(by: SystemClock().now + .seconds(2))
        let result = await sender(NotificationSettings(url: url)).post(notice, to: url, at: SystemClock().wallTime)
        #expect(result == .retryableFailure("webhook: Connection refused"))
    }

    @Test func `a program hears event, member, cluster and sentence`() async throws {
        let file = "/tmp/patroni-notice-\(SystemClock().now.nanoseconds)"
        defer { unlink(file) }
        let sender = sender(NotificationSettings(command: "sh -c 'printf \"%s,\" \"$@\" > \(file)' told"))
        sender.send(notice)
        await sender.drain()
        #expect(try FileReading.text(FilePath(file)) == "leader_changed,beta,batman,beta leads after alpha,")
    }

    @Test func `without settings nothing is sent, not even after they are added`() async throws {
        let file = "/tmp/patroni-unsent-notice-\(SystemClock().now.nanoseconds)"
        defer { unlink(file) }
        let sender = sender(NotificationSettings())
        sender.send(notice)
        sender.apply(NotificationSettings(command: "sh -c 'printf \"%s,\" \"$1\" >> \(file)' told"))
        sender.send(OperatorNotification(.redundancyLost, "beta", "no standby could replace beta if it failed"))
        await sender.drain()
        #expect(try FileReading.text(FilePath(file)) == "redundancy_lost,")
    }
}
