// In strict mode, a standby that returns during a DCS outage confirms commits.

import PatroniClusterModel
import PatroniHA
import Testing

@Suite struct StrictModeWithoutDCSTests {
    private static let placeholder = MemberName.strictModePlaceholder.text

    private func standbyNames(
        current: String = placeholder, streams: [StandbyStream], isStrict: Bool = true
    ) -> SynchronousNames? {
        var replication = SynchronousReplication()
        return replication.standbyNamesWithoutDCS(
            .make(names: current, streams: streams) { $0.isSynchronousModeStrict = isStrict })
    }

    @Test func `a streaming member replaces the placeholder`() {
        #expect(standbyNames(streams: [.of("beta")])?.names == ["beta"])
    }

    @Test func `a client that is not a member confirms no commits`() {
        #expect(standbyNames(streams: [.of("barman")]) == nil)
        #expect(standbyNames(streams: [.stranger("beta", "async", at: 100)]) == nil)
    }

    @Test func `a setting under which commits complete is kept`() {
        #expect(standbyNames(current: "beta", streams: [.of("beta", "sync"), .of("gamma")]) == nil)
        #expect(standbyNames(current: "", streams: [.of("beta")], isStrict: false) == nil)
    }
}
