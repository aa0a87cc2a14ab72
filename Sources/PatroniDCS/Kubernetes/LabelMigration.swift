// Plans a change of the role label values without downtime: which Services to change, and when it is safe. Performs no
// I/O.

import PatroniConfiguration

/// A Service with its selector.
package struct ServiceWithSelector: Sendable, Hashable {
    package var name: String
    package var selector: [String: String]
}

/// A change of the pods' role label values, in two steps that an administrator starts. First the Services select a
/// temporary label, whose values never change. The members can then be restarted one at a time with new values for the
/// role label, and the second step switches the Services back.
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
    /// The configured values of the role label. All other values are outdated.
    let leaderValue: String
    let followerValue: String

    init(_ settings: KubernetesSettings, temporaryLabel: String) {
        roleLabel = settings.roleLabel
        self.temporaryLabel = temporaryLabel
        leaderValue = settings.leaderLabelValue
        followerValue = settings.followerLabelValue
    }

    /// Returns the role that a label value denotes. The value can be a configured one or the default of any version.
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
                        "\(pod.name) has \(roleLabel)=\(role) and no label \(temporaryLabel): restart it with"
                            + " kubernetes.tmp_role_label: \(temporaryLabel)")
                }
            case .switchToRoleLabel:
                let desired = temporary == "primary" ? leaderValue : followerValue
                if let temporary, ["primary", "replica"].contains(temporary), role != desired {
                    lines.append(
                        "\(pod.name) has \(roleLabel)=\(role ?? "nothing"), not \(desired): restart it with the new values"
                    )
                }
            }
        }
        let label = step == .switchToTemporaryLabel ? temporaryLabel : roleLabel
        if !ordered.contains(where: { $0.labels[label].flatMap(role) == "primary" }) {
            lines.append("no pod is labelled as the leader: a Service would lead nowhere")
        }
        return lines
    }
}
