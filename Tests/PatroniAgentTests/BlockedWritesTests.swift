// The leader notices by itself that writes don't get through, and tells people.

import PatroniConfiguration
import PatroniDiagnostics
import PatroniPorts
import Synchronization
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniLoop

@Suite(.fewAtATime) struct BlockedWritesTests {
    private final class Heard: Notifier {
        private let notices = Mutex<[OperatorNotification]>([])
        var events: [OperatorNotification.Event] { notices.withLock { $0.map(\.event) } }
        func send(_ notice: OperatorNotification) { notices.withLock { $0.append(notice) } }
        func apply(_ settings: NotificationSettings) {}
    }

    @Test func `writes that wait are told after a while, and when they work again`() async throws {
        let (rig, heard) = (try await Rig(), Heard())
        let alpha = try await rig.member("alpha", notifier: heard)
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha) {
            try await rig.eventually("alpha leads") { try await rig.leader == "alpha" }
            await alpha.server.trouble { $0.writes = .unconfirmedByStandbys }
            try await rig.eventually("it is told") { heard.events == [.writesBlocked] }
            await alpha.server.trouble { $0.writes = .written }
            try await rig.eventually("the end is told") { heard.events == [.writesBlocked, .writesWorkAgain] }
        }
    }
}
