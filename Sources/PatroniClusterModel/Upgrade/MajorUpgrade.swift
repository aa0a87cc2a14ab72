// The plan of a major upgrade, as the store keeps it (`upgrade`): how far it is, and what each member has to do.

import PatroniSupport

/// Any primary can begin the plan anew until the new database is opened, as the old data are whole until then. Every change is
/// written on condition of the last one, so of two members that both think they lead only one gets on.
///
/// The key stays when all is done: a member that was away finds out from it why its database is not the cluster's any more.
package struct MajorUpgrade: Sendable, Hashable, Codable {
    package enum Step: String, Sendable, Hashable, Codable, CaseIterable {
        /// The leader rehearses the upgrade and creates the empty new cluster. Clients are not affected.
        case prepare
        /// The primary stops. Standbys receive all it has written.
        case stop
        /// pg_upgrade fills the new database.
        case convert
        /// The new database is the cluster's. The old one must not be started any more.
        case open
        /// Clients write again, and the planner gets its statistics. Standbys copy the new primary.
        case analyze
        case done
        /// Nothing has changed; ``MajorUpgrade/problem`` says why.
        case failed
        /// An operator has called it off.
        case cancelled
    }

    /// The new major version.
    package var version: Int
    /// Where an operator says that its programs are; nil: each member finds them.
    package var programs: String?
    package var step = Step.prepare
    /// The member that does it.
    package var leader: MemberName?
    /// How often it has been begun.
    package var attempts = 0
    /// Both are known once the new database is open.
    package var oldIdentifier: SystemIdentifier?
    package var newIdentifier: SystemIdentifier?
    /// The last timeline of the old cluster. Nil if an earlier release has upgraded it: the new one then begins on timeline 1.
    package var oldTimeline: Timeline?
    /// Why the upgrade has failed, or why the step ``Step/open`` is not making progress.
    package var problem: String?
    /// What the operator has to do after the upgrade.
    package var advice: [String]?

    private enum CodingKeys: String, CodingKey {
        case version, programs, step, leader, attempts, oldIdentifier, newIdentifier, oldTimeline, problem, advice
    }

    /// Agents publish this in their member keys. Those of version 1 published nothing: they convert without a rehearsal, and
    /// delete their old data at once.
    package static let protocolVersion = 2

    /// After so many interruptions something is wrong that another attempt won't change.
    package static let maximumAttempts = 5

    package init(_ question: UpgradeQuestion) { (version, programs) = (question.version, question.programs) }

    package var question: UpgradeQuestion { UpgradeQuestion(version: version, programs: programs) }

    // MARK: the steps

    /// Members have to do something for it.
    package var isUnderway: Bool {
        switch step {
        case .prepare, .stop, .convert, .open, .analyze: true
        case .done, .failed, .cancelled: false
        }
    }

    /// The cluster still has its old database, and a primary has to go on.
    package var isWanted: Bool { isUnderway && !isOpen }

    /// The new database counts. There is no way back.
    package var isOpen: Bool { [.open, .analyze, .done].contains(step) }

    /// Clients can't write.
    package var isAway: Bool { [.stop, .convert, .open].contains(step) }

    /// For operators, behind "upgrade to PostgreSQL 17: ".
    package var text: String {
        let who = leader?.text ?? "the primary"
        return switch step {
        case .prepare: "\(who) is preparing the new cluster; clients are not affected"
        case .stop: "\(who) is stopping; writes are unavailable"
        case .convert: "pg_upgrade is running on \(who); writes are unavailable"
        case .open:
            problem.map { "\(who) could not start the new version and keeps trying: \($0)" }
                ?? "\(who) is starting the new version"
        case .analyze: "\(who) is running the new version and collecting statistics; replicas are copying it"
        case .done: "done"
        case .failed: "failed, and the cluster keeps its old version: \(problem ?? "no reason")"
        case .cancelled: "cancelled, and the cluster keeps its old version"
        }
    }

    // MARK: changes

    /// This member begins, or begins anew after an interruption.
    package func begun(by me: MemberName) -> MajorUpgrade {
        var next = self
        (next.step, next.leader, next.attempts) = (.prepare, me, attempts + 1)
        if next.attempts > Self.maximumAttempts {
            next.step = .failed
            next.problem = "it was interrupted \(attempts) times"
        }
        return next
    }

    package func at(_ step: Step) -> MajorUpgrade {
        var next = self
        (next.step, next.problem) = (step, nil)
        return next
    }

    /// The step stays, because there is no way back from it.
    package func stalled(_ why: String) -> MajorUpgrade {
        var next = self
        next.problem = why
        return next
    }

    package func failed(_ why: String) -> MajorUpgrade {
        var next = at(.failed)
        next.problem = why
        return next
    }

    package func opened(_ new: SystemIdentifier, insteadOf old: SystemIdentifier) -> MajorUpgrade {
        var next = at(.open)
        (next.oldIdentifier, next.newIdentifier) = (old, new)
        return next
    }
}

