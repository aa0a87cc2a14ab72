// Synchronous replication, step by step: each test reads like the rule it is about. alpha leads.
// HA-155, HA-176, HA-177, HA-178, HA-179, HA-180, HA-181, HA-182, HA-184, HA-185, HA-186, HA-188, HA-192, HA-193.

import PatroniClusterModel
import PatroniHA
import PatroniSupport
import Testing

extension StandbyStream {
    static func of(_ name: MemberName, _ syncState: String = "async", at position: UInt64 = 100) -> StandbyStream {
        let position = LSN(position)
        return StandbyStream(
            name: name, isStreaming: true, syncState: syncState, written: position, flushed: position,
            replayed: position)
    }

    /// Something that bears the name of a member and doesn't hold its slot.
    static func stranger(_ name: MemberName, _ syncState: String, at position: UInt64) -> StandbyStream {
        var stream = of(name, syncState, at: position)
        stream.isOtherClientUsingMemberName = true
        return stream
    }
}

extension SynchronousReplication.StepInput {
    /// Everybody streams and nothing is synchronous yet.
    static func make(
        listed: [MemberName] = [], names: String = "", streams: [StandbyStream] = [.of("beta"), .of("gamma")],
        members: [Member] = [.primary("alpha"), .replica("beta"), .replica("gamma")],
        change: (inout ClusterSettings) -> Void = { _ in }
    ) -> SynchronousReplication.StepInput {
        var settings = ClusterSettings()
        settings.synchronousMode = .on
        change(&settings)
        return SynchronousReplication.StepInput(
            me: "alpha", settings: settings, members: members,
            sync: SyncState(leader: "alpha", standbys: listed, version: KeyVersion(7)),
            status: SynchronousStatus(
                standbyNames: names, synchronousCommitLevel: "on", endOfWAL: LSN(100), streams: streams))
    }
}

@Suite("Steps of synchronous replication") struct SynchronousStepTests {
    typealias View = SynchronousReplication.StepInput
    typealias Step = SynchronousReplication.Step

    /// The step of an agent all of whose writes have been answered.
    private func step(_ view: View) -> Step {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        // What is in force has been ordered by this agent, and it has had a look since.
        let names = SynchronousNames(parsing: view.status.standbyNames) ?? .noStandby
        machine.recordStandbyNamesApplied(names)
        return machine.nextStep(view)
    }

    private func publish(_ names: [MemberName], _ cause: SynchronousReplication.SyncWriteReason) -> Step {
        .writeSyncKey(SyncState(leader: "alpha", standbys: names), because: cause)
    }

    @Test func `an empty key is filled with the leader alone`() {
        var view = View.make()
        view.sync = .none
        #expect(step(view) == publish([], .synchronousModeEnabled))
    }

    @Test func `a key of another leader is reset`() {
        var view = View.make(listed: ["alpha", "beta"], names: "beta")
        view.sync.leader = "gamma"
        #expect(step(view) == publish([], .syncKeyNamesOtherLeader("gamma")))
    }

    @Test func `PostgreSQL waits for a standby before it is listed`() {
        #expect(step(.make()) == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
    }

    @Test func `who is waited for and has caught up is listed`() {
        #expect(step(.make(names: "beta", streams: [.of("beta", "sync")])) == publish(["beta"], .standbyCaughtUp))
    }

    @Test func `who has not caught up is not listed yet`() {
        #expect(step(.make(names: "beta", streams: [.of("beta", "sync", at: 99)])) == .waitForStandbys)
    }

    @Test func `who is not yet synchronous for PostgreSQL is not listed yet`() {
        #expect(step(.make(names: "beta", streams: [.of("beta", "async")])) == .waitForStandbys)
    }

    @Test func `what is as it should be stays`() {
        #expect(step(.make(listed: ["beta"], names: "beta", streams: [.of("beta", "sync", at: 50)])) == .noChangeNeeded)
    }

    @Test func `a synchronous standby is kept although another one is further`() {
        let streams: [StandbyStream] = [.of("beta", "sync", at: 50), .of("gamma", "async", at: 100)]
        #expect(step(.make(listed: ["beta"], names: "beta", streams: streams)) == .noChangeNeeded)
    }

