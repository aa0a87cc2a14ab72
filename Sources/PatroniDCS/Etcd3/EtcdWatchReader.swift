// Parses the byte stream of a watch into messages. Each line is one JSON document (DCS-093).

import PatroniDCSCore
import PatroniSupport

/// One message of an etcd watch stream.
enum EtcdWatchMessage: Sendable {
    /// The watch is established. The value is the server's current revision.
    case created(Int64)
    case events([KeyEvent])
    /// A progress notification: the watch is still running, and there are no new events.
    case noChangesYet
    /// The server ended the watch. `isCompacted` is true if its history no longer includes the requested revision.
    case ended(reason: String, isCompacted: Bool)
    case refused(EtcdAPIError)
    case malformed(String)
}

/// Buffers the stream and returns complete messages.
struct EtcdWatchReader: Sendable {
    private let path: ClusterPath
    private var lines = LineReader()

    init(_ path: ClusterPath) { self.path = path }

    mutating func feed(_ bytes: [UInt8]) -> [EtcdWatchMessage] { lines.feed(bytes).map(message) }
    mutating func finish() -> [EtcdWatchMessage] { lines.finish().map(message) }

    private func message(_ line: [UInt8]) -> EtcdWatchMessage {
        guard let json = try? JSON.parse(line) else { return .malformed("invalid JSON") }
        guard let result = json["result"] else {
            return EtcdAPIError(json).map(EtcdWatchMessage.refused)
                ?? .malformed("expected a \"result\" or \"error\" field")
        }
        if result["canceled"]?.bool == true {
            let compacted = (result["compact_revision"]?.int64FromNumberOrString ?? 0) > 0
            let reason =
                result["cancel_reason"]?.string
                ?? (compacted ? "the requested revision has been compacted" : "no reason given")
            return .ended(reason: reason, isCompacted: compacted)
        }
        if result["created"]?.bool == true { return .created(EtcdHeader(result["header"])?.revision ?? 0) }
        guard let events = result["events"]?.array else { return .noChangesYet }
        return .events(
            events.compactMap { event in
                guard let key = event["kv"].flatMap(EtcdKey.init), let name = path.relative(key.path) else {
                    return nil
                }
                return KeyEvent(name, key.modificationRevision, event["type"]?.string == "DELETE" ? nil : key.stored)
            })
    }
}
