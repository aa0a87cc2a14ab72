// Which cluster operations exclude each other, and how the claim is stored.

import Testing

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniSupport

@Suite struct ClusterOperationTests {
    private typealias Kind = ClusterOperation.Kind

    private static let restore = ClusterRestore(RestoreRequest(to: .latest), of: .ours, at: .noon, after: nil)
    private static let upgrade = MajorUpgrade(UpgradeRequest(version: 17))

    private func cluster(_ values: [String: String]) -> Cluster {
        let keys = values.merging([ClusterKey.initialize: SystemIdentifier.ours.text]) { first, _ in first }
        return Cluster(keys: keys.mapValues { StoredKey(value: $0, version: KeyVersion(1)) })
    }

    /// The keys while an operation is running. An earlier release writes only the plan.
    private func keys(running kind: Kind) -> [String: String] {
        switch kind {
        case .restore: [ClusterKey.restore: Self.restore.storedText]
        case .upgrade: [ClusterKey.upgrade: Self.upgrade.storedText]
        default: [ClusterKey.operation: ClusterOperation(kind, id: "1", driver: "pg1", progress: "step 2").storedText]
        }
    }

    @Test(arguments: ClusterOperation.Kind.allCases, ClusterOperation.Kind.allCases)
    func `no operation starts while another is running`(first: ClusterOperation.Kind, second: ClusterOperation.Kind)
        throws
    {
        let running = cluster(keys(running: first))
        #expect(try #require(running.obstacle(toStarting: second)).message.contains(first.name))
        #expect((running.obstacle(toRunningPlanOf: second) == nil) == (first == second))
    }

    @Test(arguments: ClusterOperation.Kind.allCases) func `an operation that has ended is no obstacle`(
        _ kind: ClusterOperation.Kind
    ) {
        for phase in [ClusterOperation.Phase.finished, .failed, .cancelled] {
            let claim = ClusterOperation(.rotation, id: "1", driver: "pg1", progress: "").updated { $0.phase = phase }
            let ended = cluster([
                ClusterKey.operation: claim.storedText,
                ClusterKey.restore: Self.restore.advanced(to: .failed).storedText,
                ClusterKey.upgrade: Self.upgrade.advanced(to: .cancelled).storedText,
            ])
            #expect(ended.obstacle(toStarting: kind) == nil && ended.operationStatus == nil)
        }
    }

    @Test(arguments: ["operation", "restore", "upgrade"], ["", "{", #"{"kind": "unknown"}"#])
    func `an unreadable key blocks every operation`(key: String, text: String) {
        let broken = cluster([key: text])
        #expect(broken.operation == .unreadable(key: key))
        #expect(
            Kind.allCases.allSatisfy {
                broken.obstacle(toStarting: $0) != nil && broken.obstacle(toRunningPlanOf: $0) != nil
            })
    }

    @Test func `only another restore can start while a restore waits for its replicas`() {
        let waiting = cluster([ClusterKey.restore: Self.restore.advanced(to: .rebuild).storedText])
        #expect(Kind.allCases.filter { waiting.obstacle(toStarting: $0) == nil } == [.restore])
    }

    @Test func `the headline shows the operation`() {
        var facts = Scene.healthy
        facts.cluster.claim = ClusterOperation(
            .rollingRestart, id: "1", driver: "patronictl on pg1", progress: "Restart pg2")
        let headline = Assessment(facts).headline
        #expect(
            (headline.details + [headline.advice]).contains {
                $0.contains("Rolling restart (patronictl on pg1): Restart pg2")
            })
    }

    @Test func `an upgrade plan remembers the identifiers that earlier upgrades have replaced`() throws {
        let first = Self.upgrade.activatingDatabase(.ours, insteadOf: .foreign).advanced(to: .done)
        let second = MajorUpgrade(UpgradeRequest(version: 18), in: cluster([ClusterKey.upgrade: first.storedText]))
        #expect(MajorUpgrade(stored: second.storedText) == second)
        let backup = cluster([ClusterKey.initialize: SystemIdentifier.foreign.text])
        let seen = OperationPlans(cluster([ClusterKey.upgrade: second.storedText]))
        let corrected = seen.reconciled(with: backup).applied(to: backup)
        #expect(corrected.systemIdentifier == .ours && corrected.upgrade?.step == .cancelled)
    }

    @Test func `a member with pre-upgrade data accepts the status of a member that reports the upgrade`() throws {
        let committed = Self.upgrade.activatingDatabase(.ours, insteadOf: .foreign)
        let replaced = try #require(ReplacedData(in: cluster([ClusterKey.upgrade: committed.storedText])))
        var page: JSONObject = ["database_system_identifier": .string(SystemIdentifier.ours.text)]
        let stale = PeerIdentity(scope: nil, name: nil, systemIdentifiers: [.foreign])
        #expect(stale.mismatch(with: PeerIdentity(statusPage: .object(page))) != nil)
        page[ReplacedData.statusPageKey] = try JSON(encoding: replaced)
        #expect(stale.mismatch(with: PeerIdentity(statusPage: .object(page))) == nil)
        #expect(PeerResponse(statusPage: .object(page))?.replacedData?.systemIdentifiers == [.foreign])
    }

    @Test func `a committed upgrade stays in effect if only its new identifier has reached the restored DCS`() {
        let committed = Self.upgrade.activatingDatabase(.ours, insteadOf: .foreign)
        let seen = OperationPlans(cluster([ClusterKey.upgrade: committed.storedText]))
        for backup in [cluster([:]), cluster([ClusterKey.upgrade: Self.upgrade.storedText])] {
            #expect(seen.reconciled(with: backup).upgrade == committed)
        }
        let next = MajorUpgrade(UpgradeRequest(version: 18), in: cluster([ClusterKey.upgrade: committed.storedText]))
        let later = cluster([ClusterKey.upgrade: next.storedText])
        #expect(seen.reconciled(with: later).upgrade == next.advanced(to: .cancelled))
    }
}
