// The store does not answer: who goes on, who stops, and when.
// Facts: HA-041, HA-042, HA-140, HA-416.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Store silent") struct StoreSilentTests {
    private static func renewed(secondsAgo: Int) -> Observation {
        Observation.primary.storeSilent.lease(60).with {
            ($0.leaseExtendedAt, $0.lastClusterWithLeader) = ($0.now - .seconds(secondsAgo), .healthy)
        }
    }

    static let rows: [Row] = [
        Row(
            "paused: a primary goes on without the store, lease or no lease", .primary.paused.storeSilent.noLease,
            fires: "store-silent/paused", then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "paused: a promotion that still replays WAL ends with its lease",
            .standby.paused.storeSilent.lease(1).busy(.promote, isPastReturn: true),
            fires: "store-silent/free-the-hands", doing: [.cancelJob], then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "paused: until then it goes on", .standby.paused.storeSilent.lease(12).busy(.promote, isPastReturn: true),
            fires: "store-silent/lease-valid", then: .settles(.dcsUnreachableLeaseValid(left: .seconds(12), .noAnswer))),
        Row(
            "paused: a promotion that has come through is a primary, and stays",
            .primary.paused.storeSilent.noLease.busy(.promote, isPastReturn: true),
            fires: "store-silent/paused", then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "a demotion under way is not called off", .primary.storeSilent.noLease.busy(.demote(.withoutDCS)),
            fires: "store-silent/already-demoting", then: .settles(.jobInProgress(.demote(.withoutDCS)))),
        Row(
            "a primary with a lease goes on writing", .primary.storeSilent.lease(12), fires: "store-silent/lease-valid",
            then: .settles(.dcsUnreachableLeaseValid(left: .seconds(12), .noAnswer))),
        Row(
            "an isolated primary stops when its renewal is overdue", renewed(secondsAgo: 20),
            world: { $0.peers = [.silent("beta"), .silent("gamma")] }, fires: "store-silent/lease-ends",
            then: .begins(.demote(.withoutDCS))),
        Row(
            "an isolated primary does not stop before Patroni would", renewed(secondsAgo: 19),
            world: { $0.peers = [.silent("beta"), .silent("gamma")] }, fires: "store-silent/lease-valid",
            then: .settles(.dcsUnreachableLeaseValid(left: .seconds(60), .noAnswer))),
        Row(
            "a primary that reaches a member uses its whole lease", renewed(secondsAgo: 20),
            world: { $0.peers = [.silent("beta"), .standby("gamma")] }, fires: "store-silent/lease-valid",
            then: .settles(.dcsUnreachableLeaseValid(left: .seconds(60), .noAnswer))),
        Row(
            "a primary whose lease is about to end stops, in time to be down before it ends",
            .primary.storeSilent.lease(4),
            fires: "store-silent/lease-ends", then: .begins(.demote(.withoutDCS))),
        Row(
            "a primary whose lease has ended stops", .primary.storeSilent.lease(-3), fires: "store-silent/lease-ends",
            then: .begins(.demote(.withoutDCS))),
        Row(
            "a primary that does not answer is stopped as well: it may still accept writes",
            .primary.server(.unresponsive("timeout")).storeSilent.lease(1), memory: { $0.wasPrimary() },
            fires: "store-silent/lease-ends", then: .begins(.demote(.withoutDCS))),
        Row(
            "a promotion under way is called off when the lease ends", .standby.storeSilent.lease(1).busy(.promote),
            fires: "store-silent/free-the-hands", doing: [.cancelJob], then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "a restart of a primary is called off when the lease ends: it would come up writable",
            .crashedPrimary.storeSilent.lease(1).busy(.restart(startTimeout: nil)), memory: { $0.wasPrimary() },
            fires: "store-silent/free-the-hands", doing: [.cancelJob], then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "a restart of a standby goes on", .stoppedStandby.storeSilent.busy(.restart(startTimeout: nil)),
            fires: "store-silent/wait", then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "creating the cluster goes on: nobody else has its data", .primary.storeSilent.noLease.busy(.bootstrap),
            memory: { $0.recordJobStart(.bootstrap, at: .start) }, fires: "store-silent/wait",
            then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "a demoted primary comes back readable", .crashedPrimary.storeSilent.noLease, memory: { $0.wasDemoted() },
            fires: "store-silent/demoted", then: .begins(.start(.standby(.nobody)))),
        Row(
            "a demoted primary that failed to start is not started again and again",
            .crashedPrimary.storeSilent.noLease,
            memory: {
                $0.wasDemoted()
                $0.startFailure = .init(reason: "no space left on device", at: .start)
            }, fires: "store-silent/wait", then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "but once a loop_wait: the store may be away for long", .crashedPrimary.storeSilent.noLease,
            memory: {
                $0.wasDemoted()
                $0.startFailure = .init(reason: "it was killed", at: .start - .seconds(10))
            }, fires: "store-silent/demoted", then: .begins(.start(.standby(.nobody)))),
        Row(
            "a standby stays what it is", .standby.storeSilent, fires: "store-silent/wait",
            then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "a stopped primary stays stopped: nobody knows who leads", .crashedPrimary.storeSilent.lease(15),
            memory: { $0.wasPrimary() }, fires: "store-silent/wait", then: .settles(.dcsUnreachable(.noAnswer))),
        Row(
            "a member that has missed a rotation stays stopped",
            .stoppedStandby.with { $0.dcs = .unreachable(DCSError(.excluded, "missed")) },
            fires: "store-silent/excluded", then: .settles(.dcsUnreachable(DCSError(.excluded, "missed")))),
        Row(
            "and is stopped if it was running", .standby.with { $0.dcs = .unreachable(DCSError(.excluded, "missed")) },
            fires: "store-silent/excluded", then: .begins(.demote(.withoutDCS))),
        Row(
            "an agent that begins while the store is away lets readers in", .stoppedStandby.storeSilent,
            fires: "store-silent/demoted", then: .begins(.start(.standby(.nobody)))),
        Row(
            "also on what was a primary: who leads shows later", .crashedPrimary.storeSilent.noLease,
            fires: "store-silent/demoted", then: .begins(.start(.standby(.nobody)))),
        Row(
            "a standby that has ended since stays what it is", .stoppedStandby.storeSilent,
            memory: { $0.update(with: .standby) }, fires: "store-silent/wait",
            then: .settles(.dcsUnreachable(.noAnswer))),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }
}
