// The `upgrade` key: the plan and progress of a major upgrade, and each member's task in it.

import PatroniSupport

/// The plan and progress of a major upgrade, as stored in the `upgrade` key.
///
/// Until the new database replaces the old one (step ``Step/activateNewDatabase``), any primary can restart the
/// upgrade, because the old data is still intact. Every write of the key is conditional on its previous value, so only
/// one of two members that both act as the leader can proceed.
///
/// The key remains after the upgrade, so that a member that was absent can find out why its database no longer belongs
/// to the cluster.
package struct MajorUpgrade: Sendable, Hashable, Codable {
    package enum Step: String, Sendable, Hashable, Codable, CaseIterable {
        /// The leader rehearses the upgrade and creates the empty new cluster. Clients are not affected.
        case prepare
        /// The primary shuts down, and the replicas receive all of its WAL.
        case stopOldPrimary = "stop"
        /// pg_upgrade populates the new database.
        case runPgUpgrade = "convert"
        /// The cluster has switched to the upgraded database. The old database must never be started again.
        case activateNewDatabase = "open"
        /// Clients can write again, planner statistics are collected, and replicas clone the new primary.
        case analyze
        case done
        /// The upgrade failed, and the cluster keeps its old version. ``MajorUpgrade/problem`` has the reason.
        case failed
        /// An operator cancelled the upgrade.
        case cancelled
    }

    /// The new major version.
    package var targetVersion: Int
    /// The directory of the new binaries as specified by an operator, or nil if each member locates them itself.
    package var binDirectory: String?
    package var step = Step.prepare
    /// The member that performs the upgrade.
    package var leader: MemberName?
    /// The number of times that the upgrade has been started.
    package var attempts = 0
    /// The system identifier of the old database. It is set together with `newSystemIdentifier` when the new database
    /// replaces the old one.
    package var oldSystemIdentifier: SystemIdentifier?
    package var newSystemIdentifier: SystemIdentifier?
    /// The last timeline of the old cluster. It is nil if an earlier release performed the upgrade, in which case the
    /// new cluster starts on timeline 1.
    package var oldTimeline: Timeline?
    /// Why the upgrade has failed, or why the new version does not start in the step ``Step/activateNewDatabase``.
    package var problem: String?
    /// What the operator has to do after the upgrade.
    package var postUpgradeAdvice: [String]?

    private enum CodingKeys: String, CodingKey {
        case targetVersion = "version", binDirectory = "programs", step, leader, attempts, oldSystemIdentifier =
            "oldIdentifier", newSystemIdentifier = "newIdentifier",
            oldTimeline, problem, postUpgradeAdvice = "advice"
    }

    /// The version of the upgrade protocol, which agents publish in their member keys. Agents with protocol version 1
    /// publish no version, run pg_upgrade without a rehearsal, and delete their old data immediately.
    package static let protocolVersion = 2

    /// The upgrade fails after this many interruptions, because another attempt is unlikely to succeed.
    package static let maximumAttempts = 5

    package init(_ request: UpgradeRequest) { (targetVersion, binDirectory) = (request.version, request.binDirectory) }

    package var request: UpgradeRequest { UpgradeRequest(version: targetVersion, binDirectory: binDirectory) }

    // MARK: Progress

    /// Whether members still have work to do for the upgrade.
    package var isInProgress: Bool {
        switch step {
        case .prepare, .stopOldPrimary, .runPgUpgrade, .activateNewDatabase, .analyze: true
        case .done, .failed, .cancelled: false
        }
    }

    /// Whether the upgrade is in progress and a primary still has to convert the old database.
    package var needsConversion: Bool { isInProgress && !hasReplacedOldDatabase }

    /// Whether the new database has replaced the old one, which is irreversible.
    package var hasReplacedOldDatabase: Bool { [.activateNewDatabase, .analyze, .done].contains(step) }

    /// Whether clients are unable to write in this step.
    package var blocksWrites: Bool { [.stopOldPrimary, .runPgUpgrade, .activateNewDatabase].contains(step) }

    /// The status for operators, shown after a prefix such as "upgrade to PostgreSQL 17: ".
    package var statusMessage: String {
        let who = leader?.text ?? "the primary"
        return switch step {
        case .prepare: "\(who) is preparing the new cluster; clients are not affected"
        case .stopOldPrimary: "\(who) is stopping; writes are unavailable"
        case .runPgUpgrade: "pg_upgrade is running on \(who); writes are unavailable"
        case .activateNewDatabase:
            problem.map { "\(who) could not start the new version and is retrying: \($0)" }
                ?? "\(who) is starting the new version"
        case .analyze: "\(who) is running the new version and collecting statistics; replicas are being reinitialized"
        case .done: "done"
        case .failed: "failed, and the cluster keeps its old version: \(problem ?? "unknown error")"
        case .cancelled: "cancelled, and the cluster keeps its old version"
        }
    }

    // MARK: Transitions

    /// Returns the plan after this member starts the upgrade or restarts it after an interruption.
    package func startingAttempt(by me: MemberName) -> MajorUpgrade {
        var next = self
        (next.step, next.leader, next.attempts) = (.prepare, me, attempts + 1)
        if next.attempts > Self.maximumAttempts {
            next.step = .failed
            next.problem = "the upgrade was interrupted \(attempts) times"
        }
        return next
    }

    package func advanced(to step: Step) -> MajorUpgrade {
        var next = self
        (next.step, next.problem) = (step, nil)
        return next
    }

    /// Returns the upgrade plan with `why` recorded as its problem. Unlike ``markedAsFailed(because:)``, this keeps the
    /// current step, for steps that cannot be rolled back.
    package func recordingProblem(_ why: String) -> MajorUpgrade {
        var next = self
        next.problem = why
        return next
    }

    package func markedAsFailed(because why: String) -> MajorUpgrade {
        var next = advanced(to: .failed)
        next.problem = why
        return next
    }

    package func activatingDatabase(_ new: SystemIdentifier, insteadOf old: SystemIdentifier) -> MajorUpgrade {
        var next = advanced(to: .activateNewDatabase)
        (next.oldSystemIdentifier, next.newSystemIdentifier) = (old, new)
        return next
    }
}

