// Synchronous replication with members that stream although they are not reported as running.

import PatroniClusterModel
import PatroniHA
import PatroniSupport
import Testing

@Suite struct StartingStandbyTests {
    /// The leader alpha, which applies every step to the DCS and PostgreSQL immediately.
    private struct Leader {
        var input: SynchronousReplication.StepInput
        var machine = SynchronousReplication()
        var listed: [MemberName] { input.sync.standbys }
        var names: SynchronousNames { SynchronousNames(parsing: input.status.standbyNames) ?? .noStandby }

        init(_ mode: SynchronousMode, isStrict: Bool = true) {
            input = .make { ($0.synchronousMode, $0.isSynchronousModeStrict) = (mode, isStrict) }
        }

        /// Executes steps until none is left, and checks after each that every election would keep all commits.
        mutating func settle(_ members: [Member], streaming: [MemberName], at position: UInt64 = 100) throws {
            input.members = [.primary("alpha")] + members
            for _ in 0..<12 {
                let state = names.method == .any ? "quorum" : "sync"
                input.status.streams = streaming.map {
                    .of($0, names.names.contains($0) ? state : "async", at: position)
                }
                switch machine.nextStep(input) {
                case .writeSyncKey(let state, _):
                    input.sync = state
                    machine.recordSyncKeyWrite(.written(nil))
                case .setSynchronousStandbyNames(let names):
                    input.status.standbyNames = names.settingValue ?? ""
                    machine.recordStandbyNamesApplied(names)
                case .noChangeNeeded, .waitForStandbys, .restoreConfiguredStandbyNames: return
                }
                try #require(
                    QuorumState.isSafe(
                        voters: Set(listed.map(\.text)), quorum: input.sync.quorum, count: names.requiredConfirmations,
                        names: Set(names.names.map(\.text))))
            }
            Issue.record("the steps do not end")
        }
    }

    private static let modes = [SynchronousMode.on, .quorum]

    private func replica(_ name: MemberName, _ state: MemberState, replicationState: String? = nil) -> Member {
        var member = Member.replica(name)
        (member.state, member.replicationState) = (state, replicationState)
        return member
    }

    private var awaitingSnapshot: Member { replica("beta", .starting, replicationState: "streaming") }

    @Test(arguments: modes, [true, false])
    func `a standby that waits for a snapshot is listed when it has caught up`(mode: SynchronousMode, isStrict: Bool)
        throws
    {
        var leader = Leader(mode, isStrict: isStrict)
        try leader.settle([.replica("beta")], streaming: ["beta"])
        try leader.settle([replica("beta", .crashed).tagged("nosync")], streaming: [])
        #expect(leader.listed.isEmpty)
        try leader.settle([awaitingSnapshot], streaming: ["beta"], at: 99)
        #expect(leader.listed.isEmpty && leader.names.waitsFor("beta"))
        try leader.settle([awaitingSnapshot], streaming: ["beta"])
        #expect(leader.listed == ["beta"])
    }

    @Test(arguments: modes)
    func `a standby that waits for a snapshot is selected only if it is needed`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        let members = [awaitingSnapshot.tagged("sync_priority", 5), .replica("gamma")]
        try leader.settle(members, streaming: ["beta"])
        try leader.settle(members, streaming: ["beta", "gamma"])
        #expect(leader.listed == ["gamma"] && leader.names.names == ["gamma"])
        leader.input.settings.synchronousNodeCount = 2
        try leader.settle(members, streaming: ["beta", "gamma"])
        #expect(leader.listed == ["beta", "gamma"])
    }

    @Test(arguments: modes, [MemberState.starting, .restarting, .stopping, .stopped, .creatingReplica])
    func `in strict mode any streaming member confirms commits without being listed`(
        mode: SynchronousMode, state: MemberState
    ) throws {
        var leader = Leader(mode)
        try leader.settle([.replica("beta")], streaming: ["beta"])
        let members = [replica("beta", state), replica("gamma", state)]
        try leader.settle(members, streaming: ["gamma"])
        #expect(leader.listed.isEmpty && leader.names.waitsFor("gamma") && !leader.machine.lacksRequiredStandby)
        try leader.settle(members, streaming: ["beta", "gamma"])
        #expect(leader.listed.isEmpty && leader.names == .any(1, of: ["beta", "gamma"]))
        try leader.settle(members, streaming: [])
        #expect(leader.names.isPlaceholder && leader.machine.lacksRequiredStandby)

        var lenient = Leader(mode, isStrict: false)
        try lenient.settle(members, streaming: ["beta"])
        #expect(lenient.names == .noStandby)
    }

    @Test(arguments: modes, [true, false])
    func `the last standby stays listed while it is only slow`(mode: SynchronousMode, acceptsHeartbeats: Bool) throws {
        var leader = Leader(mode, isStrict: false)
        try leader.settle([.replica("beta")], streaming: ["beta"])
        leader.input.heartbeatAges["beta"] = .seconds(acceptsHeartbeats ? 0 : 20)
        leader.input.status.endOfWAL = LSN(200)
        for _ in 1...2 {
            try leader.settle([.replica("beta")], streaming: ["beta"])
            leader.input.now = leader.input.now + leader.input.settings.ttl
        }
        #expect(leader.listed == (acceptsHeartbeats ? ["beta"] : []))
    }

    @Test(arguments: modes)
    func `in strict mode a stopping standby stays listed if its replacement stops too`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        try leader.settle([.replica("beta")], streaming: ["beta"])
        var stopping = Member.replica("beta").tagged("nosync")
        stopping.hasOptedOutOfSync = true
        for streaming in [["beta"], []] as [[MemberName]] {
            try leader.settle([stopping, .replica("gamma")], streaming: streaming)
            #expect(leader.listed == ["beta"])
        }
    }

    @Test(arguments: modes)
    func `in strict mode the last standby stays listed until another member streams`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        try leader.settle([.replica("beta")], streaming: ["beta"])
        for (members, streaming) in [([], ["beta"]), ([], []), ([replica("beta", .starting)], ["beta"])]
            as [([Member], [MemberName])]
        {
            try leader.settle(members, streaming: streaming)
            #expect(leader.listed == ["beta"] && leader.names.names == ["beta"])
        }
        try leader.settle([.replica("gamma")], streaming: ["gamma"])
        #expect(leader.listed == ["gamma"] && leader.names.names == ["gamma"])
    }

    @Test(arguments: modes)
    func `an unlisted member must catch up again before it is listed`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        try leader.settle([.replica("beta")], streaming: ["beta"])
        try leader.settle([replica("beta", .starting), replica("gamma", .starting)], streaming: ["gamma"])
        try leader.settle([replica("beta", .starting)], streaming: ["beta"], at: 50)
        try leader.settle([.replica("beta")], streaming: ["beta"], at: 50)
        #expect(leader.listed.isEmpty)
        try leader.settle([.replica("beta")], streaming: ["beta"])
        #expect(leader.listed == ["beta"])
    }

    @Test(arguments: modes)
    func `a member whose key has expired confirms commits whenever it streams`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        try leader.settle([replica("beta", .starting)], streaming: ["beta"])
        try leader.settle([], streaming: ["beta"])
        #expect(leader.listed.isEmpty && leader.names.waitsFor("beta"))
        try leader.settle([], streaming: [])
        #expect(leader.names.isPlaceholder)
        try leader.settle([], streaming: ["beta"])
        #expect(leader.listed.isEmpty && leader.names.waitsFor("beta"))
    }

    @Test(arguments: modes)
    func `a restarted agent recognizes a member without a key by its retained slot`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        try leader.settle([], streaming: ["beta", "barman"])
        #expect(leader.names.isPlaceholder)
        leader.input.retainedSlots = ["alpha", "beta"]
        try leader.settle([], streaming: ["beta", "barman"])
        #expect(leader.listed.isEmpty && leader.names.waitsFor("beta") && !leader.names.waitsFor("barman"))
    }

    @Test(arguments: modes)
    func `a restarted agent keeps the member that commits wait for, even without a slot`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        try leader.settle([replica("beta", .starting)], streaming: ["beta", "barman"])
        try leader.settle([], streaming: ["beta", "barman"])
        leader.machine = SynchronousReplication()
        try leader.settle([], streaming: ["beta", "barman"])
        #expect(leader.listed.isEmpty && leader.names.waitsFor("beta") && !leader.names.waitsFor("barman"))
    }

    @Test(arguments: modes)
    func `a client that was synchronous before synchronous_mode was enabled is not a member`(mode: SynchronousMode)
        throws
    {
        var leader = Leader(mode)
        (leader.input.sync, leader.input.status.standbyNames) = (.none, "barman")
        try leader.settle([], streaming: ["barman"])
        #expect(leader.names.isPlaceholder)
    }

    @Test(arguments: modes)
    func `a member that exceeds the maximum lag confirms commits without being listed`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        leader.input.settings.maximumLagOnSyncNode = ByteCount(10)
        try leader.settle([.replica("beta")], streaming: ["beta"], at: 50)
        #expect(leader.listed.isEmpty && leader.names.waitsFor("beta"))
    }

    @Test(arguments: modes)
    func `nosync members, excluded sites and other clients confirm nothing`(mode: SynchronousMode) throws {
        var leader = Leader(mode)
        (leader.input.site, leader.input.settings.crossSiteMode) = ("dc1", .remoteOnly)
        let members = [
            replica("beta", .starting).located(in: "dc2").tagged("nosync"),
            replica("gamma", .starting).located(in: "dc1"),
        ]
        for members in [members, []] {
            try leader.settle(members, streaming: ["beta", "gamma", "barman"])
            #expect(leader.names.isPlaceholder)
        }
    }

    @Test func `a pending write is invalidated before an unlisted member confirms commits`() {
        var leader = Leader(.on)
        leader.input.members = [replica("beta", .starting)]
        #expect(
            leader.machine.nextStep(leader.input)
                == .writeSyncKey(SyncState(leader: "alpha", standbys: []), because: .invalidatingPendingWrite))
    }
}
