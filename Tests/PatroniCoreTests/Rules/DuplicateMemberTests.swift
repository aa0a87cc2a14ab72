// Two agents with one member name: how they detect each other, and what the duplicate does.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Duplicate members") struct DuplicateMemberTests {
    private static let waiting = Observation.crashedPrimary.noLease.with { $0.nameConflict = .lockHeldByOtherAgent }

    static let rows: [Row] = [
        Row(
            "a copy is not elected while the original continues in failsafe mode",
            .primary.server(.standby()).failsafeOn.unlocked,
            world: { $0.peers = [.standby("beta").with { $0.failsafePromiseRecipient = "alpha" }] },
            fires: "leader-race/primary-alive", then: .settles(.sameNamedAgentIsFailsafePrimary)),
        Row(
            "a proven duplicate exits", .standby.with { $0.nameConflict = .originalAgentIsRunning },
            fires: "duplicate-member/exit",
            then: .halts(.memberNameIsTaken)),
        Row(
            "a copy of the primary's data is started read-only", waiting, fires: "duplicate-member/start-read-only",
            then: .begins(.start(.standby(.nobody)))),
        Row(
            "a copy that was started as a primary is stopped", waiting.server(.primary()),
            fires: "duplicate-member/stop-primary", then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "a start is not begun twice", waiting.busy(.start(.standby(.nobody))), fires: "duplicate-member/job",
            then: .settles(.jobInProgress(.start(.standby(.nobody))))),
        Row(
            "a running copy is not promoted", waiting.server(.standby()), fires: "duplicate-member/wait",
            then: .settles(.lockHeldByOtherAgent)),
    ]

    @Test(arguments: rows) func decides(_ row: Row) { row.check() }

    @Test func `the lock of another agent is never renewed`() {
        let decisions = Transcript.of(Self.waiting.server(.standby())).decisions
        #expect(!decisions.contains { if case .act(.renewLeaderLock, _) = $0 { true } else { false } })
    }

    /// One agent that reads and writes the member key of alpha.
    private struct Process {
        var detector: DuplicateAgentDetector
        var member = Member.replica("alpha")
        var claimsLock = false

        init(_ id: String, origin: String, startedAt seconds: Int = 0, server: ServerStatus = .stopped) {
            detector = DuplicateAgentDetector(
                AgentInstance(id: id, hostBootAndDataDirectoryID: origin, seniorityTimestamp: .noon + .seconds(seconds))
            )
            detector.recordServerStatusAtAgentStart(server)
        }

        mutating func cycle(_ cluster: inout Cluster, at seconds: Int = 0) {
            detector.observe(
                cluster, me: "alpha", claimsLock: claimsLock, at: .start + .seconds(seconds), ttl: .seconds(30))
            guard let value = detector.memberToPublish(member, replacing: cluster.member("alpha")) else { return }
            cluster.change("alpha") { $0 = Member(name: "alpha", stored: value.json.text()) }
            detector.recordMemberKeyWrite()
        }
    }

    private func leader(in cluster: inout Cluster) -> Process {
        var original = Process("1", origin: "host", server: .primary())
        (original.member, original.claimsLock) = (.primary("alpha"), true)
        original.cycle(&cluster)
        return original
    }

    @Test func `a clone of the leader keeps the leader's addresses, is reported, and exits`() {
        var cluster = Cluster.healthy
        var original = leader(in: &cluster)
        var clone = Process("2", origin: "clone", startedAt: 100)
        clone.member.connectionURL = "postgres://clone:5432/postgres"
        clone.cycle(&cluster)
        #expect(clone.detector.conflict == .lockHeldByOtherAgent)
        #expect(cluster.member("alpha")?.connectionURL == original.member.connectionURL)
        for _ in 1...2 {
            original.cycle(&cluster)
            clone.cycle(&cluster)
        }
        #expect(clone.detector.conflict == .originalAgentIsRunning && clone.detector.otherAgent?.instance?.id == "1")
        #expect(original.detector.conflict == nil && original.detector.otherAgent?.instance?.id == "2")
    }

    @Test(arguments: [100, -3600]) func `the clone of a replica exits, whatever its clock shows`(startedAt: Int) {
        var cluster = Cluster.healthy
        cluster.leader = Leader(name: "beta")
        var (original, clone) = (Process("9", origin: "host"), Process("2", origin: "clone", startedAt: startedAt))
        for _ in 1...4 {
            original.cycle(&cluster)
            clone.cycle(&cluster)
        }
        #expect(clone.detector.conflict == .originalAgentIsRunning)
        #expect(original.detector.conflict == nil && original.detector.otherAgent?.instance?.id == "2")
    }

    @Test(arguments: ["", "{", "[]", "null", #"{"conn_url":7}"#])
    func `invalid data in the member key is not taken for another agent`(stored: String) {
        var cluster = Cluster.healthy
        cluster.leader = Leader(name: "beta")
        var replica = Process("1", origin: "host")
        for _ in 1...5 {
            replica.cycle(&cluster)
            cluster.change("alpha") { $0 = Member(name: "alpha", stored: stored) }
        }
        #expect(replica.detector.conflict == nil && replica.detector.otherAgent == nil)
    }

    @Test func `a clone does not use a lock that the original has just acquired`() {
        var cluster = Cluster.healthy
        cluster.leader = nil
        var clone = Process("2", origin: "clone", startedAt: 100)
        clone.cycle(&cluster)
        cluster.leader = Leader(name: "alpha")
        clone.cycle(&cluster, at: 1)
        #expect(clone.detector.conflict == .lockHeldByOtherAgent)
        var alone = clone
        var unchanged = cluster
        alone.cycle(&unchanged, at: 5)
        #expect(alone.detector.conflict == nil)
        _ = leader(in: &cluster)
        clone.cycle(&cluster, at: 5)
        #expect(clone.detector.conflict == .lockHeldByOtherAgent)
    }

    @Test func `a restarted agent takes over its predecessor's lock and seniority`() {
        var cluster = Cluster.healthy
        _ = leader(in: &cluster)
        var next = Process("3", origin: "host", startedAt: 500)
        next.cycle(&cluster)
        #expect(next.detector.conflict == nil)
        #expect(next.detector.ownInstance.seniorityTimestamp < .noon + .seconds(1))
    }

    @Test func `a rebooted leader resumes on evidence that the previous agent is gone`() {
        var cluster = Cluster.healthy
        _ = leader(in: &cluster)
        var next = Process("3", origin: "rebooted", startedAt: 500)
        next.cycle(&cluster)
        #expect(next.detector.needsEvidenceOfReboot(at: .start))
        next.detector.record(.gone)
        next.cycle(&cluster)
        #expect(next.detector.conflict == nil && cluster.member("alpha")?.instance?.id == "3")
    }

    @Test func `without evidence, a rebooted leader resumes when the previous lease has ended`() {
        var cluster = Cluster.healthy
        _ = leader(in: &cluster)
        var next = Process("3", origin: "rebooted", startedAt: 500)
        next.cycle(&cluster)
        for second in 1...30 {
            next.detector.recordLockRetained(at: .start + .seconds(second), ttl: .seconds(30))
            next.cycle(&cluster, at: second)
        }
        #expect(next.detector.conflict == .lockHeldByOtherAgent)
        next.cycle(&cluster, at: 31)
        #expect(next.detector.conflict == nil)
    }

    @Test(arguments: [PreviousAgentEvidence.gone, .inconclusive])
    func `one write by the original outweighs any evidence and any wait`(evidence: PreviousAgentEvidence) {
        var cluster = Cluster.healthy
        var original = leader(in: &cluster)
        var clone = Process("2", origin: "clone", startedAt: 100)
        clone.cycle(&cluster)
        clone.detector.recordLockRetained(at: .start, ttl: .seconds(30))
        clone.detector.record(evidence)
        original.cycle(&cluster)
        for second in 1...60 { clone.cycle(&cluster, at: second) }
        #expect(clone.detector.conflict == .lockHeldByOtherAgent && !clone.detector.needsEvidenceOfReboot(at: .start))
    }

    @Test func `after a sign of the previous agent, its lock counts as abandoned once it has been silent for ttl`() {
        var cluster = Cluster.healthy
        var original = leader(in: &cluster)
        var next = Process("3", origin: "rebooted", startedAt: 500)
        next.cycle(&cluster)
        next.detector.record(.running)
        for second in 1...20 { next.cycle(&cluster, at: second) }
        original.cycle(&cluster, at: 20)
        for second in 21...51 { next.cycle(&cluster, at: second) }
        #expect(!next.detector.isForeignLockAbandoned)
        next.cycle(&cluster, at: 52)
        #expect(next.detector.isForeignLockAbandoned && next.detector.conflict == .lockHeldByOtherAgent)
    }

    @Test func `the other members distinguish a reboot from a clone`() {
        func witness(
            reaching id: String? = nil, isStreaming: Bool = false, isConnected: Bool = false,
            promisedTo: MemberName? = nil
        )
            -> PreviousAgentEvidence.Witness
        {
            let status = PeerStatus.standby("beta").with {
                ($0.isReceivingWAL, $0.failsafePromiseRecipient) = (isStreaming, promisedTo)
            }
            return .init(
                member: .replica("beta"), reachedAgentID: id, status: status.response,
                streamsFromLocalServer: isConnected)
        }
        func evidence(_ witnesses: PreviousAgentEvidence.Witness...) -> PreviousAgentEvidence {
            PreviousAgentEvidence(witnesses: witnesses, ownAgentID: "new", me: "alpha")
        }
        #expect(evidence(witness(reaching: "new"), witness()) == .gone)
        #expect(evidence(witness(isStreaming: true, isConnected: true)) == .gone)
        #expect(evidence(witness()) == .inconclusive)
        #expect(evidence(witness(reaching: "new", isStreaming: true)) == .inconclusive)
        #expect(evidence(witness(reaching: "new"), witness(isStreaming: true)) == .inconclusive)
        #expect(evidence(witness(reaching: "new"), witness(reaching: "old")) == .running)
        #expect(evidence(witness(reaching: "new", promisedTo: "alpha")) == .running)
    }

    @Test func `an agent that has not retained the lock waits until it has expired`() {
        var cluster = Cluster.healthy
        _ = leader(in: &cluster)
        var next = Process("3", origin: "rebooted", startedAt: 500)
        for second in 1...20 { next.cycle(&cluster, at: second) }
        #expect(next.detector.conflict == .lockHeldByOtherAgent && next.detector.otherAgent == nil)
        cluster.leader = nil
        next.cycle(&cluster, at: 21)
        #expect(next.detector.conflict == nil && cluster.member("alpha")?.instance?.id == "3")
    }

    @Test(arguments: [ServerStatus.primary(), .stopped])
    func `the lock of Patroni is taken over only if its postmaster runs here`(server: ServerStatus) {
        var cluster = Cluster.healthy
        var next = Process("3", origin: "host", server: server)
        next.cycle(&cluster)
        #expect(next.detector.conflict == (server == .stopped ? .lockHeldByOtherAgent : nil))
    }

    @Test func `single returns of an old member key prove nothing`() {
        var cluster = Cluster.healthy
        let backup = cluster
        var original = leader(in: &cluster)
        for second in [10, 100, 200] {
            cluster = backup
            original.cycle(&cluster, at: second)
        }
        #expect(original.detector.conflict == nil && original.detector.otherAgent == nil)
    }
}
