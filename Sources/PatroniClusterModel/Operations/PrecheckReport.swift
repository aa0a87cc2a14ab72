// The request and report that members exchange to check whether a major upgrade or a restore is possible.

import PatroniSupport

/// A request to check a member before an upgrade (`POST /upgrade`).
package struct UpgradeRequest: Sendable, Hashable {
    /// The new major version.
    package var version: Int
    /// The directory of the new binaries on all members, or nil if each member locates them itself.
    package var binDirectory: String?

    /// The timeout for rehearsing the upgrade. It is long because a rehearsal restores the schema twice, which is slow
    /// for a large schema.
    package static let rehearsalTimeout: Duration = .seconds(3600)

    package init(version: Int, binDirectory: String? = nil) {
        self.version = version
        self.binDirectory = binDirectory
    }

    /// Returns nil if the body is invalid.
    package init?(body: JSONObject) {
        guard let number = body["version"]?.int, (1...999).contains(number) else { return nil }
        version = Int(number)
        binDirectory = body["bin_dir"]?.string
        if binDirectory?.hasPrefix("/") == false { return nil }
    }

    package var json: JSONObject { ["version": .int(Int64(version)), "bin_dir": .init(binDirectory)] }
}

/// The results of a member's checks.
package struct PrecheckReport: Sendable, Hashable {
    package var findings: [Finding]
    /// The member's current major version.
    package var oldVersion: Int?
    /// The directory of the new binaries on this member.
    package var binDirectory: String?
    /// The estimated write downtime. Only a primary reports it.
    package var estimatedDowntime: Duration?

    /// The `application_name` of each client that streams from this member.
    package var replicationClientNames: [String] = []
    /// Whether a replica has enough disk space to keep its old data directory while it clones the upgraded primary. Nil
    /// on the primary.
    package var hasSpaceForBothClusters: Bool?
    /// In a restore, the leader reports the expected size of the restored data. A replica reports the largest size for
    /// which it has room.
    package var restoredBytes: Int64?
    /// The primary's physical slots without a client. They are not part of ``json``.
    package var inactivePhysicalSlots: [String] = []
    /// Whether the agent has checked for ``linkObstacle`` and ``bundleObstacle``, which earlier releases do not.
    package var supportsLinks = false
    /// Why this member would take a base backup after an upgrade, instead of linking its table files.
    package var linkObstacle: String?
    /// Why this primary cannot create an ``UpgradeBundle``.
    package var bundleObstacle: String?

    package init(_ findings: [Finding] = []) { self.findings = findings }

    package init(blockedBy problem: String) { findings = [Finding(.blocking, problem)] }

    package var firstBlockingProblem: String? { findings.first { $0.severity == .blocking }?.text }
    package var hasPassed: Bool { firstBlockingProblem == nil }

    package mutating func addFinding(_ severity: Finding.Severity, _ message: String, hint: String? = nil) {
        findings.append(Finding(severity, message, hint: hint))
    }

    package init?(json: JSON) {
        guard let list = json["findings"]?.array else { return nil }
        findings = list.compactMap { entry in
            // Treat a finding with an unknown severity as blocking.
            entry["text"]?.string.map { text in
                Finding(entry["weight"]?.string.flatMap(Finding.Severity.init) ?? .blocking, text)
            }
        }
        oldVersion = json["old_version"]?.int.map { Int($0) }
        binDirectory = json["bin_dir"]?.string
        estimatedDowntime = json["pause"]?.int.map { .seconds($0) }
        replicationClientNames = json["receivers"]?.array?.compactMap(\.string) ?? []
        hasSpaceForBothClusters = json["space_for_both"]?.bool
        restoredBytes = json["restored_bytes"]?.int
        supportsLinks = json["links"] == true
        (linkObstacle, bundleObstacle) = (json["link_obstacle"]?.string, json["bundle_obstacle"]?.string)
    }

    package var json: JSONObject {
        [
            "findings": .array(
                findings.map { .object(["weight": .string($0.severity.rawValue), "text": .string($0.text)]) }),
            "old_version": oldVersion.map { .int(Int64($0)) } ?? .null, "bin_dir": .init(binDirectory),
            "pause": estimatedDowntime.map { .int($0.wholeSeconds) } ?? .null,
            "receivers": .array(replicationClientNames.map { .string($0) }),
            "space_for_both": hasSpaceForBothClusters.map { .bool($0) } ?? .null,
            "restored_bytes": restoredBytes.map(JSON.int) ?? .null, "links": .bool(supportsLinks),
            "link_obstacle": .init(linkObstacle), "bundle_obstacle": .init(bundleObstacle),
        ]
    }
}