    @Test func `the list shrinks before PostgreSQL waits for fewer`() {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        let gone: [StandbyStream] = [.of("gamma")]
        #expect(
            machine.nextStep(.make(listed: ["beta"], names: "beta", streams: gone)) == publish([], .removingStandby))
        #expect(
            machine.nextStep(.make(names: "beta", streams: gone))
                == .setSynchronousStandbyNames(.waitingForAll(of: ["gamma"])))
    }

    @Test(arguments: [MemberState.running, .restarting])
    func `a standby that sets nosync stays listed until its replacement is listed`(state: MemberState) {
        var members: [Member] = [.primary("alpha"), .replica("beta").tagged("nosync"), .replica("gamma")]
        members[1].state = state
        let both = SynchronousNames.waitingForAll(of: ["gamma", "beta"])
        func step(listed: [MemberName], names: String, _ replacement: StandbyStream) -> Step {
            self.step(
                .make(listed: listed, names: names, streams: [.of("beta", "sync"), replacement], members: members))
        }
        let names = both.settingValue ?? ""
        #expect(step(listed: ["beta"], names: "beta", .of("gamma")) == .setSynchronousStandbyNames(both))
        #expect(step(listed: ["beta"], names: names, .of("gamma", "sync", at: 99)) == .waitForStandbys)
        #expect(
            step(listed: ["beta"], names: names, .of("gamma", "sync")) == publish(["beta", "gamma"], .standbyCaughtUp))
        #expect(
            step(listed: ["beta", "gamma"], names: names, .of("gamma", "sync")) == publish(["gamma"], .removingStandby))
    }

    @Test func `a standby that sets nosync leaves at once if it is disconnected or has no replacement`() {
        let members: [Member] = [.primary("alpha"), .replica("beta").tagged("nosync"), .replica("gamma")]
        for stream in [StandbyStream.of("gamma"), .of("beta", "sync")] {
            let view = View.make(listed: ["beta"], names: "beta", streams: [stream], members: members)
            #expect(step(view) == publish([], .removingStandby))
        }
    }

    @Test func `a write without an answer is outrun before PostgreSQL waits for fewer`() {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.unknown(DCSError(.unreachable, "")))
        let gone: [StandbyStream] = [.of("gamma")]
        #expect(machine.nextStep(.make(names: "beta", streams: gone)) == publish([], .invalidatingPendingWrite))
        machine.recordSyncKeyWrite(.written(KeyVersion(8)))
        var view = View.make(names: "beta", streams: gone)
        #expect(machine.nextStep(view) == .waitForStandbys, "the picture of the store is older than what was written")
        view.sync.version = KeyVersion(8)
        #expect(machine.nextStep(view) == .setSynchronousStandbyNames(.waitingForAll(of: ["gamma"])))
    }

    @Test func `whom PostgreSQL does not wait for is taken off the list`() {
        #expect(
            step(.make(listed: ["beta", "gamma"], names: "beta")) == publish(["beta"], .syncKeyDiffersFromPostgres))
    }

    @Test func `what another agent may just have ordered is ordered once more`() {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        let view = View.make(listed: ["beta"], names: "beta", streams: [.of("beta", "sync")])
        #expect(machine.nextStep(view) == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
        machine.recordStandbyNamesApplied(.waitingForAll(of: ["beta"]))
        #expect(machine.nextStep(view) == .noChangeNeeded)
    }

    @Test func `nobody is listed before commits have been seen to wait`() {
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        #expect(machine.nextStep(.make()) == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
        // PostgreSQL shows the name, and beta has everything; its checkpointer is busy.
        let shown = View.make(names: "beta", streams: [.of("beta", "sync")])
        for _ in 0..<3 {
            machine.recordStandbyNamesUnconfirmed()
            #expect(machine.nextStep(shown) == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
        }
        machine.recordStandbyNamesApplied(.waitingForAll(of: ["beta"]))
        var later = shown
        later.status.endOfWAL = LSN(101)
        #expect(machine.nextStep(later) == .waitForStandbys, "what was acknowledged meanwhile beta may not have")
        later.status.streams = [.of("beta", "sync", at: 101)]
        #expect(machine.nextStep(later) == publish(["beta"], .standbyCaughtUp))
    }

    @Test func `something that bears a member's name is waited for beside the member`() {
        let both: [StandbyStream] = [.of("beta", "sync", at: 50), .stranger("beta", "sync", at: 100)]
        let two = SynchronousNames(parsing: "2 (beta)") ?? .noStandby
        #expect(two.settingValue == "2 (beta)")
        #expect(step(.make(listed: ["beta"], names: "beta", streams: both)) == publish([], .syncKeyDiffersFromPostgres))
        #expect(step(.make(names: "beta", streams: both)) == .setSynchronousStandbyNames(two))
        #expect(step(.make(names: "2 (beta)", streams: both)) == .waitForStandbys, "the member hasn't got it yet")
        #expect(step(.make(listed: ["beta"], names: "2 (beta)", streams: both)) == .noChangeNeeded)
        let gone: [StandbyStream] = [.of("beta", "sync")]
        #expect(
            step(.make(listed: ["beta"], names: "2 (beta)", streams: gone))
                == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
    }

    @Test func `alone it is nobody, unless members stream without slots`() {
        let alone: [StandbyStream] = [.stranger("beta", "async", at: 100)]
        #expect(step(.make(streams: alone)) == .noChangeNeeded)
        #expect(
            step(.make(streams: alone) { $0.useSlots = false })
                == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
    }

    @Test func `a member whose name PostgreSQL cuts is found again`() {
        let name = MemberName(String(repeating: "rack-", count: 14) + "é")
        let shown = MemberName(String(name.text.prefix(63)))
        let members = [Member.primary("alpha"), .replica(name)]
        let wanted = step(.make(streams: [.of(shown)], members: members))
        #expect(wanted == .setSynchronousStandbyNames(.waitingForAll(of: [name])))
        #expect(SynchronousNames.waitingForAll(of: [name]).settingValue == "\"\(shown)\"")
        let view = View.make(names: "\"\(shown)\"", streams: [.of(shown, "sync")], members: members)
        var machine = SynchronousReplication()
        machine.recordSyncKeyWrite(.written(KeyVersion(7)))
        machine.recordStandbyNamesApplied(.waitingForAll(of: [name]))
        #expect(machine.nextStep(view) == publish([name], .standbyCaughtUp))
        #expect(!name.matches(MemberName(name.text + "2")), "two whole names stay two")
    }

    @Test func `as many as are wanted`() {
        let two = step(.make { $0.synchronousNodeCount = 2 })
        #expect(two == .setSynchronousStandbyNames(.waitingForAll(of: ["beta", "gamma"])))
        let synced: [StandbyStream] = [.of("beta", "sync"), .of("gamma", "sync")]
        let view = View.make(listed: ["beta"], names: "2 (beta,gamma)", streams: synced) { $0.synchronousNodeCount = 2 }
        #expect(step(view) == publish(["beta", "gamma"], .standbyCaughtUp))
    }

    @Test func `a quorum that another mode left is rewritten`() {
        var view = View.make(listed: ["beta"], names: "ANY 1 (beta,gamma)")
        view.sync.quorum = 1
        #expect(step(view) == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
        view.status.standbyNames = "beta"
        view.status.streams = [.of("beta", "sync")]
        #expect(step(view) == publish(["beta"], .quorumTransition))
        #expect(step(.make(names: "ANY 1 (beta)")) == .setSynchronousStandbyNames(.waitingForAll(of: ["beta"])))
    }

    @Test func `without standbys commits wait for nobody, or for the placeholder in strict mode`() {
        #expect(step(.make(names: "beta", streams: [])) == .setSynchronousStandbyNames(.noStandby))
        #expect(
            step(.make(names: "*", streams: []) { $0.isSynchronousModeStrict = true })
                == .setSynchronousStandbyNames(.placeholder()))
        #expect(
            step(.make(names: MemberName.strictModePlaceholder.text, streams: []) { $0.isSynchronousModeStrict = true })
                == .noChangeNeeded)
    }

    @Test(arguments: [true, false])
    func `switched off, the key is emptied before the names go back`(isListed: Bool) {
        let view = View.make(listed: isListed ? ["beta"] : [], names: "beta") { $0.synchronousMode = .off }
        #expect(step(view) == .writeSyncKey(.none, because: .synchronousModeDisabled))
        var emptied = view
        emptied.sync = SyncState(leader: nil, standbys: [], version: KeyVersion(8))
        #expect(step(emptied) == .restoreConfiguredStandbyNames)
    }

    @Test func `a standby cluster has no synchronous standbys`() {
        var view = View.make { $0.standbyCluster = StandbyClusterSource(["host": "elsewhere"]) }
        view.sync = .none
        #expect(step(view) == .restoreConfiguredStandbyNames)
    }

    // MARK: who is chosen

    private func chosen(_ members: [Member], _ streams: [StandbyStream], lag: Int64? = nil) -> MemberName? {
        let view = View.make(streams: streams, members: members + [.primary("alpha")]) {
            $0.maximumLagOnSyncNode = lag.map { ByteCount($0) }
        }
        if case .setSynchronousStandbyNames(let names) = step(view) { return names.names.first }
        return nil
    }

    @Test func `the one that is furthest`() {
        #expect(chosen([.replica("beta"), .replica("gamma")], [.of("beta", at: 9), .of("gamma", at: 10)]) == "gamma")
    }

    @Test func `the one with the highest priority, whatever its state`() {
        let members = [Member.replica("beta"), Member.replica("gamma").tagged("sync_priority", 2)]
        #expect(chosen(members, [.of("beta", "sync"), .of("gamma", at: 10)]) == "gamma")
    }

    @Test(arguments: ["nosync", "sync_priority"])
    func `never one that does not want it`(tag: String) {
        let unwilling = Member.replica("beta").tagged(tag, tag == "nosync" ? true : 0)
        #expect(chosen([unwilling, .replica("gamma")], [.of("beta", "sync"), .of("gamma", at: 10)]) == "gamma")
        #expect(chosen([unwilling], [.of("beta", "sync")]) == nil)
    }

    @Test func `one that may not lead only in need`() {
        let unable = Member.replica("beta").tagged("nofailover")
        #expect(chosen([unable, .replica("gamma")], [.of("beta", "sync"), .of("gamma", at: 10)]) == "gamma")
        #expect(chosen([unable], [.of("beta")]) == "beta")
    }

    @Test func `nobody whose PostgreSQL is not running or not streaming`() {
        var stopped = Member.replica("beta")
        stopped.state = .stopped
        #expect(chosen([stopped], [.of("beta")]) == nil)
        var copying = StandbyStream.of("beta")
        copying.isStreaming = false
        #expect(chosen([.replica("beta")], [copying]) == nil)
    }

    @Test func `nobody that belongs behind another standby`() {
        let cascading = Member.replica("beta").tagged("replicatefrom", "gamma")
        #expect(chosen([cascading, .replica("gamma")], [.of("beta"), .of("gamma", at: 10)]) == "gamma")
        #expect(chosen([cascading], [.of("beta")]) == "beta")
        #expect(chosen([Member.replica("beta").tagged("replicatefrom", "alpha")], [.of("beta")]) == "beta")
    }

    @Test func `nobody too far behind the furthest, or behind the primary when alone`() {
        let both = [Member.replica("beta"), .replica("gamma")]
        #expect(chosen(both, [.of("beta", "sync", at: 10), .of("gamma", at: 60)], lag: 40) == "gamma")
        #expect(chosen([.replica("beta")], [.of("beta", at: 10)], lag: 40) == nil)
        #expect(chosen([.replica("beta")], [.of("beta", at: 60)], lag: 40) == "beta")
    }

    @Test func `the position that commits wait for counts`() {
        var view = View.make(
            names: "beta",
            streams: [
                StandbyStream(
                    name: "beta", isStreaming: true, syncState: "sync", written: LSN(100), flushed: LSN(90),
                    replayed: LSN(80))
            ])
        #expect(step(view) == .waitForStandbys)
        view.status.synchronousCommitLevel = "remote_write"
        #expect(step(view) == publish(["beta"], .standbyCaughtUp))
    }

    @Test func `a standby knows whether a commit waits for it`() {
        let sync = SyncState(leader: "alpha", standbys: ["beta"])
        #expect(sync.commitsWait(for: "beta", onLeader: "alpha"))
        #expect(!sync.commitsWait(for: "beta", onLeader: "gamma"))
        #expect(!sync.commitsWait(for: "gamma", onLeader: "alpha"))
        #expect(!sync.commitsWait(for: "beta", onLeader: nil))
    }
}
