// Reads what the service patroni-care of this machine has seen of etcd.

import PatroniCore
import PatroniPlatform

extension EtcdReport {
    /// Nil where `patroni init` or `join` has set up no etcd.
    package static func read(scope: String, by member: MemberName, time: any TimeSource) async -> EtcdReport? {
        let json = await offPool { () -> JSON? in
            guard let bytes = try? FileReading.bytes(path(scope: scope)) else { return .none }
            return try? JSON.parse(bytes)
        }
        return EtcdReport(json)?.passedOn(by: member, at: time.wallTime)
    }
}
