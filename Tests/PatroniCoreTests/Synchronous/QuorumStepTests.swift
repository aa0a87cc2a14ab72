// Quorum commit, step by step, as the leader's agent takes it. alpha leads.
// HA-183, HA-184, HA-188, HA-191, HA-192, HA-193, HA-200, HA-201, HA-211.

import PatroniClusterModel
import PatroniHA
import PatroniSupport
import Testing

@Suite("Steps of quorum commit") struct QuorumStepTests {
    typealias View = SynchronousReplication.StepInput
    typealias Step = SynchronousReplication.Step

    private static let both: [StandbyStream] = [.of("beta", "quorum"), .of("gamma", "quorum")]

    private func view(
        _ listed: [MemberName] = [], quorum: Int = 0, names: String = "", streams: [StandbyStream] = both,
        members: [Member] = [.primary("alpha"), .replica("beta"), .replica("gamma")],
        change: (inout ClusterSettings) -> Void = { _ in }
    ) -> View {
        var view = View.make(listed: listed, names: names, streams: streams, members: members) {
            $0.synchronousMode = .quorum
            change(&$0)
        }
        view.sync.quorum = quorum
        return view
    }

    private func machine(_ view: View) -> SynchronousReplication {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        machine.recordStandbyNamesApplied(SynchronousNames(parsing: view.status.standbyNames) ?? .noStandby)
        return machine
    }

    /// The step of an agent all of whose writes have been answered, and who has set the names itself.
    private func step(_ view: View) -> Step {
        var machine = machine(view)
        return machine.nextStep(view)
    }

    private func publish(
        _ names: [MemberName], _ quorum: Int, _ cause: SynchronousReplication.SyncWriteReason = .quorumTransition
    ) -> Step {
        .writeSyncKey(SyncState(leader: "alpha", quorum: quorum, standbys: names), because: cause)
    }

    @Test func `from nothing to two voters: the key, PostgreSQL, confirmations, the key`() {
        var empty = view()
        empty.sync = .none
        #expect(step(empty) == publish([], 0, .synchronousModeEnabled))
        #expect(step(view()) == .setSynchronousStandbyNames(.any(1, of: ["beta", "gamma"])))
        let behind: [StandbyStream] = [.of("beta", "quorum", at: 99), .of("gamma", "async", at: 100)]
        #expect(step(view(names: "ANY 1 (beta,gamma)", streams: behind)) == .waitForStandbys)
        #expect(step(view(names: "ANY 1 (beta,gamma)")) == publish(["beta", "gamma"], 1))
        #expect(step(view(["beta", "gamma"], quorum: 1, names: "ANY 1 (beta,gamma)")) == .noChangeNeeded)
    }

    @Test func `a key of another leader is reset`() {
        var other = view(["alpha"])
        other.sync.leader = "beta"
        #expect(step(other) == publish([], 0, .syncKeyNamesOtherLeader("beta")))
    }

