// Computes the desired labels of a member's pod (DCS-154 to DCS-156). Performs no I/O.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// The rules for labelling pods.
struct PodLabels: Sendable, Equatable {
    private var settings: KubernetesSettings
    /// The values that mark a leader. A former leader's pod can have those from before a change.
    private let leaderValues: [String]
    /// The labels whose values are `primary` and `replica`, regardless of the settings.
    private let fixedLabels: [String]

    /// The label that the chart's Services select while the value of the role label changes, and their annotation with the
    /// new value.
    private static let chartRoleKey = "patroni/role"

    /// The role values of the Helm chart's Services take precedence over the configured ones.
    init(settings: KubernetesSettings, leaderService: KubernetesObject? = nil, replicaService: KubernetesObject? = nil)
    {
        func role(of service: KubernetesObject?) -> String? {
            service?.selector[settings.roleLabel] ?? service?.annotations[Self.chartRoleKey]
        }
        self.settings = settings
        let leader = role(of: leaderService) ?? settings.leaderLabelValue
        leaderValues = [leader, settings.leaderLabelValue, settings.standbyLeaderLabelValue]
        self.settings.leaderLabelValue = leader
        if settings.standbyLeaderLabelValue == settings.leaderLabelValue {
            self.settings.standbyLeaderLabelValue = leader
        }
        self.settings.followerLabelValue = role(of: replicaService) ?? settings.followerLabelValue
        fixedLabels = [settings.temporaryRoleLabel, replicaService.map { _ in Self.chartRoleKey }].compactMap(\.self)
    }

    /// The entries that remove all role labels.
    var removal: [KubernetesMetadataEntry] { ([settings.roleLabel] + fixedLabels).map { .init($0, nil) } }

    /// Returns every label that the agent manages on its pod. A label with a nil value must be removed.
    func desired(for member: JSONObject, isLeader: Bool) -> [KubernetesMetadataEntry] {
        let (role, state) = (member["role"]?.string, member["state"]?.string.flatMap(MemberState.init))
        let (value, fixedValue): (String?, String?) =
            switch (isLeader, role.flatMap(MemberRole.init(rawValue:)), state) {
            case (true, .standbyLeader, _): (settings.standbyLeaderLabelValue, MemberRole.primary.rawValue)
            case (true, _, _): (settings.leaderLabelValue, MemberRole.primary.rawValue)
            case (false, .replica, .running): (settings.followerLabelValue, role)
            case (false, let known, .running) where known != .primary: (role, role)
            default: (nil, nil)
            }
        let isBootstrapping = [.creatingReplica, .initializing, .runningCustomBootstrap, .startingAfterCustomBootstrap]
            .contains(state)
        return [KubernetesMetadataEntry(settings.roleLabel, value)] + fixedLabels.map { .init($0, fixedValue) }
            + settings.bootstrapLabels.map { .init($0.name, isBootstrapping ? $0.value : nil) }
    }

    /// Returns the leader labels that must be removed from the pod of a former leader, or an empty array if the pod has
    /// none. The pod's own agent might be dead and unable to remove them.
    func staleLeaderLabels(in labels: [String: String]) -> [KubernetesMetadataEntry] {
        var entries: [KubernetesMetadataEntry] = []
        if let value = labels[settings.roleLabel], leaderValues.contains(value), value != settings.followerLabelValue {
            entries.append(KubernetesMetadataEntry(settings.roleLabel, nil))
        }
        return entries + fixedLabels.filter { labels[$0] == MemberRole.primary.rawValue }.map { .init($0, nil) }
    }
}
