// The steps of a credential rotation, and which node must perform which step next. This code has no side effects.

enum RotationKind: String, Sendable, Codable, CaseIterable {
    case passwords, ca

    var command: String { "\"patroni rotate \(rawValue)\"" }
}

/// A step that every node performs. Each step can be repeated, and the cluster works while only some nodes have
/// completed it. A step starts only after all nodes have completed the previous one.
enum RotationStep: String, Sendable, Codable, CaseIterable, Comparable {
    /// Stores the new secrets without using them. Until a node has passed this step, the rotation can be abandoned.
    case stage
    case acceptRESTPassword = "accept_rest_password"
    case useRESTPassword = "use_rest_password"
    case rejectOldRESTPassword = "reject_old_rest_password"
    case changeRolePasswords = "change_role_passwords"
    case terminateSessions = "terminate_sessions"
    case trustNewCA = "trust_new_ca"
    case restartEtcdWithBothCAs = "restart_etcd_with_both_cas"
    case replaceCertificates = "replace_certificates"
    case distrustOldCA = "distrust_old_ca"
    case restartEtcdWithNewCA = "restart_etcd_with_new_ca"

    static func < (left: Self, right: Self) -> Bool {
        (allCases.firstIndex(of: left) ?? 0) < (allCases.firstIndex(of: right) ?? 0)
    }

    /// Returns the steps of a rotation, in order.
    static func sequence(for kind: RotationKind, changesRoles: Bool, runsEtcd: Bool) -> [RotationStep] {
        switch kind {
        case .passwords: allCases.filter { $0 <= (changesRoles ? .terminateSessions : .rejectOldRESTPassword) }
        case .ca: allCases.filter { ($0 == .stage || $0 >= .trustNewCA) && (runsEtcd || !$0.restartsEtcd) }
        }
    }

    var restartsEtcd: Bool { self == .restartEtcdWithBothCAs || self == .restartEtcdWithNewCA }

    var summary: String {
        switch self {
        case .stage: "revoke the join tokens, check the node, and store the new credentials"
        case .acceptRESTPassword: "accept both REST API passwords"
        case .useRESTPassword: "use the new REST API password"
        case .rejectOldRESTPassword: "reject the old REST API password"
        case .changeRolePasswords: "change the PostgreSQL passwords"
        case .terminateSessions: "terminate the sessions that clients have opened with these roles"
        case .trustNewCA: "trust both CAs"
        case .restartEtcdWithBothCAs: "restart etcd to trust both CAs"
        case .replaceCertificates: "replace the keys and certificates"
        case .distrustOldCA: "stop trusting the old CA"
        case .restartEtcdWithNewCA: "restart etcd to stop trusting the old CA"
        }
    }
}

extension RotationStep {
    /// The summary in a rotation that leads back to the previous credentials.
    var reversalSummary: String {
        switch self {
        case .stage: "prepare the return to the previous credentials"
        case .useRESTPassword: "use the previous REST API password"
        case .rejectOldRESTPassword: "reject the new REST API password"
        case .changeRolePasswords: "restore the previous PostgreSQL passwords"
        case .distrustOldCA: "stop trusting the new CA"
        case .restartEtcdWithNewCA: "restart etcd to stop trusting the new CA"
        default: summary
        }
    }
}

/// How far one node has progressed.
struct RotationProgress: Sendable, Equatable {
    var node: String
    var isWitness = false
    /// The rotation whose secrets the node has stored, and its last completed step. Both are nil if there is none.
    var rotationID: String?
    var completed: RotationStep?

    /// Whether the node has changed its configuration, so that its rotation must be completed.
    var isPastStaging: Bool {
        completed ?? .stage > .stage || rotationID?.hasSuffix(RotationSecrets.reversalSuffix) == true
    }
}

enum RotationDecision: Sendable, Equatable {
    /// These nodes can perform the step concurrently.
    case perform(RotationStep, on: [String])
    /// Another rotation must be completed first, and this node has its secrets.
    case resumeOther(on: String)
    case done

    init(rotationID: String, steps: [RotationStep], nodes: [RotationProgress]) {
        let others = nodes.filter {
            $0.isPastStaging
                && ![$0.rotationID, $0.rotationID.map { $0 + RotationSecrets.reversalSuffix }].contains(rotationID)
        }
        if let other = others.first(where: { !$0.isWitness }) ?? others.first {
            self = .resumeOther(on: other.node)
            return
        }
        for step in steps {
            var pending = nodes.filter { $0.rotationID != rotationID || $0.completed.map { $0 < step } ?? true }
            if pending.isEmpty { continue }
            if step.restartsEtcd { pending = Array(pending.prefix(1)) }
            // A failover can undo the change on a node that has completed this step, and make that node the primary.
            if step == .changeRolePasswords { pending = nodes }
            // The certificate of a witness is signed with the CA key that database nodes install in this step.
            if step == .replaceCertificates, pending.contains(where: { !$0.isWitness }) {
                pending.removeAll(where: \.isWitness)
            }
            self = .perform(step, on: pending.map(\.node))
            return
        }
        self = .done
    }
}

extension EtcdClusterStatus {
    /// Returns why the etcd members of `participants` cannot be restarted one at a time. The `skipped` members do not
    /// count toward quorum, because they lose access during the rotation.
    func blocker(toRestarting participants: [String], skipped: [String], allowsOutage: Bool) -> String? {
        let active = members.filter { !skipped.contains($0.name) }
        if let new = active.first(where: { $0.isLearner || !participants.contains($0.name) }) {
            return """
                could not restart etcd: "\(new.displayName)" is joining the cluster
                HINT: Run "patroni leave" on that node, and join it again after the rotation.
                """
        }
        if let unhealthy = active.first(where: { !$0.isHealthy }) {
            return """
                could not restart etcd: etcd on \(unhealthy.displayName) is unhealthy
                HINT: Check "journalctl -u patroni-etcd" on that node.
                """
        }
        if active.count <= voters.count / 2 {
            return "could not restart etcd: the skipped nodes are required for quorum"
        }
        if allowsOutage || active.count - 1 > voters.count / 2 { return nil }
        return """
            could not restart etcd without losing quorum: \(active.count) of \(voters.count) etcd members take part
            HINT: Add or start another node. Alternatively, use --allow-etcd-outage. The primary then keeps accepting \
            writes, but no failover is possible for a few seconds during each restart.
            """
    }
}