    @Test func `a write without an answer is settled before anything is built on the key`() {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.unknown(.noAnswer))
        let now = view(["beta", "gamma"], quorum: 1, names: "ANY 1 (beta,gamma)")
        #expect(machine.nextStep(now) == publish(["beta", "gamma"], 1, .invalidatingPendingWrite))
    }

    @Test func `names that somebody else left are ordered once more before the key changes`() {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        let now = view(["beta"], names: "ANY 1 (beta)")
        #expect(machine.nextStep(now) == .setSynchronousStandbyNames(.any(1, of: ["beta"])))
        machine.recordStandbyNamesApplied(.any(1, of: ["beta"]))
        #expect(machine.nextStep(now) == publish(["beta", "gamma"], 1))
    }

    @Test func `names that are ordered and not in force yet are ordered again`() {
        let now = view(["beta", "gamma"], quorum: 1, names: "ANY 1 (beta,gamma)")
        var machine = machine(now)
        machine.recordStandbyNamesApplied(.any(2, of: ["beta", "gamma"]))
        #expect(machine.nextStep(now) == .setSynchronousStandbyNames(.any(2, of: ["beta", "gamma"])))
    }

    @Test func `an old look at the key is passed over`() {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(9)))
        #expect(machine.nextStep(view(["beta"], names: "ANY 1 (beta)")) == .waitForStandbys)
    }

    @Test func `a key that promises too much is corrected to what is sure (HA-200)`() {
        let now = view(["beta", "gamma"], names: "ANY 1 (beta,gamma)")
        #expect(step(now) == publish(["beta", "gamma"], 1, .syncKeyDiffersFromPostgres))
        var unsure = SynchronousReplication()
        unsure.recordSyncKeyWrite(.written(KeyVersion(7)))
        #expect(unsure.nextStep(now) == publish([], 0, .syncKeyDiffersFromPostgres))
    }

    @Test func `who confirmed under other names confirms again (HA-184)`() {
        var machine = machine(view(names: "ANY 1 (beta,gamma)"))
        let late: [StandbyStream] = [.of("beta", "quorum"), .of("gamma", "async")]
        #expect(machine.nextStep(view(names: "ANY 1 (beta,gamma)", streams: late)) == publish(["beta", "gamma"], 1))
        // gamma goes; beta may lack what gamma alone had acknowledged.
        var now = view(
            ["beta", "gamma"], quorum: 1, names: "ANY 1 (beta,gamma)", streams: [.of("beta", "quorum", at: 150)])
        now.status.endOfWAL = LSN(200)
        #expect(machine.nextStep(now) == .setSynchronousStandbyNames(.any(1, of: ["beta"])))
        machine.recordStandbyNamesApplied(.any(1, of: ["beta"]))
        now.status.standbyNames = "ANY 1 (beta)"
        #expect(machine.nextStep(now) == .waitForStandbys)
        now.status.streams = [.of("beta", "quorum", at: 200)]
        #expect(machine.nextStep(now) == publish(["beta"], 0))
    }

    @Test func `with nobody there commits wait for nobody, strictly for anybody (HA-188)`() {
        #expect(step(view(["beta"], names: "ANY 1 (beta)", streams: [])) == publish([], 0))
        #expect(step(view(names: "ANY 1 (beta)", streams: [])) == .setSynchronousStandbyNames(.noStandby))
        let strict = step(view(names: "ANY 1 (*)", streams: []) { $0.isSynchronousModeStrict = true })
        #expect(strict == .setSynchronousStandbyNames(.placeholder(.any)))
        #expect(
            step(
                view(names: "ANY 1 (\(MemberName.strictModePlaceholder))", streams: []) {
                    $0.isSynchronousModeStrict = true
                }) == .noChangeNeeded)
    }

    @Test func `a primary that has just begun waits for who is on the way (HA-191)`() {
        var now = view(names: "ANY 1 (beta,gamma)", streams: [])
        now.now = .start
        now.reconnectDeadline = .start + .seconds(5)
        #expect(step(now) == .waitForStandbys)
        now.now = .start + .seconds(5)
        #expect(step(now) == .setSynchronousStandbyNames(.noStandby))
    }

    @Test func `but not for who does not run`() {
        var stopped = Member.replica("beta")
        stopped.state = .stopped
        var now = view(
            names: "ANY 1 (beta,gamma)", streams: [], members: [.primary("alpha"), stopped, .replica("gamma")])
        now.now = .start
        now.reconnectDeadline = .start + .seconds(5)
        #expect(step(now) == .setSynchronousStandbyNames(.any(1, of: ["gamma"])))
    }

    @Test func `who can't lead does not vote unless it is needed (HA-211)`() {
        let members = [Member.primary("alpha"), .replica("beta").tagged("nofailover"), .replica("gamma")]
        #expect(step(view(members: members)) == .setSynchronousStandbyNames(.any(1, of: ["gamma"])))
        #expect(
            step(view(members: members) { $0.synchronousNodeCount = 2 })
                == .setSynchronousStandbyNames(.any(2, of: ["beta", "gamma"])))
    }

    @Test func `from priorities to quorum: as many votes as PostgreSQL will give up, then PostgreSQL (HA-192)`() {
        let synced: [StandbyStream] = [.of("beta", "sync"), .of("gamma", "sync")]
        #expect(
            step(view(["beta", "gamma"], names: "2 (beta,gamma)", streams: synced)) == publish(["beta", "gamma"], 1))
        let next = view(["beta", "gamma"], quorum: 1, names: "2 (beta,gamma)", streams: synced)
        #expect(step(next) == .setSynchronousStandbyNames(.any(1, of: ["beta", "gamma"])))
        // The same set in the other spelling is only rewritten.
        #expect(
            step(view(["beta"], names: "beta", streams: [.of("beta", "sync")]))
                == .setSynchronousStandbyNames(.any(1, of: ["beta"])))
    }

    @Test func `and back: PostgreSQL waits for the chosen one, it confirms, it alone is listed`() {
        func back(_ view: View) -> View {
            var view = view
            view.settings.synchronousMode = .on
            return view
        }
        let start = back(view(["beta", "gamma"], quorum: 1, names: "ANY 1 (beta,gamma)"))
        #expect(step(start) == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
        let next = back(
            view(["beta", "gamma"], quorum: 1, names: "beta", streams: [.of("beta", "sync"), .of("gamma")]))
        #expect(step(next) == publish(["beta"], 0))
        let end = back(view(["beta"], names: "beta", streams: [.of("beta", "sync"), .of("gamma")]))
        #expect(step(end) == .noChangeNeeded)
    }

    @Test func `a count of zero is nobody`() {
        #expect(step(view { $0.synchronousNodeCount = 0 }) == .noChangeNeeded)
        let leaving = step(view(["beta"], names: "ANY 1 (beta)") { $0.synchronousNodeCount = 0 })
        #expect(leaving == publish([], 0))
    }

    @Test func `a manual failover to a member that did not vote keeps the voters (HA-190, HA-196)`() {
        let old = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"])
        let voter = QuorumStateAfterPromotion(old, me: "beta")
        #expect(voter.sync == SyncState(leader: "beta", standbys: []))
        #expect(voter.standbyNames == ["gamma"] && voter.requiredConfirmations == 1)
        let outsider = QuorumStateAfterPromotion(old, me: "delta")
        #expect(outsider.sync == SyncState(leader: "delta", quorum: 1, standbys: ["beta", "gamma"]))
        #expect(outsider.standbyNames == ["beta", "gamma"] && outsider.requiredConfirmations == 1)
        let same = QuorumStateAfterPromotion(old, me: "alpha")
        #expect(same.sync == SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"]))
        #expect(same.standbyNames == ["beta", "gamma"] && same.requiredConfirmations == 1)
        #expect(QuorumStateAfterPromotion(.none, me: "beta").requiredConfirmations == 0)
    }

    @Test func `a new primary waits for those who are left, and never for the old one alone`() {
        let two = QuorumStateAfterPromotion(SyncState(leader: "alpha", standbys: ["beta"]), me: "beta")
        #expect(two.sync == SyncState(leader: "beta", standbys: []))
        #expect(two.standbyNames.isEmpty && two.requiredConfirmations == 0, "it may be gone for good")
        let both = QuorumStateAfterPromotion(SyncState(leader: "alpha", standbys: ["beta", "gamma"]), me: "beta")
        #expect(both.sync == SyncState(leader: "beta", standbys: ["gamma"]))
        #expect(both.standbyNames == ["gamma"] && both.requiredConfirmations == 1)
        let four = SyncState(leader: "alpha", quorum: 2, standbys: ["beta", "gamma", "delta", "epsilon"])
        #expect(QuorumStateAfterPromotion(four, me: "beta").requiredConfirmations == 2, "every commit stays with three")
    }

    @Test func `whose first commits may not wait promises nothing for them`() {
        let old = SyncState(leader: "alpha", standbys: ["beta", "gamma"], version: KeyVersion(7))
        let takeover = QuorumStateAfterPromotion(old.safeToPublish(isFirstCommitSynchronous: false), me: "beta")
        #expect(takeover.sync == SyncState(leader: "beta", standbys: []))
        #expect(takeover.standbyNames == ["gamma"] && takeover.requiredConfirmations == 1)
        #expect(
            old.safeToPublish(isFirstCommitSynchronous: true) == old
                && old.safeToPublish(isFirstCommitSynchronous: false).version == old.version)
    }

    @Test func `nobody votes before commits have been seen to wait`() {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        let wanted = Step.setSynchronousStandbyNames(.any(1, of: ["beta", "gamma"]))
        #expect(machine.nextStep(view()) == wanted)
        // PostgreSQL shows them, and everybody has everything; its checkpointer is busy.
        for _ in 0..<3 {
            machine.recordStandbyNamesUnconfirmed()
            #expect(machine.nextStep(view(names: "ANY 1 (beta,gamma)")) == wanted)
        }
        machine.recordStandbyNamesApplied(.any(1, of: ["beta", "gamma"]))
        #expect(machine.nextStep(view(names: "ANY 1 (beta,gamma)")) == publish(["beta", "gamma"], 1))
    }

    @Test func `one more has to confirm where something else bears a voter's name`() {
        let streams = Self.both + [.stranger("beta", "quorum", at: 100)]
        let seen = view(["beta", "gamma"], quorum: 1, names: "ANY 1 (beta,gamma)", streams: streams)
        #expect(step(seen) == publish([], 0, .syncKeyDiffersFromPostgres), "it may have been the only one")
        #expect(
            step(view(names: "ANY 1 (beta,gamma)", streams: streams))
                == .setSynchronousStandbyNames(.any(2, of: ["beta", "gamma"])))
        #expect(step(view(names: "ANY 2 (beta,gamma)", streams: streams)) == publish(["beta", "gamma"], 1))
        #expect(
            step(view(["beta", "gamma"], quorum: 1, names: "ANY 2 (beta,gamma)", streams: streams)) == .noChangeNeeded)
        let gone = step(view(["beta", "gamma"], quorum: 1, names: "ANY 2 (beta,gamma)"))
        #expect(gone == .setSynchronousStandbyNames(.any(1, of: ["beta", "gamma"])))
    }
}
