// Real agents on a real store undo what nobody confirms.

import PatroniClusterModel
import TestSupport
import Testing

@testable import PatroniLoop
@testable import PatroniSupport

@Suite(.inVirtualTime) struct UnconfirmedChangesTests {
    /// Writes `ttl: 40` as `patronictl edit-config --confirm` does, to be confirmed within an hour.
    private func change(_ rig: Rig) async throws {
        let old = try #require(try await rig.cluster().configuration).values
        var new = old
        new["ttl"] = 40
        let change = UnconfirmedConfigurationChange(
            from: old, to: new, confirmationDeadline: rig.time.wallTime + .seconds(3600))
        try await rig.configure(change.added(to: new))
    }

    private func endTheTime(_ rig: Rig) async throws {
        try await rig.configure([UnconfirmedConfigurationChange.key: ["until": .string(rig.time.wallTime.iso8601())]])
    }

    @Test func `the leader undoes what nobody confirms, and keeps what others have changed meanwhile`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await change(rig)
            try await rig.eventually("alpha follows the change") { await alpha.probe.settings.ttl == .seconds(40) }
            try await rig.configure(["maximum_lag_on_failover": 7])
            try await endTheTime(rig)
            try await rig.eventually("it is undone") { await alpha.probe.settings.ttl == .seconds(20) }
            let values = try #require(try await rig.cluster().configuration).values
            #expect(values["ttl"] == 20 && values["maximum_lag_on_failover"] == 7)
            #expect(values[UnconfirmedConfigurationChange.key] == nil)
        }
    }

    @Test func `a standby undoes it when nobody leads`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            // In maintenance mode nobody takes over.
            try await rig.configure(["pause": true])
            try await change(rig)
            await alpha.agent.requestShutdown()
            try await rig.eventually("nobody leads") { try await rig.leader == nil }
            try await endTheTime(rig)
            try await rig.eventually("beta undoes it") {
                try await rig.cluster().configuration?.values["ttl"] == 20
            }
        }
    }
}
