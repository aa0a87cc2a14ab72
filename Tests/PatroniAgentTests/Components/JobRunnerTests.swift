// `JobRunner` without an agent: one job at a time, cancellation, and the limit that the lease sets.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct JobRunnerTests {
    @Test func `the next job can start only after the outcome of the previous one has been collected`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        let runner = loop.services.jobRunner
        let start = { (job: Job) in runner.start(job) { .succeeded } }
        let first = try #require(start(.restart(startTimeout: nil)))
        #expect(node.ports.status.current.state == .restarting)
        #expect(start(.promote) == nil)
        #expect(await first.value(by: rig.time.now + .seconds(100), time: rig.time) == .succeeded)
        #expect(start(.promote) == nil)
        runner.collectFinishedJob()
        #expect(loop.state.jobs.isIdle)
        #expect(start(.promote) != nil)
        #expect(runner.startedJobCount == 2)
        await node.store.close()
    }

    @Test func `a failure after a cancellation counts as cancelled, except in a demotion`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        let runner = loop.services.jobRunner
        for (job, expected) in [(Job.promote, JobOutcome.cancelled), (.demote(.immediate), .failed("interrupted"))] {
            runner.start(job) {
                await rig.time.sleep(until: rig.time.now + .seconds(600))
                return .failed("interrupted")
            }
            #expect(await runner.cancel() == expected)
            #expect(loop.state.jobs.isIdle)
        }
        await node.store.close()
    }

    @Test func `a job is allowed to make a primary only under a valid lease`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        let runner = loop.services.jobRunner
        for expected in [JobOutcome.failed("the leader lock was lost"), .succeeded] {
            let outcome = runner.start(.promote) {
                JobToken.current.reasonToAbort(at: rig.time.now, asPrimary: true).map(JobOutcome.failed) ?? .succeeded
            }
            #expect(await outcome?.value(by: rig.time.now + .seconds(100), time: rig.time) == expected)
            runner.collectFinishedJob()
            await loop.leadership.leaseKeeper.request(.acquire)
        }
        await node.store.close()
    }

}
