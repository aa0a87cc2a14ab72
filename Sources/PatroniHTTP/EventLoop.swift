// The single event loop of the process. Servers and clients share it to keep the agent's footprint small.

import NIOPosix

/// The event loop that handles all network traffic of this process.
package enum PatroniEventLoop {
    /// A single thread, created on first use and kept until the process exits.
    package static let shared = MultiThreadedEventLoopGroup(numberOfThreads: 1)
}
