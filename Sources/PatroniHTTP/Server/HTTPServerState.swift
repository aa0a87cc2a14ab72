// The state shared by all connections of a server: the replaceable settings and the connection table.

import Logging
import NIOCore
import PatroniPlatform
import Synchronization

final class HTTPServerState: Sendable {
    /// The settings that a connection captures when it is accepted.
    struct Settings: Sendable {
        var writer: ResponseWriter
        var tls: ServerTLS?
        var limits: ServerLimits
        var log: Logger
    }

    let handler: any RequestHandler
    let time: any TimeSource
    let connections: ConnectionTable
    /// See ``ServerLimits/maximumTotalBodySize``.
    let bufferedBodySize = Atomic(0)
    private let currentSettings: Mutex<Settings?> = Mutex(nil)
    private let stopping = Mutex(false)

    init(handler: any RequestHandler, time: any TimeSource) {
        self.handler = handler
        self.time = time
        connections = ConnectionTable(time: time)
    }

    var settings: Settings? { currentSettings.withLock { $0 } }
    func setSettings(_ settings: Settings) { currentSettings.withLock { $0 = settings } }

    var isStopping: Bool { stopping.withLock { $0 } }
    func setStopping(_ value: Bool) { stopping.withLock { $0 = value } }
}
