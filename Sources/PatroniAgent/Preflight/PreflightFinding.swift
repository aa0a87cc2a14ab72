// The results of preflight checks, and their text and JSON output.

import PatroniSupport

/// The result of one preflight check.
struct PreflightFinding: Sendable, Equatable {
    enum Verdict: String, Sendable, Equatable {
        case ok = "ok"
        /// The member can start, but the problem might make it unreliable or cause a failure later.
        case warning = "warn"
        /// The member cannot work.
        case failure = "FAIL"
    }

    /// The identifier of the check. It is part of the JSON output, so it must not change.
    var checkName: String
    var verdict: Verdict
    /// What the check found.
    var detail: String
    /// The advice for the administrator, or nil if no action is needed.
    var remedy: String?

    init(_ checkName: String, _ verdict: Verdict, _ detail: String, remedy: String? = nil) {
        self.checkName = checkName
        self.verdict = verdict
        self.detail = detail
        self.remedy = remedy
    }

    /// The name of the check in the text output.
    var label: String { Self.labelsByCheckName[checkName] ?? checkName }

    private static let labelsByCheckName = [
        "REST API's access": "REST API access", "programs": "binaries", "data": "data version",
        "control data": "control file", "places": "writable paths", "PostgreSQL's port": "PostgreSQL port",
        "REST API's port": "REST API port", "store": "DCS", "store's speed": "DCS latency",
        "cluster's identity": "system identifier", "cluster's place": "cluster location", "rights": "permissions",
        "Consul's agent": "Consul agent",
    ]

    static func ok(_ check: String, _ saw: String) -> PreflightFinding { PreflightFinding(check, .ok, saw) }
}

/// The results of all preflight checks, in the order in which a starting member would encounter the problems.
struct PreflightReport: Sendable {
    var findings: [PreflightFinding]
    /// The manifest that a Kubernetes administrator has to apply. It is empty if no permission is missing.
    var missingPermissionsManifest = ""

    var isReady: Bool { !findings.contains { $0.verdict == .failure } }
    /// The exit status: 0 if the member can start, and 1 otherwise.
    var exitStatus: Int32 { isReady ? 0 : 1 }

    var text: String {
        let width = findings.map(\.label.count).max() ?? 0
        var lines: [String] = []
        for finding in findings {
            let verdict = finding.verdict.rawValue
            let name = finding.label + String(repeating: " ", count: width - finding.label.count)
            lines.append("\(verdict)\(String(repeating: " ", count: 6 - verdict.count))\(name)  \(finding.detail)")
            if let remedy = finding.remedy {
                lines += remedy.split(separator: "\n").map { String(repeating: " ", count: width + 8) + "→ \($0)" }
            }
        }
        let bad = findings.count { $0.verdict == .failure }
        let doubtful = findings.count { $0.verdict == .warning }
        let warnings = doubtful == 0 ? "" : ", \(doubtful) warning\(doubtful == 1 ? "" : "s")"
        lines.append(bad == 0 ? "ready\(warnings)" : "not ready: \(bad) of \(findings.count) checks failed\(warnings)")
        if !missingPermissionsManifest.isEmpty {
            lines += [
                "", "# To grant the missing permissions, apply this manifest with \"kubectl apply -f -\":",
                missingPermissionsManifest,
            ]
        }
        return lines.joined(separator: "\n") + "\n"
    }

    var json: JSON {
        let list = findings.map { finding -> JSON in
            var object: JSONObject = [
                "check": .string(finding.checkName), "verdict": .string(finding.verdict.rawValue.lowercased()),
                "saw": .string(finding.detail),
            ]
            if let remedy = finding.remedy { object["remedy"] = .string(remedy) }
            return .object(object)
        }
        var object: JSONObject = ["ready": .bool(isReady), "findings": .array(list)]
        if !missingPermissionsManifest.isEmpty { object["manifest"] = .string(missingPermissionsManifest) }
        return .object(object)
    }
}
