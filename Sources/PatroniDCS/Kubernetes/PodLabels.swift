// Computes the desired labels of a member's pod (DCS-154 to DCS-156). Performs no I/O.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// The rules for labelling pods.
struct PodLabels: Sendable, Equatable {
    private var settings: KubernetesSettings
    /// The values that mark a leader. A former leader's pod can have those from before a change.
    private let leaderValues: [String]

    /// The values in the Services' selectors take precedence over the configured ones.
    init(settings: KubernetesSettings, leaderSelector: [String: String] = [:], replicaSelector: [String: String] = [:])
    {
        self.settings = settings
        let leader = leaderSelector[settings.roleLabel] ?? settings.leaderLabelValue
        leaderValues = [leader, settings.leaderLabelValue, settings.standbyLeaderLabelValue]
        self.settings.leaderLabelValue = leader
        if settings.standbyLeaderLabelValue == settings.leaderLabelValue {
            self.settings.standbyLeaderLabelValue = leader
        }
        self.settings.followerLabelValue = replicaSelector[settings.roleLabel] ?? settings.followerLabelValue
    }

    /// Returns every label that the agent manages on its pod. A label with a nil value must be removed.
    func desired(for member: JSONObject, isLeader: Bool) -> [KubernetesMetadataEntry] {
        let (role, state) = (member["role"]?.string, member["state"]?.string.flatMap(MemberState.init))
        let (value, temporaryValue): (String?, String?) =
            switch (isLeader, role.flatMap(MemberRole.init(rawValue:)), state) {
            case (true, .standbyLeader, _): (settings.standbyLeaderLabelValue, MemberRole.primary.rawValue)
            case (true, _, _): (settings.leaderLabelValue, MemberRole.primary.rawValue)
            case (false, .replica, .running): (settings.followerLabelValue, role)
            case (false, let known, .running) where known != .primary: (role, role)
            default: (nil, nil)
            }
        let isBootstrapping = [.creatingReplica, .initializing, .runningCustomBootstrap, .startingAfterCustomBootstrap]
            .contains(state)
        var entries = [KubernetesMetadataEntry(settings.roleLabel, value)]
        if let name = settings.temporaryRoleLabel { entries.append(KubernetesMetadataEntry(name, temporaryValue)) }
        return entries + settings.bootstrapLabels.map { .init($0.name, isBootstrapping ? $0.value : nil) }
    }

    /// Returns the leader labels that must be removed from the pod of a former leader, or an empty array if the pod has
    /// none. The pod's own agent might be dead and unable to remove them.
    func staleLeaderLabels(in labels: [String: String]) -> [KubernetesMetadataEntry] {
        var entries: [KubernetesMetadataEntry] = []
        if let value = labels[settings.roleLabel], leaderValues.contains(value), value != settings.followerLabelValue {
            entries.append(KubernetesMetadataEntry(settings.roleLabel, nil))
        }
        if let name = settings.temporaryRoleLabel, labels[name] == MemberRole.primary.rawValue {
            entries.append(KubernetesMetadataEntry(name, nil))
        }
        return entries
    }
}
