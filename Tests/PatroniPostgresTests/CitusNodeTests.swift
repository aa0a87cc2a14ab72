// pg_dist_node: which calls lead from what the table holds to what it ought to hold, and in which order. No server.
// Facts: HA-333, HA-334, HA-335, HA-336, HA-285.

import PatroniClusterModel
import PatroniHA
import PatroniSupport
import Testing

@testable import PatroniPostgres

@Suite struct CitusNodeChangesTests {
    private static func host(_ name: String) -> Endpoint { Endpoint(host: name, port: 5432) }

    /// What Citus would make of the calls; it refuses what the comments of ``CitusNodeChanges`` say.
    private struct Table {
        var rows: [CitusNodeRow]
        var mayResize = true
        var nextID = 100

        mutating func take(_ change: CitusNodeChange) throws {
            switch change {
            case .add(let place, let group, let isPrimary):
                try #require(mayResize, "added after a move")
                rows.append(CitusNodeRow(id: nextID, group: group, address: place, isPrimary: isPrimary))
                nextID += 1
            case .updateAddress(let id, let place):
                mayResize = false
                let index = try #require(rows.firstIndex { $0.id == id })
                rows[index].address = place
            case .remove(let place):
                try #require(mayResize, "removed after a move")
                let index = try #require(rows.firstIndex { $0.address == place })
                try #require(!rows[index].isPrimary, "a primary's row was removed")
                rows.remove(at: index)
            }
            try #require(Set(rows.map(\.address)).count == rows.count, "two rows with one address after \(change)")
        }

        /// One transaction.
        mutating func bring(to wanted: CitusTopology, isHidden: Bool = false) throws {
            let changes = CitusNodeChanges.changes(
                from: rows, to: wanted, makesPrimaryUnreachable: isHidden, transactionHasMovedNode: !mayResize)
            for change in changes { try take(change) }
        }

        mutating func commit() { mayResize = true }
        var primary: Endpoint? { rows.first(where: \.isPrimary)?.address }
        var secondaries: Set<Endpoint> { Set(rows.filter { !$0.isPrimary }.map(\.address)) }
    }

    private static func subsets(_ names: [String]) -> [[String]] {
        names.reduce([[]]) { sets, name in sets + sets.map { $0 + [name] } }
    }

    /// Every way from one set of up to four members to another, with and without warning.
    @Test(arguments: [false, true])
    func `from everywhere to everywhere, the primary at once, the rest by the second comparison`(isAnnounced: Bool)
        throws
    {
        let names = ["a", "b", "c", "d"]
        for before in Self.subsets(["b", "c", "d"]) {
            for primary in names {
                for after in Self.subsets(names.filter { $0 != primary }) {
                    var table = Table(rows: [CitusNodeRow(id: 1, group: 1, address: Self.host("a"), isPrimary: true)])
                    for (index, name) in before.enumerated() {
                        table.rows.append(
                            CitusNodeRow(id: index + 2, group: 1, address: Self.host(name), isPrimary: false))
                    }
                    if isAnnounced {
                        let old = CitusTopology(
                            group: 1, primary: Self.host("a"), secondaries: before.map(Self.host))
                        try table.bring(to: old, isHidden: true)
                        #expect(table.primary == Self.host("a-demoted"))
                    }
                    let wanted = CitusTopology(group: 1, primary: Self.host(primary), secondaries: after.map(Self.host))
                    try table.bring(to: wanted)
                    // Once more before the commit: a member has come or gone meanwhile.
                    if isAnnounced { try table.bring(to: CitusTopology(group: 1, primary: wanted.primary)) }
                    #expect(table.primary == wanted.primary && table.rows.first?.id == 1)
                    table.commit()
                    try table.bring(to: wanted)
                    #expect(table.secondaries == Set(wanted.secondaries), "\(before) to \(primary), \(after)")
                    #expect(CitusNodeChanges.changes(from: table.rows, to: wanted).isEmpty)
                }
            }
        }
    }

    @Test func `old and new primary change rows`() {
        let rows = [
            CitusNodeRow(id: 4, group: 1, address: Self.host("a"), isPrimary: true),
            CitusNodeRow(id: 5, group: 1, address: Self.host("b"), isPrimary: false),
            CitusNodeRow(id: 6, group: 2, address: Self.host("c"), isPrimary: true),
        ]
        let wanted = CitusTopology(group: 1, primary: Self.host("b"), secondaries: [Self.host("a")])
        #expect(
            CitusNodeChanges.changes(from: rows, to: wanted) == [
                .updateAddress(id: 4, to: Self.host("a-demoted")), .updateAddress(id: 5, to: Self.host("a")),
                .updateAddress(id: 4, to: Self.host("b")),
            ])
    }

    @Test func `a new group is added, its primary first`() {
        let wanted = CitusTopology(group: 3, primary: Self.host("a"), secondaries: [Self.host("b")])
        #expect(
            CitusNodeChanges.changes(from: [], to: wanted) == [
                .add(Self.host("a"), group: 3, isPrimary: true), .add(Self.host("b"), group: 3, isPrimary: false),
            ])
        #expect(CitusNodeChanges.changes(from: [], to: wanted, makesPrimaryUnreachable: true).isEmpty)
    }
}

@Suite struct CitusKeeperTests {
    private let start = Moment(nanoseconds: 1_000_000_000_000)

    private func topology(_ group: Int, _ primary: String = "a") -> CitusTopology {
        CitusTopology(group: group, primary: Endpoint(host: primary, port: 1))
    }

    private func notice(_ kind: CitusWorkerNotification.Kind, _ group: Int) -> CitusWorkerNotification {
        CitusWorkerNotification(
            kind, group: group, leader: "a", clientPauseTimeout: .seconds(30), runningStatementGracePeriod: .seconds(10)
        )
    }

