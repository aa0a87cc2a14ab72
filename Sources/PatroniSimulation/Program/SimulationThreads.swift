// The threads that run simulations. Each concurrent simulation needs its own thread, because it replaces the thread's
// executor.

import ArgumentParser
import PatroniPlatform
import Synchronization

enum SimulationThreads {
    private final class RunningThreadCount: Sendable { let count = Atomic(0) }

    /// Runs `work` on several threads and waits for all of them. `meanwhile` is called repeatedly during the wait.
    static func run(_ count: Int, _ work: @escaping @Sendable () -> Void, meanwhile: () -> Void = {}) throws {
        let working = RunningThreadCount()
        for number in 0..<max(1, count) {
            working.count.add(1, ordering: .relaxed)
            // Use a 16 MB stack. Simulation tasks need deep stacks, and memory use is not a concern here.
            let code = DedicatedThread.start(name: "history \(number)", stackBytes: 16 << 20) {
                work()
                working.count.subtract(1, ordering: .releasing)
            }
            guard code == 0 else { throw ValidationError("could not start a simulation thread") }
        }
        while working.count.load(ordering: .acquiring) > 0 {
            DedicatedThread.pause(.milliseconds(20))
            meanwhile()
        }
    }
}