/// What a member has to do for the plan.
extension MajorUpgrade {
    package enum Task: String, Sendable, Hashable, CaseIterable {
        case nothing
        /// Begin, or begin anew: this member leads with the old database.
        case convert
        /// The data here are those of before the upgrade: they must never be led with, and are copied anew.
        case copyAnew
        /// Collect statistics, and close the plan.
        case analyze
    }

    /// `own`: the identifier of this member's database. `leads`: it is a primary and holds the leader key.
    package func task(own: SystemIdentifier?, leads: Bool) -> Task {
        if isOpen, let own, own == oldIdentifier { return .copyAnew }
        guard leads else { return .nothing }
        if isWanted { return .convert }
        return step == .open || step == .analyze ? own == newIdentifier ? .analyze : .nothing : .nothing
    }

    /// What becomes of a converted database that was not opened before the agent ended.
    package enum Leftover: Sendable, Hashable {
        /// The store says that it is the cluster's.
        case open
        /// The old database counts.
        case remove
    }

    /// `converted`: the identifier of the database that waits beside the old one.
    package static func fate(of converted: SystemIdentifier, by plan: MajorUpgrade?) -> Leftover {
        plan?.isOpen == true && plan?.newIdentifier == converted ? .open : .remove
    }
}

extension MajorUpgrade {
    /// Nil when the text is no plan.
    package init?(stored text: String) {
        guard let json = try? JSON.parse(text), let version = json["version"]?.int, (1...999).contains(version),
            let step = json["step"]?.string.flatMap(Step.init)
        else { return nil }
        self.version = Int(version)
        self.step = step
        programs = json["bin_dir"]?.string
        leader = json["leader"]?.string.map { MemberName($0) }
        attempts = Int(min(max(0, json["attempts"]?.int ?? 0), 1000))
        oldIdentifier = json["old_identifier"]?.string.flatMap(SystemIdentifier.init)
        newIdentifier = json["new_identifier"]?.string.flatMap(SystemIdentifier.init)
        oldTimeline = json["old_timeline"]?.int.flatMap(Timeline.init(number:))
        problem = json["problem"]?.string
        advice = json["advice"]?.array?.compactMap(\.string)
    }

    package var json: JSONObject {
        var out: JSONObject = [
            "version": .int(Int64(version)), "step": .string(step.rawValue), "attempts": .int(Int64(attempts)),
        ]
        let texts = [
            ("bin_dir", programs), ("leader", leader?.text), ("old_identifier", oldIdentifier?.text),
            ("new_identifier", newIdentifier?.text), ("problem", problem),
        ]
        for (name, text) in texts { if let text { out[name] = .string(text) } }
        out["old_timeline"] = oldTimeline.map { .int(Int64($0.rawValue)) }
        out["advice"] = advice.map { .array($0.map(JSON.string)) }
        return out
    }
}

extension Cluster {
    /// Why the agents of this cluster cannot upgrade it safely; nil if they can.
    package var outdatedAgentsObstacle: String? {
        let names = members.filter { ($0.upgradeProtocol ?? 1) < MajorUpgrade.protocolVersion }.map(\.name.text)
        if names.isEmpty { return nil }
        return
            "the agent on \(names.listed("and")) is too old for a safe upgrade. Install this release there and restart it"
    }

    /// The identity of the cluster's database. Between the decision for the new database and its entry in `initialize` the
    /// former counts.
    package var identifier: SystemIdentifier? {
        if let upgrade, upgrade.isOpen, upgrade.oldIdentifier == initialize.identifier { return upgrade.newIdentifier }
        return initialize.identifier
    }
}

extension TimelineHistory.Row {
    /// Stored in history files and in the DCS, so it must never change.
    private static let upgradeReason = "major upgrade to PostgreSQL "

    package init(endOf timeline: Timeline, at switchpoint: LSN, byUpgradeTo version: Int) {
        self.init(timeline: timeline, switchpoint: switchpoint, reason: Self.upgradeReason + String(version))
    }

    /// The timeline ended with a clean shutdown of its primary, so no commit was lost there.
    package var isUpgrade: Bool { reason.hasPrefix(Self.upgradeReason) }
}
