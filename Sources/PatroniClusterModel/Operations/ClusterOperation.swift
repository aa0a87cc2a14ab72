// The `operation` key, which admits one cluster operation at a time.

import PatroniSupport

/// The value of a DCS key that is written only by compare-and-swap.
package protocol OperationKeyValue: Sendable, Hashable {
    static var key: String { get }
    /// Returns nil if the text is not a valid value.
    init?(stored text: String)
    var storedText: String { get }
}

/// The claim of a change to the whole cluster that takes several steps.
package struct ClusterOperation: OperationKeyValue, Codable {
    package enum Kind: String, Sendable, Hashable, Codable, CaseIterable {
        case restore, upgrade, rotation, rollingRestart = "rolling_restart", membership
    }

    package enum Phase: String, Sendable, Hashable, Codable {
        case preparing
        /// The operation has made a change that a rollback of the DCS does not undo.
        case committed
        case finished, failed, cancelled
    }

    package static let key = ClusterKey.operation
    /// The ``driver`` of a claim that lasts for as long as the plan of its ``kind`` is in progress.
    package static let leaderDriver = "leader"
    /// The claim of a command expires if an observer sees no renewal for this long. No clocks are compared.
    package static let lifetime = Duration.seconds(15)

    package var id: String
    package var kind: Kind
    /// ``leaderDriver``, or the command that renews the claim.
    package var driver: String
    package var phase = Phase.preparing
    package var progress: String
    /// Increases with every write, so that each renewal changes the value.
    package var revision = 0

    private enum CodingKeys: String, CodingKey { case id, kind, driver, phase, progress, revision }

    package init(_ kind: Kind, id: String, driver: String, progress: String) {
        (self.kind, self.id, self.driver, self.progress) = (kind, id, driver, progress)
    }

    package init?(stored text: String) {
        guard let claim = try? JSON.parse(text).decoded(Self.self), (0..<Int(Int32.max)).contains(claim.revision) else {
            return nil
        }
        self = claim
    }

    package var storedText: String { ((try? JSON(encoding: self)) ?? .null).text() }

    package var isActive: Bool { phase == .preparing || phase == .committed }
    /// Whether a command holds the claim, and must renew it.
    package var isHeldByCommand: Bool { isActive && driver != Self.leaderDriver }

    /// Returns the next revision of the claim.
    package func updated(_ change: (inout Self) -> Void = { _ in }) -> Self {
        var next = self
        change(&next)
        next.revision += 1
        return next
    }

    package var expired: Self { updated { ($0.phase, $0.progress) = (.failed, "the command was interrupted") } }

    /// Returns the claim with the phase and the progress of `plan`.
    package func reflecting(_ plan: some ReplacementPlan) -> Self {
        var claim = self
        claim.progress = "\(plan.title): \(plan.statusMessage)"
        claim.phase =
            switch plan.commonStep {
            case .prepare, .stop, .convert: .preparing
            case .activate, .rebuild: .committed
            case .done: .finished
            case .failed: .failed
            case .cancelled: .cancelled
            }
        return claim
    }

    /// For example, "rolling restart (patronictl on pg1): Restart replica pg2".
    var summary: String { "\(kind.name) (\(driver)): \(progress)" }

    /// Why no other operation can start.
    package var obstacle: Finding {
        let hint =
            driver == Self.leaderDriver
            ? "Run \"patronictl \(kind.rawValue) --continue\" to wait for it"
                + (phase == .preparing ? ", or cancel it with --abort." : ".")
            : "Wait until that command has finished, or stop it."
        let details = driver == Self.leaderDriver ? progress : "\(driver): \(progress)"
        return Finding(.blocking, "a \(kind.name) is in progress (\(details))", hint: hint)
    }
}

extension ClusterOperation.Kind {
    package var name: String {
        switch self {
        case .restore: "restore"
        case .upgrade: "major upgrade"
        case .rotation: "credential rotation"
        case .rollingRestart: "rolling restart"
        case .membership: "membership change"
        }
    }
}

/// The operation that is in progress.
package enum OperationState: Sendable, Hashable {
    case idle
    case known(ClusterOperation)
    /// This DCS key cannot be parsed, so any operation might be in progress.
    case unreadable(key: String)
}

extension Cluster {
    /// A plan counts even without a claim, because earlier releases write only the plan.
    package var operation: OperationState {
        if let key = unreadablePlanKey ?? (hasUnreadableClaim ? ClusterKey.operation : nil) {
            return .unreadable(key: key)
        }
        if let plan = plansInProgress.first { return .known(claim(for: plan)) }
        return claim.flatMap { $0.isHeldByCommand ? .known($0) : nil } ?? .idle
    }

    /// One line for operators about the operation in progress, or nil if there is none.
    package var operationStatus: String? {
        let text: String
        switch operation {
        case .idle: return nil
        case .unreadable(let key): text = "the DCS key \"\(key)\" is unreadable, so no cluster operation can start"
        case .known(let claim):
            text = plansInProgress.first.map { "\($0.title): \($0.statusMessage(in: self))" } ?? claim.summary
        }
        return text.prefix(1).uppercased() + text.dropFirst()
    }

    /// The plans of the restore and the major upgrade, if they are in progress.
    package var plansInProgress: [any ReplacementPlan] { currentPlans.filter(\.isInProgress) }

    package var currentPlans: [any ReplacementPlan] {
        let plans: [(any ReplacementPlan)?] = [currentRestore, MajorUpgrade.current(in: self)]
        return plans.compactMap(\.self)
    }

    /// The leader's claim for `plan`. It continues the stored claim if that belongs to the same kind of operation.
    package func claim<Plan: ReplacementPlan>(for plan: Plan) -> ClusterOperation {
        let revision = claim?.revision ?? 0
        let id = claim.flatMap { $0.isActive && $0.kind == Plan.kind ? $0.id : nil } ?? "\(Plan.key)-\(revision)"
        var next = ClusterOperation(Plan.kind, id: id, driver: ClusterOperation.leaderDriver, progress: "")
        next.revision = revision
        return next.reflecting(plan)
    }

    /// Returns why an operation of this kind cannot start, or nil.
    package func obstacle(toStarting kind: ClusterOperation.Kind) -> Finding? {
        switch operation {
        case .idle: return nil
        case .unreadable(let key):
            return Finding(
                .blocking, "the DCS key \"\(key)\" is unreadable, so another operation might be in progress",
                hint: "See \"Unreadable keys\" in cluster-operations.md.")
        // A restore can be undone even if a replica cannot be reinitialized.
        case .known where kind == .restore && currentRestore?.commonStep == .rebuild:
            return claim.flatMap { $0.isHeldByCommand ? $0.obstacle : nil }
        case .known(let other): return other.obstacle
        }
    }

    /// Returns why the leader is not allowed to begin the plan of this kind, or nil.
    package func obstacle(toRunningPlanOf kind: ClusterOperation.Kind) -> Finding? {
        if case .unreadable = operation { return obstacle(toStarting: kind) }
        let claims = plansInProgress.map { claim(for: $0) } + [claim].compactMap(\.self).filter(\.isHeldByCommand)
        return claims.first { $0.kind != kind }?.obstacle
    }
}
