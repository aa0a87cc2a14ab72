// The selection of synchronous standbys by site, and strict mode without a standby. alpha is the primary, in dc2.
// Facts: NEXT-025 to NEXT-038, NEXT-050, NEXT-060 to NEXT-065.

import PatroniClusterModel
import PatroniHA
import PatroniSupport
import Testing

extension Member {
    func located(in site: Site?) -> Member {
        var copy = self
        copy.site = site
        return copy
    }
}

@Suite struct CrossSiteTests {
    typealias Input = SynchronousReplication.StepInput

    static let replicas: [Member] = [
        Member.replica("a").located(in: "dc1"), Member.replica("b").located(in: "dc1").tagged("sync_priority", 2),
        Member.replica("c").located(in: "dc2").tagged("sync_priority", 3),
        Member.replica("d").located(in: "dc3").tagged("sync_priority", 5),
        Member.replica("e").tagged("sync_priority", 4),
    ]

    private func input(
        _ mode: CrossSiteMode, streaming: String = "abcde", listed: [MemberName] = [], names: String = ""
    ) -> Input {
        var input = Input.make(
            listed: listed, names: names, streams: streaming.map { .of(MemberName(String($0))) }, members: Self.replicas
        ) {
            ($0.crossSiteMode, $0.isSynchronousModeStrict) = (mode, true)
        }
        input.site = "dc2"
        return input
    }

    private func selected(_ input: Input) -> String {
        SynchronousReplication.selectStandbys(input).map(\.text).sorted().joined()
    }

    /// Executes all steps, and returns the resulting standbys in `/sync` and `synchronous_standby_names`.
    private func settle(_ initial: Input, after earlier: Input? = nil) throws -> ([MemberName], String) {
        var (machine, input) = (SynchronousReplication(), initial)
        if let earlier { _ = machine.nextStep(earlier) }
        for _ in 0..<10 {
            switch machine.nextStep(input) {
            case .writeSyncKey(let state, _):
                input.sync = state
                machine.recordSyncKeyWrite(.written(nil))
            case .setSynchronousStandbyNames(let names):
                input.status.standbyNames = names.settingValue ?? ""
                machine.recordStandbyNamesApplied(names)
            default: break
            }
        }
        try #require(machine.nextStep(input) == .noChangeNeeded)
        return (input.sync.standbys, input.status.standbyNames)
    }

    @Test(arguments: [
        (CrossSiteMode.any, "de", "abcde"), (.localOnly, "c", "c"), (.remoteOnly, "bd", "abd"),
        (.preferLocal, "cd", "cd"), (.preferRemote, "bd", "abd"), (.balanced, "bd", "abcde"),
    ])
    func `each mode selects its standbys`(mode: CrossSiteMode, synchronous: String, quorum: String) {
        var input = input(mode)
        input.settings.synchronousNodeCount = 2
        #expect(selected(input) == synchronous)
        input.settings.synchronousMode = .quorum
        #expect(selected(input) == quorum)
    }

    @Test(arguments: [(1, "d"), (3, "bcd"), (4, "abcd"), (5, "abcde")])
    func `balanced selects in rounds`(count: Int, expected: String) {
        var input = input(.balanced)
        input.settings.synchronousNodeCount = count
        #expect(selected(input) == expected)
    }

    @Test func `only the prefer modes fall back to other replicas`() {
        #expect(selected(input(.remoteOnly, streaming: "ce")) == "")
        #expect(selected(input(.preferRemote, streaming: "c")) == "c")
        var lagging = input(.preferRemote, streaming: "cd")
        (lagging.status.streams[1], lagging.settings.maximumLagOnSyncNode) = (.of("d", at: 1), ByteCount(10))
        #expect(selected(lagging) == "c")
    }

    @Test func `a primary without a site ignores the mode`() {
        var input = input(.localOnly)
        input.site = nil
        #expect(selected(input) == "d")
    }

    @Test(arguments: [SynchronousMode.on, .quorum])
    func `strict mode keeps a failed standby, unless it is not allowed to be one`(mode: SynchronousMode) throws {
        func names(_ name: MemberName) -> String { mode == .on ? name.text : "ANY 1 (\(name))" }
        var failed = input(.remoteOnly, streaming: "c", listed: ["d"], names: names("d"))
        failed.settings.synchronousMode = mode
        var healthy = failed
        healthy.status.streams.append(.of("d"))
        #expect(try settle(failed, after: healthy) == (["d"], names("d")))
        #expect(try settle(failed) == (["d"], names("d")))

        // A host that has lost power closes no connection, so its member key can expire first.
        var expired = healthy
        expired.members.removeAll { $0.name == "d" }
        #expect(try settle(expired, after: healthy) == (["d"], names("d")))

        for changed in [Member.replica("d").located(in: "dc3").tagged("nosync"), .replica("d").located(in: "dc2")] {
            failed.members[3] = changed
            #expect(try settle(failed, after: healthy) == ([], names(.strictModePlaceholder)))
        }
    }

    @Test(arguments: [CrossSiteMode.preferRemote, .preferLocal, .balanced], [SynchronousMode.on, .quorum])
    func `a promotable replica precedes a nofailover replica in any site`(sites: CrossSiteMode, mode: SynchronousMode) {
        var input = input(sites, streaming: "cd")
        input.settings.synchronousMode = mode
        let preferred = sites == .preferLocal ? 2 : 3
        input.members[preferred] = input.members[preferred].tagged("nofailover")
        #expect(selected(input) == (sites == .preferLocal ? "d" : "c"))
    }

    @Test func `the first commits after a promotion wait for another site`() {
        var settings = input(.remoteOnly).settings
        func promotion(_ voters: [MemberName], members: [Member] = Self.replicas)
            -> Promotion.SynchronousReplicationInputs
        {
            let sync = SyncState(leader: "alpha", quorum: voters.count - 1, standbys: voters)
            return .init(
                me: "a", site: "dc1", members: members, settings: settings, sync: sync, supportsQuorumCommit: true)
        }
        for (site, names) in [("dc2", .first(1, of: ["alpha"])), ("dc1", .placeholder())] as [(Site, SynchronousNames)]
        {
            #expect(
                promotion(["a"], members: Self.replicas + [.primary("alpha").located(in: site)]).standbyNames == names)
        }
        settings.synchronousMode = .quorum
        #expect(promotion(["a", "b", "d"]).standbyNames.settingValue == "ANY 1 (d)")
        #expect(promotion(["a", "b"]).standbyNames.isPlaceholder)
    }

    @Test func `slots follow the standby names`() {
        #expect(SynchronousNames(parsing: #"ANY 1 ("pg-2","Pg.1")"#)?.slotList == "pg_1,pg_2")
        #expect(SynchronousNames.placeholder().slotList == MemberName.strictModePlaceholder.text)
        #expect(SynchronousNames.noStandby.slotList == nil)
    }
}
