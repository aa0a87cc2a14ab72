// The ordinary life of a cluster: it is created, grows, fails over, is paused, and ends.
// Facts: HA-304, HA-307, HA-324, HA-325, HA-326.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniLoop
@testable import PatroniSupport

@Suite(.inVirtualTime) struct LifeTests {
    @Test func `the first member creates the cluster and the second follows it`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        try await rig.running(alpha) {
            try await rig.eventually("alpha leads") { try await rig.leader == "alpha" }
            try await rig.running(beta) {
                try await rig.settled(alpha, beta)
                let cluster = try await rig.cluster()
                #expect(cluster.initialize.systemIdentifier == ModelServer.identifier)
                #expect(cluster.configuration?.values["ttl"] == 20)
                for name: MemberName in ["alpha", "beta"] {
                    try await rig.eventually("\(name) keeps a copy of the configuration") {
                        (try? FileReading.text(FilePath(rig.data(name) + "/patroni.dynamic.json")))?.contains(
                            "loop_wait") == true
                    }
                }
                #expect(await beta.server.did == ["clone from alpha", "start"])
            }
        }
        #expect(alpha.callbacks.heard.first == "on_start primary")
        #expect(beta.callbacks.heard.first == "on_start replica")
    }

    @Test func `a crashed primary is started again and keeps its key and timeline`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await alpha.server.crash()
            try await rig.eventually("alpha runs again") { await alpha.server.kind == .primary }
            #expect(try await rig.leader == "alpha")
            #expect(await alpha.server.timeline == 1)
        }
    }

    @Test func `a primary whose promotion nobody saw the end of gets its checkpoint`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.primary, control: .inProduction, timeline: 2, checkpointed: 1)
        try await rig.running(alpha) {
            try await rig.eventually("alpha has written a checkpoint") {
                await alpha.server.did.contains("checkpoint")
            }
            try await rig.eventually("the others know") {
                try await rig.cluster().member("alpha").map {
                    $0.role == .primary && !$0.awaitsCheckpointAfterPromotion
                } == true
            }
        }
    }

    @Test func `a primary that can't be started gives its key away`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await alpha.server.trouble { $0.startFails = true }
            await alpha.server.crash()
            try await rig.eventually("beta leads") { await beta.server.kind == .primary }
            #expect(try await rig.leader == "beta")
        }
    }

    @Test func `who wins the key is not promoted when somebody has led since the others were asked`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            beta.store.line = .isOvertaken(
                TimelineHistory(rows: [.init(timeline: Timeline(1), switchpoint: LSN(100), reason: "promotion")]))
            await alpha.server.trouble { $0.startFails = true }
            await alpha.server.crash()
            try await rig.eventually("beta has asked for the key") {
                if case .healthy = beta.store.line { true } else { false }
            }
            await rig.time.sleep(until: rig.time.now + .seconds(10))
            #expect(await !beta.server.did.contains("promote"))
            #expect(try await rig.leader != "beta")
        }
    }

    @Test func `a promotion that is not through in time is ended with its server before the key goes`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await beta.server.trouble { $0.promotionHangs = true }
            await alpha.server.trouble { $0.startFails = true }
            await alpha.server.crash()
            // Afterwards it may win the key again, as nobody else can.
            try await rig.eventually("beta has given the key away") { !beta.store.kindsAtRelease.isEmpty }
            #expect(beta.store.kindsAtRelease.first == .stopped)
            #expect(await beta.server.did.contains("promote"))
            #expect(await beta.server.primarySince == nil)
        }
    }

    @Test(arguments: [Line.healthy, .delaysReleaseResponse])
    func `a member that has stopped PostgreSQL after a failed promotion does not back off`(line: Line) async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        beta.store.line = line
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await beta.server.trouble { $0.promotionHangs = true }
            await alpha.server.trouble { $0.startFails = true }
            await alpha.server.crash()
            try await rig.eventually("the promotion begins") { await beta.server.did.contains("promote") }
            await rig.time.pause(for: .seconds(1))
            await beta.server.trouble { $0.promotionHangs = false }
            try await rig.eventually("beta releases the leader lock") { !beta.store.kindsAtRelease.isEmpty }
            for _ in 0..<40 {
                beta.agent.wakeLoop()
                await rig.time.pause(for: .milliseconds(250))
            }
            #expect(await beta.server.kind == .primary)
        }
    }

    @Test func `a member backs off after pre_promote has failed, even if a cycle overlaps the release`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        beta.callbacks.beforePromotion { "exit code 1" }
        beta.store.line = .delaysReleaseResponse
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await alpha.server.trouble { $0.startFails = true }
            await alpha.server.crash()
            try await rig.eventually("beta releases the leader lock") { !beta.store.kindsAtRelease.isEmpty }
            for _ in 0..<40 {
                beta.agent.wakeLoop()
                await rig.time.pause(for: .milliseconds(250))
            }
            #expect(beta.store.kindsAtRelease.count == 1)
        }
    }

    @Test func `the wait for a promotion is counted from the acquisition of the leader lock`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        beta.callbacks.beforePromotion {
            await rig.time.pause(for: .seconds(10))
            return nil
        }
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await rig.time.pause(for: .seconds(60))
            await alpha.server.trouble { $0.startFails = true }
            let crashedAt = rig.time.now
            await alpha.server.crash()
            try await rig.eventually("beta holds the leader lock") { beta.status.current.isLeader(at: rig.time.now) }
            #expect(beta.status.current.role == .replica)
            #expect(try #require(beta.status.current.stateChangedAt) >= crashedAt)
        }
    }

    @Test func `a restart in maintenance mode makes a primary only of who led last`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        try await rig.configure(["pause": true])
        await alpha.server.place(.primary, control: .inProduction)
        // A copy of a primary that nobody has started yet: its files say what the files of the primary said.
        await beta.server.place(.stopped, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.eventually("alpha leads, beta knows") {
                let members = try await rig.cluster().members
                return try await rig.leader == "alpha" && members.count == 2
            }
            #expect(await beta.agent.restart(RestartRequest()) == .restarted)
            #expect(await beta.server.kind == .standby)
            await alpha.server.crash()
            try await rig.eventually("the key is free") { try await rig.leader == nil }
            #expect(await alpha.agent.restart(RestartRequest()) == .restarted)
            #expect(await alpha.server.kind == .primary)
        }
    }

    @Test func `a restart does not give a replica an upstream with which it has not been compared`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        try await rig.configure(["pause": true])
        await alpha.server.place(.primary, control: .inProduction)
        await beta.server.place(.stopped, control: .inArchiveRecovery)
        try await rig.running(alpha, beta) {
            try await rig.eventually("beta has seen the leader") { beta.status.current.cluster?.leaderName == "alpha" }
            #expect(await beta.agent.restart(RestartRequest()) == .restarted)
            #expect(await beta.server.upstreamAtStart == .nobody)
        }
    }

    @Test func `the restart that ends an isolation runs no callback`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        await beta.server.trouble { $0.isIsolated = true }
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await rig.eventually("the start callback") { !beta.callbacks.heard.isEmpty }
            #expect(beta.callbacks.heard == ["on_start replica"])
        }
    }

    @Test func `in maintenance mode nothing is restarted, afterwards it is`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await rig.configure(["pause": true])
            try await rig.eventually("all know of the pause") {
                try await rig.cluster().members.allSatisfy(\.isPaused)
            }
            await alpha.server.crash()
            try await rig.eventually("the key is free") { try await rig.leader == nil }
            await rig.time.sleep(until: rig.time.now + .seconds(4))
            #expect(await alpha.server.kind == .stopped)
            #expect(await beta.server.kind == .standby)
            // Whoever ended it may have meant it: that is no crash to raise an alarm for.
            #expect(alpha.status.current.state == .stopped)
            try await rig.configure(["pause": nil])
            try await rig.eventually("somebody leads") {
                guard let name = try await rig.leader else { return false }
                return await rig.world[name]?.kind == .primary
            }
        }
    }

    @Test func `on_stop does not run for a member that has no database`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.agent.requestShutdown()
        try await rig.running(alpha) {}
        #expect(alpha.callbacks.heard == [])
    }

    @Test func `the end of the agent stops the server and frees the key`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        let ends = try await rig.running(alpha) {
            try await rig.eventually("alpha leads") { try await rig.leader == "alpha" }
        }
        #expect(ends == [.shutdownRequested])
        #expect(try await rig.leader == nil)
        #expect(await alpha.server.kind == .stopped)
        #expect(alpha.callbacks.heard.last == "on_stop primary")
        #expect(await alpha.agent.shutdownRefusal == "shutdown already in progress")
        #expect(await alpha.agent.restart(RestartRequest()) == .notRestarted(RequestQueue.closedMessage))
        #expect(await alpha.agent.reinitialize(ReinitRequest(isForced: true))?.message == RequestQueue.closedMessage)
    }

    @Test func `a replica that nobody knows is left running, the agent ends (HA-031)`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.standby, control: .inArchiveRecovery)
        let ends = try await rig.running(alpha) { await rig.time.sleep(until: rig.time.now + .seconds(10)) }
        guard case .halted(let why)? = ends.first else { return #expect(Bool(false), "\(ends)") }
        #expect(why == "No initialize key in DCS and PostgreSQL is running as replica, aborting start")
        #expect(await alpha.server.kind == .standby)
    }

    @Test func `a primary that runs when the agent comes takes the key, or stops when it is another's`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        await beta.server.place(.primary, control: .inProduction)
        try await rig.running(alpha) {
            try await rig.eventually("alpha leads") { try await rig.leader == "alpha" }
            #expect(await alpha.server.did.isEmpty)
            try await rig.running(beta) {
                try await rig.eventually("beta follows") { await beta.server.follows("alpha") }
                #expect(await beta.server.did.first == "stop immediate")
            }
        }
    }

    @Test func `the cluster's history keeps what was known, and the newest row names who leads since`() {
        let now = "2026-11-21T05:00:00+00:00"
        func row(_ timeline: UInt32, _ time: String?, _ leader: MemberName?) -> TimelineHistory.Row {
            .init(
                timeline: Timeline(timeline), switchpoint: LSN(UInt64(timeline)), reason: "r", time: time,
                newLeader: leader)
        }
        let stored = TimelineHistory(rows: [row(1, "before", "alpha"), row(2, "later", "beta")])
        var history = TimelineHistory(rows: [row(1, nil, nil), row(2, nil, nil), row(3, now, nil)])
        history.merge(stored, leader: "gamma", beganNewestTimeline: true)
        #expect(history.rows == stored.rows + [row(3, now, "gamma")])
        history.keepNewest(2)
        #expect(history.rows == [row(2, "later", "beta"), row(3, now, "gamma")])
    }

    @Test func `a reinitialization is refused if its source fails after the first check`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            let request = ReinitRequest(isForced: false)
            #expect(await beta.agent.reasonToKeepData(request) == nil)
            await beta.server.trouble { $0.reachesOtherServers = false }
            #expect(
                await beta.agent.reinitialize(request)
                    == ReinitRefusal("not removing the data directory: source member \"alpha\" is not responding"))
        }
    }

    @Test func `operators' requests are carried out or refused`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            #expect(await alpha.agent.restart(RestartRequest()) == .restarted)
            #expect(await alpha.server.did.prefix(3) == ["checkpoint", "stop fast", "start"])
            #expect(
                await alpha.agent.restart(RestartRequest(role: .replica))
                    == .notRestarted("restart conditions are not satisfied"))
            #expect(
                await alpha.agent.reinitialize(ReinitRequest(isForced: false))
                    == ReinitRefusal("I am the leader, can not reinitialize"))
            try await rig.settled(alpha, beta)
            #expect(await beta.agent.reinitialize(ReinitRequest(isForced: false)) == nil)
            try await rig.eventually("beta was copied anew") {
                await beta.server.did.filter { $0 == "clone from alpha" }.count == 2
            }
            try await rig.eventually("beta has started again") { beta.callbacks.heard.count >= 3 }
        }
        #expect(alpha.callbacks.heard.prefix(2) == ["on_start primary", "on_restart primary"])
        #expect(beta.callbacks.heard.prefix(3) == ["on_start replica", "on_stop replica", "on_start replica"])
    }
}
