// The `upgrade` key: the plan and progress of a major upgrade.

import PatroniSupport

/// The plan and progress of a major upgrade. The upgraded cluster has a new system identifier.
package struct MajorUpgrade: ReplacementPlan, Codable {
    package enum Step: String, Sendable, Hashable, Codable, CaseIterable {
        case prepare, stopOldPrimary = "stop", runPgUpgrade = "convert", activateNewDatabase = "open", analyze
        case done, failed, cancelled
    }

    /// The new major version.
    package var targetVersion: Int
    /// The directory of the new binaries as specified by an operator, or nil if each member locates them itself.
    package var binDirectory: String?
    package var step = Step.prepare
    package var leader: MemberName?
    package var attempts = 0
    /// The system identifier of the old database. It is set together with `newSystemIdentifier` when the new database
    /// replaces the old one.
    package var oldSystemIdentifier: SystemIdentifier?
    package var newSystemIdentifier: SystemIdentifier?
    /// The last timeline of the old cluster. It is nil if an earlier release performed the upgrade, in which case the
    /// new cluster starts on timeline 1.
    package var oldTimeline: Timeline?
    /// The system identifiers of the cluster before this plan, oldest first. With them, the members can correct a DCS
    /// backup from before an earlier upgrade, whose plan this one has overwritten.
    package var lineage: [SystemIdentifier]?
    package var problem: String?
    /// What the operator has to do after the upgrade.
    package var postUpgradeAdvice: [String]?
    /// Nil if all replicas take a base backup. Earlier releases ignore it, and omit it when they write the plan.
    package var linking: ReplicaLinkPlan?

    private enum CodingKeys: String, CodingKey {
        case targetVersion = "version", binDirectory = "programs", step, leader, attempts, oldSystemIdentifier =
            "oldIdentifier", newSystemIdentifier = "newIdentifier",
            oldTimeline, lineage, problem, postUpgradeAdvice = "advice", linking
    }

    /// The version of the upgrade protocol, which agents publish in their member keys. Agents with protocol version 1
    /// publish no version, run pg_upgrade without a rehearsal, and delete their old data immediately.
    package static let protocolVersion = 2
    package static let kind = ClusterOperation.Kind.upgrade

    package init(_ request: UpgradeRequest) { (targetVersion, binDirectory) = (request.version, request.binDirectory) }

    /// Creates the plan that succeeds the one in `cluster`.
    package init(_ request: UpgradeRequest, in cluster: Cluster) {
        self.init(request)
        guard let current = cluster.systemIdentifier, let last = cluster.upgrade else { return }
        let known = last.allIdentifiers
        if known.count > 1, known.last == current { lineage = known }
    }

    /// The system identifiers that the cluster has had, up to and including this plan's commit.
    var allIdentifiers: [SystemIdentifier] {
        (lineage ?? [oldSystemIdentifier].compactMap(\.self))
            + [isCommitted ? newSystemIdentifier : nil].compactMap(\.self)
    }

    package var request: UpgradeRequest { UpgradeRequest(version: targetVersion, binDirectory: binDirectory) }

    package static func stored(in cluster: Cluster) -> Self? { cluster.upgrade }

    package static func storedStep(for step: ReplacementStep) -> Step {
        switch step {
        case .prepare: .prepare
        case .stop: .stopOldPrimary
        case .convert: .runPgUpgrade
        case .activate: .activateNewDatabase
        case .rebuild: .analyze
        case .done: .done
        case .failed: .failed
        case .cancelled: .cancelled
        }
    }

    // MARK: Progress

    package var target: String { "PostgreSQL \(targetVersion)" }

    package var statusMessage: String {
        let who = leader?.text ?? "the primary"
        return switch step {
        case .prepare: "\(who) is preparing the new cluster; clients are not affected"
        case .stopOldPrimary: "\(who) is stopping; writes are unavailable"
        case .runPgUpgrade: "pg_upgrade is running on \(who); writes are unavailable"
        case .activateNewDatabase:
            problem.map { "\(who) could not start the new version and is retrying: \($0)" }
                ?? "\(who) is starting the new version"
        case .analyze:
            "\(who) is running the new version and collecting statistics; replicas are being upgraded"
                + (linking?.reserve.map { " (\($0) is the reserve)" } ?? "")
        case .done: "done"
        case .failed: "failed, and the cluster keeps its old version: \(problem ?? "unknown error")"
        case .cancelled: "cancelled, and the cluster keeps its old version"
        }
    }

    package var missingLeaderMessage: String {
        """
        the upgraded cluster has no leader. HINT: Bring the upgraded primary back online, or see "Failures" in \
        major-upgrade.md.
        """
    }

    // MARK: Transitions

    package var allowsCloning: Bool { true }

    package func applies(to cluster: Cluster) -> Bool {
        !isCommitted || cluster.systemIdentifier == newSystemIdentifier
    }
    package func isSameRequest(as other: Self) -> Bool { request == other.request }
    package func hasReplaced(_ control: ControlData) -> Bool {
        isCommitted && control.systemIdentifier == oldSystemIdentifier
    }
    package func canSwitch(to staged: StagingState) -> Bool { staged == .prepared }
    package func hasCommitted(_ staged: StagingState) -> Bool {
        isCommitted && staged == newSystemIdentifier.map(StagingState.converted)
    }
    /// A replica can be unable to clone the primary until an operator runs `patronictl reinit`.
    package func awaitsReplicas(in cluster: Cluster) -> Bool { false }
    package mutating func recordStaging(on timeline: Timeline?, progress: String?) {}

    package func activatingDatabase(_ new: SystemIdentifier, insteadOf old: SystemIdentifier) -> MajorUpgrade {
        var next = advanced(to: .activate)
        (next.oldSystemIdentifier, next.newSystemIdentifier) = (old, new)
        return next
    }
}

