// Replicas that restart during a transaction with more than 64 subtransactions.

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniSimulation

@Suite struct ModelBatchTests {
    /// `a` runs a batch, and `b` has restarted during it.
    private func restartedDuringBatch() throws -> ModelRig {
        var rig = try ModelRig.cluster()
        rig.fleet.setBatchRunning(true, on: rig.a, at: rig.now)
        rig.pass(.seconds(1))
        rig.fleet.kill(rig.b, at: rig.now)
        try rig.start(rig.b, as: .standby(of: rig.a))
        return rig
    }

    @Test func `a restarted replica confirms commits, but accepts connections only after the batch`() throws {
        var rig = try restartedDuringBatch()
        try rig.setNames("b", on: rig.a)
        #expect(rig.fleet.canCommit(on: rig.a))
        #expect(rig.fleet.status(of: rig.b) == .starting)
        #expect(rig.fleet[rig.c].acceptsConnections)
        rig.fleet.setBatchRunning(false, on: rig.a, at: rig.now)
        rig.pass(.seconds(1))
        #expect(rig.fleet[rig.b].acceptsConnections)
    }

    @Test func `a shutdown checkpoint ends the wait`() throws {
        var rig = try restartedDuringBatch()
        rig.fleet.stop(rig.a, .fast, takes: .seconds(1), at: rig.now)
        rig.pass(.seconds(3))
        #expect(rig.fleet[rig.b].acceptsConnections)
    }

    @Test func `a crashed primary that starts as a replica waits until it is promoted`() throws {
        var rig = try restartedDuringBatch()
        rig.fleet.kill(rig.a, at: rig.now)
        try rig.start(rig.a, as: .standby(of: nil))
        rig.pass(.seconds(600))
        #expect(rig.fleet.status(of: rig.a) == .starting)
        try rig.promote(rig.a)
        rig.pass(.seconds(10))
        #expect(rig.fleet.status(of: rig.a).isPrimary)
        #expect(rig.fleet[rig.b].acceptsConnections)
    }
}
