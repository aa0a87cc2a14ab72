// The result of the checks that an agent runs on its own node, as reported in `GET /why`.

import PatroniClusterModel
import PatroniSupport

package struct MemberHealth: Sendable, Hashable {
    package var problems: [ClusterProblem] = []
    /// Only the agent itself knows these, because they are not parsed.
    package var volumes: [VolumeReport] = []
    /// The last fatal error in the log of a server that neither is a primary nor streams.
    package var serverError: String?
    /// The server's default for `synchronous_commit`.
    package var synchronousCommit: String?
    /// The settings that a replica must keep above their configured values, with the primary's values.
    package var limitsOfUpstream: [String: String] = [:]
    /// Set only on a standby leader.
    package var source: SourceReport?

    /// Why the errors in PostgreSQL's log were not all checked, as a clause. Nil if they were.
    package var logCheckObstacle: String?
    /// PostgreSQL's TLS files, if `ssl` is on. Only the agent itself knows these.
    package var tlsFiles: ServerTLSFiles?

    package init() {}

    /// Returns nil for the page of an older release.
    package init?(page: JSON?) {
        guard let listed = page?["problems"]?.array else { return nil }
        problems = listed.compactMap(ClusterProblem.init(json:))
        source = SourceReport(json: page?["source"])
        logCheckObstacle = page?["log_not_checked"]?.string
        serverError = page?["server_error"]?.string
        synchronousCommit = page?["synchronous_commit"]?.string
        for (name, value) in page?["limits_of_upstream"]?.object?.pairs ?? [] { limitsOfUpstream[name] = value.string }
    }

    package func add(to page: inout JSONObject) {
        page["problems"] = .array(problems.map(\.json))
        page["volumes"] = volumes.isEmpty ? nil : .array(volumes.map(\.json))
        page["source"] = source?.json
        page["log_not_checked"] = logCheckObstacle.map(JSON.string)
        page["server_error"] = serverError.map(JSON.string)
        page["synchronous_commit"] = synchronousCommit.map(JSON.string)
        let limits = limitsOfUpstream.sorted { $0.key < $1.key }.map { ($0.key, JSON.string($0.value)) }
        page["limits_of_upstream"] = limits.isEmpty ? nil : .object(JSONObject(limits))
    }

    /// The value of `synchronous_commit`, if commits do not wait for a standby with it.
    package var levelWithoutStandbys: String? {
        synchronousCommit.flatMap { ["off", "local"].contains($0) ? $0 : nil }
    }
}

/// The absolute paths that PostgreSQL's `ssl_` parameters specify.
package struct ServerTLSFiles: Sendable, Hashable {
    package var certificate: String
    package var key: String
    package var certificateAuthority: String?
    package var hasPassphraseCommand: Bool

    package init(certificate: String, key: String, certificateAuthority: String?, hasPassphraseCommand: Bool) {
        (self.certificate, self.key, self.certificateAuthority) = (certificate, key, certificateAuthority)
        self.hasPassphraseCommand = hasPassphraseCommand
    }
}
