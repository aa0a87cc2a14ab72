// `GET /why` reports lasting causes while the agent is retrying.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPorts
import PatroniSupport
import Testing

@testable import PatroniAPI

@Suite("Causes in /why") struct WhyCausesTests {
    private func page(
        _ state: MemberState, after job: Job, _ outcome: JobOutcome, _ conditions: ServerDiagnosticConditions
    )
        -> JSONObject
    {
        var snapshot = StatusSnapshot.replica()
        (snapshot.state, snapshot.server, snapshot.diagnosticConditions) = (state, .stopped, conditions)
        let (now, wallTime) = (snapshot.serverObservedAt, WallTime(secondsSince1970: 0))
        var memory = RuleState()
        memory.recordJobEnd(job, outcome, at: now, settings: ClusterSettings())
        let observation = Observation(
            now: now, wallTime: wallTime, me: "p1", dcs: .cluster(Cluster()), dataDirectory: .empty, server: .stopped)
        var log = FlightLog()
        _ = log.record(CycleRecord(observation: observation, ruleState: memory, steps: []), role: .replica)
        return WhyPage(snapshot: snapshot, flightLog: log, now: wallTime).json
    }

    @Test func `a failed rewind recommends reinit until a reinit is in progress`() {
        let (job, failure) = (Job.rewind(from: "p0"), JobOutcome.failed("pg_rewind: no common ancestor"))
        let trouble = page(.startFailed, after: job, failure, ServerDiagnosticConditions())["trouble"]?.string
        #expect(trouble?.hasSuffix("(patronictl reinit): pg_rewind: no common ancestor") == true)
        #expect(page(.creatingReplica, after: job, failure, ServerDiagnosticConditions())["trouble"] == nil)
    }

    @Test func `a postponed rewind has a reason`() {
        let conditions = ServerDiagnosticConditions(
            directoryOnFullVolume: "/data", rewindObstacle: "the volume is full")
        let page = page(.stopped, after: .rewind(from: "p0"), .cancelled, conditions)
        #expect(page["trouble"] == "could not run pg_rewind: the volume is full")
        #expect(page["full_volume"] == "/data")
    }

    @Test func `a failed clone is reported during the next attempt`() {
        let (job, failure) = (Job.reinitialize(from: .leader("p0")), JobOutcome.failed("checksum error"))
        #expect(
            page(.creatingReplica, after: job, failure, ServerDiagnosticConditions())["clone_failure"]
                == "checksum error")
        #expect(page(.running, after: job, failure, ServerDiagnosticConditions())["clone_failure"] == nil)
    }
}