extension MajorUpgrade {
    package init?(stored text: String) {
        guard let json = try? JSON.parse(text), let version = json["version"]?.int,
            (1...999).contains(version),
            let step = json["step"]?.string.flatMap(Step.init)
        else { return nil }
        self.targetVersion = Int(version)
        self.step = step
        binDirectory = json["bin_dir"]?.string
        leader = json["leader"]?.string.map { MemberName($0) }
        attempts = Int(min(max(0, json["attempts"]?.int ?? 0), 1000))
        oldSystemIdentifier = json["old_identifier"]?.string.flatMap(SystemIdentifier.init)
        newSystemIdentifier = json["new_identifier"]?.string.flatMap(SystemIdentifier.init)
        oldTimeline = json["old_timeline"]?.int.flatMap(Timeline.init(number:))
        lineage = json["lineage"]?.array?.compactMap { $0.string.flatMap(SystemIdentifier.init) }
        problem = json["problem"]?.string
        postUpgradeAdvice = json["advice"]?.array?.compactMap(\.string)
        linking = json["linking"].flatMap(ReplicaLinkPlan.init(json:))
    }

    package var storedText: String {
        var out: JSONObject = [
            "version": .int(Int64(targetVersion)), "step": .string(step.rawValue), "attempts": .int(Int64(attempts)),
        ]
        let texts = [
            ("bin_dir", binDirectory), ("leader", leader?.text), ("old_identifier", oldSystemIdentifier?.text),
            ("new_identifier", newSystemIdentifier?.text), ("problem", problem),
        ]
        for (name, text) in texts { if let text { out[name] = .string(text) } }
        out["old_timeline"] = oldTimeline.map { .int(Int64($0.rawValue)) }
        out["lineage"] = lineage.map { .array($0.map { .string($0.text) }) }
        out["advice"] = postUpgradeAdvice.map { .array($0.map(JSON.string)) }
        out["linking"] = linking?.json
        return out.text()
    }
}

extension Cluster {
    /// Lists the agents that are too old for a safe major upgrade. It is nil if there are none.
    package var outdatedAgents: Finding? {
        let names = members.filter { ($0.upgradeProtocolVersion ?? 1) < MajorUpgrade.protocolVersion }.map(\.name.text)
        if names.isEmpty { return nil }
        return Finding(
            .blocking, "the agent on \(names.joinedAsList("and")) is too old for a safe major upgrade",
            hint: "Install the current patroni-swift release on every node and restart the agents.")
    }

    /// The system identifier of the cluster's database. Once a major upgrade has replaced the old database, this is the
    /// new database's identifier, even before the `initialize` key is updated.
    package var systemIdentifier: SystemIdentifier? {
        guard let stored = initialize.systemIdentifier, let known = upgrade?.allIdentifiers, known.contains(stored)
        else {
            return initialize.systemIdentifier
        }
        return known.last
    }
}

extension Member {
    /// Whether the member reports a timeline of the cluster that `plan` has committed.
    package func hasTimeline(after plan: MajorUpgrade) -> Bool {
        guard let timeline, let old = plan.oldTimeline else { return false }
        return timeline > old
    }
}

extension TimelineHistory.Row {
    /// The reason that is recorded for a timeline that ended with a major upgrade. It is stored in history files and in
    /// the DCS, so it must never change.
    private static let upgradeReason = "major upgrade to PostgreSQL "

    package init(endOf timeline: Timeline, at switchpoint: LSN, byUpgradeTo version: Int) {
        self.init(timeline: timeline, switchpoint: switchpoint, reason: Self.upgradeReason + String(version))
    }

    /// Whether the timeline ended with a major upgrade. Its primary was shut down cleanly, so no commit was lost.
    package var endedWithMajorUpgrade: Bool { reason.hasPrefix(Self.upgradeReason) }
}
