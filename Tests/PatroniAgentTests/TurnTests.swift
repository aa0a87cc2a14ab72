// What may happen in the middle of a turn, and what must not hold it up.
// Facts: HA-059, HA-061, DCS-014, DCS-053, DCS-104.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@Suite(.inVirtualTime) struct TurnTests {
    @Test func `a server whose look hangs neither holds up the turn nor costs the key`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.primary, control: .inProduction)
        for _ in 1...3 { _ = await alpha.probe.runCycle() }
        #expect(try await rig.leader == "alpha")
        await alpha.server.trouble { $0.looksHang = true }
        for _ in 1...2 {
            guard case .held(let before) = await alpha.probe.lease.currentLease else {
                throw RigFailure(text: "no key")
            }
            _ = await alpha.probe.runCycle()
            guard case .unresponsive = await alpha.probe.serverStatus else { throw RigFailure(text: "it answered") }
            guard case .held(let end) = await alpha.probe.lease.currentLease else {
                throw RigFailure(text: "the key is lost")
            }
            #expect(end > before)
        }
        await alpha.server.trouble { $0.looksHang = false }
        await rig.time.sleep(until: rig.time.now + .milliseconds(500))
        _ = await alpha.probe.runCycle()
        #expect(await alpha.probe.serverStatus.isPrimary)
        await alpha.store.close()
    }

    @Test func `a server that doesn't answer may accept writes when it was a primary by its files`() throws {
        let ours = try #require(SystemIdentifier("7000000000000000001"))
        let silent = ServerStatus.unresponsive("no answer in 2 s")
        func look(_ state: ControlState, _ status: ServerStatus) -> ServerObservation {
            ServerObservation(
                directory: .initialized(ControlData(systemIdentifier: ours, state: state)), status: status)
        }
        #expect(look(.inProduction, silent).mayBeWritable)
        #expect(!look(.inArchiveRecovery, silent).mayBeWritable)
        #expect(!look(.inProduction, .stopped).mayBeWritable)
        #expect(!ServerObservation(directory: .empty, status: silent).mayBeWritable)
    }

    @Test func `the rules learn of the end of a job at the next turn`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.stopped, control: .shutDown)
        let start = try #require(await alpha.probe.start(.start(.standby(.nobody))))
        try await rig.eventually("the job ends") { await alpha.probe.uncollectedOutcome != nil }
        #expect(await alpha.probe.job != nil)
        _ = await alpha.probe.runCycle()
        let outcome = await start.value(by: rig.time.now + .seconds(20), time: rig.time)
        #expect(outcome == .succeeded, "who asks late hears it all the same")
        #expect(await alpha.probe.uncollectedOutcome == nil)
        #expect(await alpha.probe.job?.job != .start(.standby(.nobody)))
        await alpha.store.close()
    }

    @Test func `a job that was called off and does not end is left behind`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.stopped, control: .shutDown)
        await alpha.server.trouble {
            $0.startTakes = .seconds(8)
            $0.ignoresCancellation = true
        }
        let start = try #require(await alpha.probe.start(.start(.primary)))
        let began = rig.time.now
        await rig.time.sleep(until: rig.time.now + .milliseconds(200))
        await alpha.probe.cancelJob()
        #expect(rig.time.now - began < .seconds(8))
        #expect(await start.value(by: rig.time.now + .seconds(20), time: rig.time) == .cancelled)
        await alpha.probe.start(.checkDivergence(from: "beta"))
        await rig.time.sleep(until: began + .seconds(10))
        #expect(await alpha.server.kind == .stopped, "it comes too late to start anything")
        // Its end is not taken for the end of the next one.
        #expect(await alpha.probe.job?.job == .checkDivergence(from: "beta"))
        await alpha.store.close()
    }

    @Test func `a reinitialization that will wait for a short job is checked first`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        for _ in 1...3 { _ = await alpha.probe.runCycle() }
        _ = await beta.probe.runCycle()
        await beta.probe.cancelJob()
        _ = try #require(await beta.probe.start(.checkDivergence(from: "alpha")))
        _ = await alpha.probe.releaseLock()

        for isForced in [true, false] {
            let reason = await beta.agent.reasonToKeepData(ReinitRequest(isForced: isForced))
            #expect(reason == "not removing the data directory: the cluster has no leader", "forced: \(isForced)")
        }
        await alpha.store.close()
        await beta.store.close()
    }

    @Test func `requests wait for the end of a turn`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            for _ in 1...5 {
                beta.store.line = .slow(.milliseconds(300))
                async let first = beta.agent.restart(RestartRequest())
                async let second = beta.agent.restart(RestartRequest())
                let outcomes = [await first, await second]
                #expect(outcomes.contains(.restarted))
                beta.store.line = .healthy
            }
            try await rig.settled(alpha, beta)
        }
    }

    @Test func `a restart is not refused because the member compares itself with the leader`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            await beta.server.trouble { $0.comparingTakes = .seconds(2) }
            await beta.server.crash()
            try await rig.eventually("beta compares") { await beta.server.did.last == "compare" }
            #expect(await beta.agent.restart(RestartRequest()) == .restarted)
            #expect(await beta.server.follows("alpha"))
        }
    }

    @Test func `a scheduled restart that waits for a job does not hurry the loop`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        await alpha.server.place(.stopped, control: .shutDown)
        await alpha.server.trouble { $0.startTakes = .seconds(2) }
        #expect(await alpha.agent.scheduleRestart(RestartRequest(), at: ScheduledTime(rig.time.wallTime)))
        #expect(await !alpha.agent.scheduleRestart(RestartRequest(), at: ScheduledTime(rig.time.wallTime)))
        await alpha.probe.start(.start(.primary))
        #expect(await alpha.probe.handleScheduledRestart() == nil)
        #expect(await alpha.probe.scheduledRestart != nil)
        #expect(await alpha.agent.cancelScheduledRestart())
        await alpha.probe.cancelJob()
        await alpha.store.close()
    }

    @Test func `the status shows a change of the scheduled restart before the next cycle`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha")
        #expect(await alpha.agent.scheduleRestart(RestartRequest(), at: ScheduledTime(rig.time.wallTime)))
        #expect(alpha.agent.ports.status.current.scheduledRestart != nil)
        #expect(await alpha.agent.cancelScheduledRestart())
        #expect(alpha.agent.ports.status.current.scheduledRestart == nil)
        await alpha.store.close()
    }

    @Test func `the restore of a backup is told apart from a new database`() async throws {
        let rig = try await Rig()
        let alpha = try await rig.member("alpha", bootstrap: #", "method": "restore", "restore": {"command": "x"}"#)
        await alpha.server.trouble { $0.bootstrapHangs = true }
        try await rig.running(alpha) {
            try await rig.eventually("the script runs") { alpha.status.current.state == .runningCustomBootstrap }
            await alpha.server.place(.primary, control: .inProduction)
            try await rig.eventually("what it has restored runs") {
                alpha.status.current.state == .startingAfterCustomBootstrap
            }
            await alpha.server.trouble { $0.bootstrapHangs = false }
            try await rig.eventually("alpha leads") { try await rig.leader == "alpha" }
        }
    }

    @Test func `a standby with permanent slots moves them when the leader says where its own are`() async throws {
        let rig = try await Rig()
        let (alpha, beta) = (try await rig.member("alpha"), try await rig.member("beta"))
        await alpha.server.place(.primary, control: .inProduction)
        try await rig.running(alpha, beta) {
            try await rig.settled(alpha, beta)
            try await rig.configure(["slots": ["report": ["type": "physical"]]])
            try await rig.eventually("beta knows the slots, and is calm") {
                let isKnown = await beta.agent.cluster?.hasPermanentSlots == true
                return await beta.probe.wakeUpCause == nil && isKnown
            }
            let position = LSN(1 << 30)
            #expect(
                await alpha.store.writeStatus(ClusterStatus(leaderLSN: position), by: rig.time.now + .seconds(20))
                    .isWritten)
            try await rig.eventually("it wakes beta") { await beta.probe.wakeUpCause == .dcsChanged }
        }
    }
}

/// These races need several threads, so they run in real time.
@Suite struct WakeUpSignalTests {
    @Test func `no wake-up is lost, and none comes from an earlier alarm`() async throws {
        let wakeUps = WakeUpSignal()
        let time = SystemClock()
        let far = time.now + .seconds(60)
        for _ in 1...300 {
            async let waking: Void = wakeUps.wake(.apiRequest)
            await wakeUps.wait(until: far, time: time)
            await waking
        }
        wakeUps.wake(.apiRequest)
        wakeUps.wake(.apiRequest)
        await wakeUps.wait(until: far, time: time)
        let began = time.now
        for _ in 1...20 {
            wakeUps.wake(.apiRequest)
            await wakeUps.wait(until: time.now + .milliseconds(1), time: time)
        }
        await time.sleep(until: time.now + .milliseconds(20))
        let last = time.now
        await wakeUps.wait(until: last + .milliseconds(100), time: time)
        #expect(time.now - last >= .milliseconds(99))
        #expect(time.now - began < .seconds(30))
    }
}
