// The entry point for asynchronous commands.

import Dispatch

package enum AsyncMain {
    /// Runs `body` on Swift's global executor. The process keeps running until `body` calls `exit`.
    package static func run(_ body: @escaping @Sendable () async -> Void) -> Never {
        Task.detached { await body() }
        dispatchMain()
    }
}
