// `RequestQueue` without an agent: the order of requests, closing, and the scheduled restart.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct RequestQueueTests {
    @Test func `requests are dequeued in order, and a closed queue refuses new ones`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        let queue = loop.state.requests
        let drill = Task { await queue.submit(ifClosed: "closed") { .failoverDrill($0) } }
        try await rig.eventually("the request is queued") { !queue.isEmpty }
        #expect(await loop.state.wakeUp.wait(until: rig.time.now, time: rig.time) == .apiRequest)
        let reinit = Task {
            await queue.submit(ifClosed: ReinitRefusal("closed")) { .reinitialize(ReinitRequest(isForced: true), $0) }
        }
        #expect(await loop.state.wakeUp.wait(until: rig.time.now + .seconds(100), time: rig.time) == .apiRequest)
        queue.close()
        let late = await queue.submit(ifClosed: "closed") { .failoverDrill($0) }
        #expect(late == "closed")

        guard case .failoverDrill(let first)? = queue.dequeue(),
            case .reinitialize(ReinitRequest(isForced: true), let second)? = queue.dequeue()
        else { throw RigFailure(text: "the requests are out of order") }
        first.resume(returning: "first")
        second.resume(returning: ReinitRefusal("second"))
        #expect(await [drill.value, reinit.value?.message] == ["first", "second"])
        #expect(queue.isEmpty)
        await node.store.close()
    }

    @Test func `a scheduled restart starts once when it is due, and is dropped when it is stale`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        let queue = loop.state.requests
        let due = rig.time.wallTime + .seconds(3600)
        let restart = ScheduledRestart(at: ScheduledTime(due), request: RestartRequest(), postmasterStartTime: nil)
        var observation = loop.leadership.observationBuilder.current()
        var starts = 0
        #expect(queue.schedule(restart))
        #expect(!queue.schedule(restart))
        let delay = queue.runScheduledRestart(observation) { _ in starts += 1 }
        #expect(delay != nil && starts == 0)

        observation.wallTime = due + .seconds(1)
        for _ in 1...2 { _ = queue.runScheduledRestart(observation) { _ in starts += 1 } }
        #expect(starts == 1)

        #expect(queue.schedule(restart))
        observation.wallTime = due + .seconds(60)
        _ = queue.runScheduledRestart(observation) { _ in starts += 1 }
        #expect(starts == 1)
        #expect(!queue.cancelScheduledRestart())
        await node.store.close()
    }

}
