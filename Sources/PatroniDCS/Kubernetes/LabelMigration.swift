// Plans how to change the values of the pods' role label without downtime. The plan lists the Services to update and
// checks that each step is safe. Performs no I/O.

import PatroniConfiguration

/// A Service with its selector.
package struct ServiceWithSelector: Sendable, Hashable {
    package var name: String
    package var selector: [String: String]
}

/// Changes the values of the pods' role label without downtime. An administrator first switches the Services to a
/// temporary label with fixed values. The administrator then restarts the members one at a time with the new values,
/// and finally switches the Services back to the role label.
package struct LabelMigration: Sendable {
    package enum Step: String, Sendable, CaseIterable {
        /// Switches the Services to the temporary label.
        case switchToTemporaryLabel = "to-temporary"
        /// Switches the Services back to the role label, with its new values.
        case switchToRoleLabel = "to-role"
    }

    /// A change to one Service's selector.
    package struct SelectorChange: Sendable, Hashable {
        package var service: String
        package var removedLabel: String
        package var addedLabel: String
        package var addedLabelValue: String
    }

    let roleLabel: String
    let temporaryLabel: String
    /// The configured values of the role label for the leader and for replicas. Any other value on a pod is from before
    /// the migration.
    let leaderValue: String
    let followerValue: String

    init(_ settings: KubernetesSettings, temporaryLabel: String) {
        roleLabel = settings.roleLabel
        self.temporaryLabel = temporaryLabel
        leaderValue = settings.leaderLabelValue
        followerValue = settings.followerLabelValue
    }

    /// Returns the role for a value of the role label. Recognizes the configured values and the default values of all
    /// versions.
    private func role(of value: String) -> String? {
        if [leaderValue, "primary", "master"].contains(value) { return "primary" }
        if [followerValue, "replica"].contains(value) { return "replica" }
        return nil
    }

    /// Returns the selector changes that the step makes to these Services.
    package func selectorChanges(_ step: Step, _ services: [ServiceWithSelector]) -> [SelectorChange] {
        services.sorted { $0.name < $1.name }.compactMap { service in
            switch step {
            case .switchToTemporaryLabel:
                guard let value = service.selector[roleLabel], let role = role(of: value) else { return nil }
                return SelectorChange(
                    service: service.name, removedLabel: roleLabel, addedLabel: temporaryLabel, addedLabelValue: role)
            case .switchToRoleLabel:
                guard let value = service.selector[temporaryLabel], let role = role(of: value) else { return nil }
                return SelectorChange(
                    service: service.name, removedLabel: temporaryLabel, addedLabel: roleLabel,
                    addedLabelValue: role == "primary" ? leaderValue : followerValue)
            }
        }
    }

    /// Returns the reasons why the step would interrupt traffic, one per pod. The result is empty if the step is safe.
    package func reasonsStepIsUnsafe(_ step: Step, pods: [(name: String, labels: [String: String])]) -> [String] {
        var lines: [String] = []
        let ordered = pods.sorted { $0.name < $1.name }
        for pod in ordered {
            let (role, temporary) = (pod.labels[roleLabel], pod.labels[temporaryLabel])
            switch step {
            case .switchToTemporaryLabel:
                if let role, temporary == nil {
                    lines.append(
                        """
                        pod "\(pod.name)" has the label \(roleLabel)=\(role) but no label "\(temporaryLabel)". \
                        HINT: Set kubernetes.tmp_role_label to "\(temporaryLabel)" and restart the pod.
                        """
                    )
                }
            case .switchToRoleLabel:
                let desired = temporary == "primary" ? leaderValue : followerValue
                if let temporary, ["primary", "replica"].contains(temporary), role != desired {
                    lines.append(
                        """
                        pod "\(pod.name)" has the label \(roleLabel)=\(role ?? "(unset)"), expected "\(desired)". \
                        HINT: Restart the pod with the new label values.
                        """
                    )
                }
            }
        }
        let label = step == .switchToTemporaryLabel ? temporaryLabel : roleLabel
        if !ordered.contains(where: { $0.labels[label].flatMap(role) == "primary" }) {
            lines.append("no pod has the leader label, so the primary Service would have no endpoints")
        }
        return lines
    }
}
