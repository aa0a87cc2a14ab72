// Increments a counter from several tasks. With the argument "race", the increments leave their actor.

import Synchronization

final class Counter {
    private var values: [Int] = [0]

    func incrementOffActor(isolation: isolated (any Actor)? = #isolation) async {
        await withTaskCancellationHandler {
            for _ in 0..<100_000 { values[0] += 1 }
        } onCancel: {
        }
    }
}

actor Owner {
    private let counter = Counter()
    private let locked = Mutex([0])

    func race() async { await counter.incrementOffActor() }

    /// The array changes in place only after every task has released its copy.
    nonisolated func contend() {
        for _ in 0..<100_000 {
            let copy = locked.withLock {
                $0[0] += 1
                return $0
            }
            precondition(copy[0] > 0)
        }
    }
}

let owner = Owner()
let isRacing = CommandLine.arguments.last == "race"
await withTaskGroup { group in
    for _ in 0..<8 {
        group.addTask { if isRacing { await owner.race() } else { owner.contend() } }
    }
}
