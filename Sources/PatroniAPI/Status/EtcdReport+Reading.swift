// Reads the etcd status that this node's patroni-care service has recorded.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

extension EtcdReport {
    /// Returns nil on a node where neither `patroni init` nor `patroni join` has set up etcd.
    package static func read(scope: String, by member: MemberName, time: any TimeSource) async -> EtcdReport? {
        let json = await offPool { () -> JSON? in
            guard let bytes = try? FileReading.bytes(FilePath(path(scope: scope))) else { return .none }
            return try? JSON.parse(bytes)
        }
        return EtcdReport(json)?.replacedByWarningIfStale(from: member, at: time.wallTime)
    }

    /// Returns the Prometheus metrics that the etcd maintenance service has written. The result is empty unless
    /// `patroni init` or `patroni join` has set up this node.
    static func readMetrics(scope: String) async -> [UInt8] {
        let path = metricsPath(scope: scope)
        // Check whether the file exists before calling `offPool`, to save a thread switch on nodes without the file.
        // The path is on tmpfs, so the check does not block.
        guard FileReading.exists(FilePath(path)) else { return [] }
        return await offPool { (try? FileReading.bytes(FilePath(path))) ?? [] }
    }
}