    /// The group and the notice of the order that comes next.
    private func next(_ keeper: CitusUpdateQueue, at now: Moment) -> CitusUpdateQueue.Update? {
        if case .applyUpdate(let order) = keeper.nextStep(at: now) { order } else { nil }
    }

    @Test func `a handover holds the transaction open, and nobody else gets in between`() throws {
        var keeper = CitusUpdateQueue()
        _ = keeper.enqueue(notice(.beforeDemote, 1), topology(1), at: start)
        let first = try #require(next(keeper, at: start))
        #expect(first.makesPrimaryUnreachable && first.keepsTransactionOpen)
        keeper.finish(first, isOpen: true, at: start)
        keeper.reconcile([topology(0), topology(1), topology(2)], readAt: start + .seconds(1))
        #expect(keeper.nextStep(at: start + .seconds(1)) == .wait(until: start + .seconds(30)))
        _ = keeper.enqueue(notice(.beforePromote, 1), topology(1, "b"), at: start + .seconds(2))
        let second = try #require(next(keeper, at: start + .seconds(2)))
        #expect(!second.makesPrimaryUnreachable && second.keepsTransactionOpen)
        keeper.finish(second, isOpen: true, at: start + .seconds(2))
        #expect(keeper.nextStep(at: start + .seconds(3)) == .wait(until: start + .seconds(32)))
        _ = keeper.enqueue(notice(.afterPromote, 1), topology(1, "b"), at: start + .seconds(4))
        let last = try #require(next(keeper, at: start + .seconds(4)))
        #expect(!last.keepsTransactionOpen)
        keeper.finish(last, isOpen: false, at: start + .seconds(4))
        // Then the others, the coordinator first.
        #expect(next(keeper, at: start + .seconds(4))?.desired.group == 0)
    }

    @Test func `who announces and doesn't come is not waited for for ever`() throws {
        var keeper = CitusUpdateQueue()
        _ = keeper.enqueue(notice(.beforeDemote, 1), topology(1), at: start)
        keeper.finish(try #require(next(keeper, at: start)), isOpen: true, at: start)
        #expect(keeper.nextStep(at: start + .seconds(30)) == .rollBack)
        keeper.clearTransaction()
        #expect(keeper.nextStep(at: start + .seconds(30)) == .idle)
        keeper.reconcile([topology(1)], readAt: start + .seconds(31))
        #expect(next(keeper, at: start + .seconds(31))?.switchoverNotification == nil)
    }

    @Test func `what a worker says counts more than an older look at the store`() throws {
        var keeper = CitusUpdateQueue()
        _ = keeper.enqueue(notice(.afterPromote, 1), topology(1, "b"), at: start)
        keeper.reconcile([topology(1, "a")], readAt: start + .seconds(1))
        let order = try #require(next(keeper, at: start))
        #expect(order.desired == topology(1, "b") && keeper.updates.count == 1)
        keeper.finish(order, isOpen: false, at: start + .seconds(2))
        keeper.reconcile([topology(1, "a")], readAt: start - .seconds(1))
        #expect(keeper.nextStep(at: start + .seconds(2)) == .idle)
    }
}

@Suite struct CitusSlotTests {
    static let slots: [(String, String, Bool)] = [
        ("citus_shard_move_slot_1_2", "pgoutput", true), ("citus_shard_move_slot_1_2_30", "pgoutput", true),
        ("citus_shard_split_slot_1_2_3", "citus", true), ("citus_shard_split_slot_1_2_3", "pgoutput", false),
        ("citus_shard_move_slot_1", "pgoutput", false), ("citus_shard_move_slot_1_02", "pgoutput", false),
        ("citus_shard_move_slot_1_2_3_4", "pgoutput", false), ("mine", "pgoutput", false),
    ]

    @Test(arguments: slots)
    func `slots over which shards are moving stay on the primary`(name: String, plugin: String, isTheirs: Bool) {
        let slot = ExistingSlot(name: name, kind: .logical(database: "shop", plugin: plugin))
        let ignored = IgnoredSlots(Cluster(), citusDatabase: "shop")
        #expect(ignored.matches(slot, isPrimary: true) == isTheirs)
        #expect(!ignored.matches(slot, isPrimary: false))
        #expect(!IgnoredSlots(Cluster(), citusDatabase: "other").matches(slot, isPrimary: true))
        #expect(!IgnoredSlots(Cluster()).matches(slot))
        let actions = SlotPlan.actions(
            desired: DesiredSlots(), existing: [slot], ignored: ignored, isPaused: false,
            mayDropSlotsHoldingBackVacuum: false,
            isPrimary: true)
        #expect(actions.isEmpty == isTheirs)
    }
}

@Suite struct CitusFailureTests {
    static let failures: [(SQLError, Bool)] = [
        (.connectionLost("terminating connection due to administrator command"), true),
        (.cannotConnect(.noServerListening, message: ""), true),
        (.cannotConnect(.startingOrStopping, message: "the database system is shutting down"), true),
        (
            .server(
                ServerErrorResponse(sqlState: "25006", message: "cannot execute UPDATE in a read-only transaction")),
            true
        ),
        (.server(ServerErrorResponse(sqlState: "42883", message: "function citus_add_node does not exist")), false),
        (.cannotConnect(.authenticationFailed, message: ""), false), (.timedOut(""), false),
    ]

    @Test(arguments: failures)
    func `a coordinator that hands over is no error`(error: SQLError, isEnd: Bool) {
        #expect(error.indicatesDemotion == isEnd)
    }
}
