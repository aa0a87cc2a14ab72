// Computes the desired labels of a member's pod (DCS-154 to DCS-156). Performs no I/O.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// The rules for labelling pods.
struct PodLabels: Sendable {
    let settings: KubernetesSettings

    /// Returns the labels for a member with the status `member`. The lock holder is labelled as the leader, regardless
    /// of the state of PostgreSQL.
    func desired(for member: JSONObject, isLeader: Bool) -> [KubernetesMetadataEntry] {
        let state = member["state"]?.string
        let role = member["role"]?.string
        var label: String?
        var temporary: String?
        if isLeader {
            label =
                role == MemberRole.standbyLeader.rawValue
                ? settings.standbyLeaderLabelValue : settings.leaderLabelValue
            temporary = MemberRole.primary.rawValue
        } else if state == MemberState.running.rawValue, let role, role != MemberRole.primary.rawValue {
            label = role == MemberRole.replica.rawValue ? settings.followerLabelValue : role
            temporary = role
        }
        var entries = [KubernetesMetadataEntry(settings.roleLabel, label)]
        if let name = settings.temporaryRoleLabel { entries.append(KubernetesMetadataEntry(name, temporary)) }
        let isBootstrapping = state.map { Self.bootstrapStates.contains($0) } ?? false
        for bootstrap in settings.bootstrapLabels {
            entries.append(KubernetesMetadataEntry(bootstrap.name, isBootstrapping ? bootstrap.value : nil))
        }
        return entries
    }

    private static let bootstrapStates: Set<String> = Set(
        [
            MemberState.initializing, .runningCustomBootstrap, .startingAfterCustomBootstrap, .creatingReplica,
        ].map(\.rawValue))

    /// Returns the leader labels that must be removed from the pod of a former leader, or an empty array if the pod has
    /// none. The pod's own agent might be dead and unable to remove them.
    func staleLeaderLabels(in labels: [String: String]) -> [KubernetesMetadataEntry] {
        var entries: [KubernetesMetadataEntry] = []
        let leaders = [settings.leaderLabelValue, settings.standbyLeaderLabelValue]
        if let value = labels[settings.roleLabel], leaders.contains(value), value != settings.followerLabelValue {
            entries.append(KubernetesMetadataEntry(settings.roleLabel, nil))
        }
        if let name = settings.temporaryRoleLabel, labels[name] == MemberRole.primary.rawValue {
            entries.append(KubernetesMetadataEntry(name, nil))
        }
        return entries
    }
}
