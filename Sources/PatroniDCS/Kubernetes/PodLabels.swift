// Computes the desired labels of a member's pod (DCS-154 to DCS-156). Performs no I/O.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// The rules for labelling pods.
struct PodLabels: Sendable {
    let settings: KubernetesSettings

    /// Returns the labels for a member with the status `member`. The lock holder is labelled as the leader, regardless
    /// of the state of PostgreSQL.
    func wanted(for member: JSONObject, isLeader: Bool) -> [KubernetesEntry] {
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
        var wishes = [KubernetesEntry(settings.roleLabel, label)]
        if let name = settings.temporaryRoleLabel { wishes.append(KubernetesEntry(name, temporary)) }
        let isBeingMade = state.map { Self.bootstrapStates.contains($0) } ?? false
        for bootstrap in settings.bootstrapLabels {
            wishes.append(KubernetesEntry(bootstrap.name, isBeingMade ? bootstrap.value : nil))
        }
        return wishes
    }

    private static let bootstrapStates: Set<String> = Set(
        [
            MemberState.initializing, .runningCustomBootstrap, .startingAfterCustomBootstrap, .creatingReplica,
        ].map(\.rawValue))

    /// Returns the leader labels to remove from the pod of a member that is not the leader, whose own agent might be
    /// dead. The result is empty if there are none.
    func stale(in labels: [String: String]) -> [KubernetesEntry] {
        var wishes: [KubernetesEntry] = []
        let leaders = [settings.leaderLabelValue, settings.standbyLeaderLabelValue]
        if let value = labels[settings.roleLabel], leaders.contains(value), value != settings.followerLabelValue {
            wishes.append(KubernetesEntry(settings.roleLabel, nil))
        }
        if let name = settings.temporaryRoleLabel, labels[name] == MemberRole.primary.rawValue {
            wishes.append(KubernetesEntry(name, nil))
        }
        return wishes
    }
}
