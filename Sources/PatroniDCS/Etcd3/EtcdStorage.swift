// How much of its storage quota an etcd server has used.

import Logging
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

package struct EtcdStorage: Sendable, Equatable {
    /// The size of the database file, including its free pages. The quota applies to that size.
    package var usedBytes: Int64
    package var quotaBytes: Int64
    /// Whether old revisions have ever been discarded. etcd keeps all of them by default.
    package var hasBeenCompacted: Bool

    package init(usedBytes: Int64, quotaBytes: Int64, hasBeenCompacted: Bool) {
        (self.usedBytes, self.quotaBytes, self.hasBeenCompacted) = (usedBytes, quotaBytes, hasBeenCompacted)
    }

    /// Parses etcd's Prometheus metrics. Returns nil if they are not those of a server with a quota.
    init?(metrics: [UInt8]) {
        let lines = metrics.split(separator: UInt8(ascii: "\n"))
        func gauge(_ name: String) -> Int64? {
            let prefix = Array("etcd_\(name) ".utf8)
            return lines.first { $0.starts(with: prefix) }
                .flatMap { Double(String(decoding: $0.dropFirst(prefix.count), as: UTF8.self)) }
                .flatMap { Int64(exactly: $0) }
        }
        guard let used = gauge("mvcc_db_total_size_in_bytes"), let quota = gauge("server_quota_backend_bytes"),
            quota > 0
        else { return nil }
        self.init(
            usedBytes: used, quotaBytes: quota, hasBeenCompacted: gauge("debugging_mvcc_compact_revision") ?? 1 > 0)
    }
}

extension DCSProbe {
    /// Returns nil unless the DCS is an external etcd with the v3 API, and one of its servers returns its metrics. Before
    /// etcd 3.6, only the metrics contain the quota.
    package static func externalEtcdStorage(
        _ configuration: AgentConfiguration, time: any TimeSource, by deadline: Moment
    ) async -> EtcdStorage? {
        guard case .etcd3(let settings) = configuration.dcs,
            await offPool({ EtcdMembership.read(EtcdMembership.path(scope: configuration.scope)) }) == nil,
            let gateway = try? EtcdGateway(
                settings: settings.withEndpointDefaults(isControlClient: true), seed: 0, time: time,
                logger: .silent)
        else { return nil }
        let metrics = await gateway.fetchMetrics(by: deadline)
        await gateway.close()
        return metrics.flatMap(EtcdStorage.init)
    }
}

extension EtcdGateway {
    fileprivate func fetchMetrics(by deadline: Moment) async -> [UInt8]? {
        try? await withRetries(by: deadline) { host, end throws(RequestFailure) in
            do throws(HTTPFailure) {
                return try await http.send(HTTPRequest(.get, "\(host)/metrics"), by: end).body
            } catch { throw RequestFailure(Self.name, error) }
        }.value
    }
}
