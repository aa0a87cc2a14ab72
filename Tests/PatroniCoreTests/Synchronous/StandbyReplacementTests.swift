// The early replacement of a synchronous standby whose node has failed or whose PostgreSQL is frozen. alpha is the leader.

import PatroniClusterModel
import PatroniHA
import PatroniSupport
import Testing

@Suite struct StandbyReplacementTests {
    typealias Input = SynchronousReplication.StepInput

    private static let removal = SynchronousReplication.Step.writeSyncKey(
        SyncState(leader: "alpha", standbys: []), because: .removingStandby)

    /// beta is the synchronous standby, and has confirmed nothing since LSN 50.
    private func input(beta: Duration = .seconds(2), gamma: Duration = .zero, gammaAt position: UInt64 = 100) -> Input {
        var input = Input.make(
            listed: ["beta"], names: "beta", streams: [.of("beta", "sync", at: 50), .of("gamma", at: position)])
        input.heartbeatAges = ["beta": beta, "gamma": gamma]
        return input
    }

    /// Returns the step after the input has stayed the same for `duration`.
    private func step(_ input: Input, after duration: Duration = .seconds(1)) -> SynchronousReplication.Step {
        var (machine, later) = (SynchronousReplication(), input)
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        machine.recordStandbyNamesApplied(SynchronousNames(parsing: input.status.standbyNames) ?? .noStandby)
        _ = machine.nextStep(input)
        later.now = input.now + duration
        return machine.nextStep(later)
    }

    @Test func `the standby leaves the sync key first`() { #expect(step(input()) == Self.removal) }

    @Test func `a slow standby that accepts heartbeats stays`() {
        #expect(step(input(beta: .seconds(1))) == .noChangeNeeded)
    }

    @Test func `a frozen standby that accepts heartbeats is replaced only by one that works`() {
        #expect(step(input(beta: .zero), after: .seconds(2)) == Self.removal)
        #expect(step(input(beta: .zero, gammaAt: 60), after: .seconds(2)) == .noChangeNeeded)
    }

    @Test func `with remote_apply, a late report of the replay LSN replaces nobody`() {
        var input = input(beta: .zero)
        input.status.synchronousCommitLevel = "remote_apply"
        input.status.streams[0].flushed = input.status.endOfWAL
        #expect(step(input, after: .seconds(9)) == .noChangeNeeded)
    }

    @Test func `a standby that confirms WAL stays, even if its agent is down`() {
        var input = input()
        input.status.streams[0] = .of("beta", "sync")
        #expect(step(input) == .noChangeNeeded)
    }

    @Test func `an isolated leader removes no standby`() {
        #expect(step(input(gamma: .seconds(1))) == .noChangeNeeded)
        #expect(step(input(gammaAt: 50)) == .noChangeNeeded)
    }

    @Test func `the number of confirmations does not drop`() {
        var alone = input()
        alone.status.streams.removeLast()
        #expect(step(alone) == .noChangeNeeded)

        var both = input()
        (both.settings.synchronousNodeCount, both.sync.standbys) = (2, ["beta", "gamma"])
        both.status.standbyNames = SynchronousNames.waitingForAll(of: ["beta", "gamma"]).settingValue ?? ""
        both.status.streams[1].syncState = "sync"
        #expect(step(both) == .noChangeNeeded)
    }

    @Test func `a replica that has left the lost standby can replace it`() {
        var input = input()
        input.members[2] = input.members[2].tagged("replicatefrom", "beta")
        #expect(step(input) == Self.removal)
    }
}
