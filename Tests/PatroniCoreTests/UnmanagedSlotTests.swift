// When slots that belong to no member and to no setting are dropped.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct UnmanagedSlotTests {
    private struct Rounds {
        var slots = UnmanagedSlots()
        var server = UnmanagedSlots.Server(postmasterPID: 1, version: 150_000, isFollower: false)
        var wanted = DesiredSlots()
        var now = Moment(nanoseconds: 0)

        @discardableResult
        mutating func review(_ existing: ExistingSlot..., after seconds: Int = 1) -> UnmanagedSlots.ReviewResult {
            now = now + .seconds(seconds)
            return slots.review(existing, desired: wanted, on: server, grace: .seconds(30), at: now)
        }
    }

    private static func logical(_ name: String, at position: UInt64 = 1, isActive: Bool = false) -> ExistingSlot {
        ExistingSlot(
            name: name, kind: .logical(database: "d", plugin: "p"), isActive: isActive, confirmedLSN: LSN(position))
    }

    private let capture = Self.logical("capture")

    @Test func `a slot created at run time is kept, with one warning`() {
        var rounds = Rounds()
        rounds.review()
        #expect(rounds.review(capture).warnings.count == 1)
        rounds.server.isFollower = true
        #expect(rounds.review(capture, after: 1_000_000) == .init())
    }

    @Test(arguments: [true, false]) func `the leader keeps an idle logical slot whose WAL is bounded`(isFollower: Bool)
    {
        var rounds = Rounds()
        var (logical, physical) = (capture, ExistingSlot(name: "barman"))
        (logical.isBounded, physical.isBounded, rounds.server.isFollower) = (true, true, isFollower)
        rounds.review(logical, physical)
        let dropped = rounds.review(logical, physical, after: 1000).droppableSlots
        #expect(dropped == (isFollower ? ["barman", "capture"] : ["barman"]))
    }

    @Test func `a new standby leader drops inactive logical slots at once, but only then`() {
        var rounds = Rounds()
        rounds.review()
        rounds.review(capture)
        rounds.server.isNewStandbyLeader = true
        let (active, physical) = (Self.logical("active", isActive: true), ExistingSlot(name: "barman", kind: .physical))
        #expect(rounds.review(capture, active, physical).droppableSlots == ["capture"])
        #expect(rounds.review(Self.logical("later")).droppableSlots.isEmpty)
    }

    @Test(arguments: [true, false])
    func `an unused slot is dropped after a restart or maintenance mode, with notice`(isRestart: Bool) {
        var rounds = Rounds()
        rounds.review()
        rounds.review(capture)
        if isRestart { rounds.server.postmasterPID = 2 } else { rounds.slots.enterMaintenanceMode() }
        let notice = rounds.review(capture)
        #expect(notice.droppableSlots.isEmpty && notice.warnings.first?.contains("within 30 s") == true)
        #expect(rounds.review(capture, after: 29) == .init())
        #expect(rounds.review(capture).droppableSlots == ["capture"])
    }

    @Test func `the warning states that a new leader ends the grace period`() {
        var rounds = Rounds()
        let notice = rounds.review(capture)
        #expect(notice.warnings.first?.hasSuffix("(sooner if another member becomes the leader)") == true)
        rounds.server.isFollower = true
        #expect(rounds.review(capture).droppableSlots == ["capture"])
    }

    @Test(arguments: [logical("capture", isActive: true), logical("capture", at: 2)])
    func `a consumer that returns in time keeps its slot`(used: ExistingSlot) {
        var rounds = Rounds()
        rounds.review(capture)
        rounds.review(used)
        #expect(rounds.review(capture, after: 1000).droppableSlots.isEmpty)
    }

    @Test func `a slot that is removed from the configuration is dropped in the round after the warning`() {
        var rounds = Rounds()
        rounds.wanted.logical["capture"] = LogicalSlot(database: "d", plugin: "p")
        #expect(rounds.review(capture) == .init())
        rounds.wanted = DesiredSlots()
        let notice = rounds.review(capture)
        #expect(notice.droppableSlots.isEmpty && notice.warnings.count == 1)
        #expect(rounds.review(capture).droppableSlots == ["capture"])
    }

    @Test func `a table synchronization slot is dropped only where it cannot be used`() {
        let slot = Self.logical("pg_16390_sync_16384_7400000000000000001")
        var rounds = Rounds()
        rounds.review(slot)
        #expect(rounds.review(slot, after: 1_000_000).droppableSlots.isEmpty)
        rounds.server = .init(postmasterPID: 2, version: 160_000, isFollower: true)
        rounds.review(slot)
        #expect(rounds.review(slot).droppableSlots.isEmpty)
        rounds.server = .init(postmasterPID: 3, version: 150_000, isFollower: true)
        rounds.review(slot)
        #expect(rounds.review(slot).droppableSlots == [slot.name])
    }
}