/// A member's task in the upgrade.
extension MajorUpgrade {
    package enum Task: String, Sendable, Hashable, CaseIterable {
        case nothing
        /// This member is the leader and has the old database, so it starts or restarts the conversion.
        case runPgUpgrade = "convert"
        /// This member still has the pre-upgrade database. The member must be reinitialized and must never be promoted.
        case reinitialize = "copyAnew"
        /// Collect statistics and mark the upgrade as done.
        case analyze
    }

    /// Returns a member's task in the upgrade. `systemIdentifier` identifies the member's database, and `isLeader` is
    /// true if the member is a primary with the leader lock.
    package func memberTask(systemIdentifier: SystemIdentifier?, isLeader: Bool) -> Task {
        if hasReplacedOldDatabase, let systemIdentifier, systemIdentifier == oldSystemIdentifier {
            return .reinitialize
        }
        guard isLeader else { return .nothing }
        if needsConversion { return .runPgUpgrade }
        return step == .activateNewDatabase || step == .analyze
            ? systemIdentifier == newSystemIdentifier ? .analyze : .nothing : .nothing
    }

    /// What to do with an upgraded database that was left behind because the agent exited before activating it.
    package enum LeftoverDatabaseAction: Sendable, Hashable {
        /// Activate the converted database, because the DCS shows that it belongs to the cluster.
        case activate
        /// Remove the converted database, because the old database still belongs to the cluster.
        case remove
    }

    /// Decides whether to activate or remove a leftover upgraded database. `converted` is the system identifier of that
    /// database.
    package static func actionForLeftoverDatabase(_ converted: SystemIdentifier, plan: MajorUpgrade?)
        -> LeftoverDatabaseAction
    {
        plan?.hasReplacedOldDatabase == true && plan?.newSystemIdentifier == converted ? .activate : .remove
    }
}

extension MajorUpgrade {
    /// Returns nil if the text is not a valid plan.
    package init?(stored statusMessage: String) {
        guard let json = try? JSON.parse(statusMessage), let version = json["version"]?.int,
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
        problem = json["problem"]?.string
        postUpgradeAdvice = json["advice"]?.array?.compactMap(\.string)
    }

    package var json: JSONObject {
        var out: JSONObject = [
            "version": .int(Int64(targetVersion)), "step": .string(step.rawValue), "attempts": .int(Int64(attempts)),
        ]
        let texts = [
            ("bin_dir", binDirectory), ("leader", leader?.text), ("old_identifier", oldSystemIdentifier?.text),
            ("new_identifier", newSystemIdentifier?.text), ("problem", problem),
        ]
        for (name, text) in texts { if let text { out[name] = .string(text) } }
        out["old_timeline"] = oldTimeline.map { .int(Int64($0.rawValue)) }
        out["advice"] = postUpgradeAdvice.map { .array($0.map(JSON.string)) }
        return out
    }
}

extension Cluster {
    /// An error message that lists the agents that are too old for a safe major upgrade, or nil if there are none.
    package var outdatedAgentsMessage: String? {
        let names = members.filter { ($0.upgradeProtocolVersion ?? 1) < MajorUpgrade.protocolVersion }.map(\.name.text)
        if names.isEmpty { return nil }
        return
            """
            the agent on \(names.joinedAsList("and")) is too old for a safe major upgrade. HINT: Install the current \
            patroni-swift release on every node and restart the agents.
            """
    }

    /// The system identifier of the cluster's database. Once a major upgrade has replaced the old database, this is the
    /// new database's identifier, even before the `initialize` key is updated.
    package var systemIdentifier: SystemIdentifier? {
        if let upgrade, upgrade.hasReplacedOldDatabase, upgrade.oldSystemIdentifier == initialize.systemIdentifier {
            return upgrade.newSystemIdentifier
        }
        return initialize.systemIdentifier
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
