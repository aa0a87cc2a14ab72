// The settings of the Kubernetes DCS.

import PatroniSupport

extension Schema {
    private static func kubernetesSetting(
        _ name: String, _ kind: Setting.SettingValueType = .text, default fallback: JSON? = nil, help: String
    ) -> Setting {
        Setting(
            "kubernetes.\(name)", kind, default: fallback, .agentRestart, env: "KUBERNETES_\(name.uppercased())",
            help: help)
    }

    static let kubernetesSettings: [Setting] = [
        kubernetesSetting(
            "labels", .mapping, help: "Labels of this cluster's pods and objects; with scope_label they select them."),
        kubernetesSetting(
            "namespace", help: "The namespace; default: the pod's own, else the kubeconfig context's, else default."),
        kubernetesSetting("context", default: "kind-kind", help: "Context of the kubeconfig, outside of a pod."),
        kubernetesSetting("scope_label", default: "cluster-name", help: "The label that holds the cluster's name."),
        kubernetesSetting("role_label", default: "role", help: "The label that holds a pod's role."),
        kubernetesSetting("leader_label_value", default: "primary", help: "What the leader's role label says."),
        kubernetesSetting("follower_label_value", default: "replica", help: "What a replica's role label says."),
        kubernetesSetting(
            "standby_leader_label_value", default: "primary", help: "What a standby leader's role label says."),
        kubernetesSetting(
            "tmp_role_label", help: "A second role label, for changing the values of the first without a gap."),
        kubernetesSetting("bootstrap_labels", .mapping, help: "Labels of a pod whose data directory is being made."),
        kubernetesSetting(
            "use_endpoints", .boolean, default: false,
            help: "Keep everything in Endpoints, the leader's address among it, instead of ConfigMaps."),
        kubernetesSetting(
            "leader_object", .choice(["auto", "lease"]), default: "auto",
            help: "auto: the lock is a ConfigMap or Endpoints; lease: a Lease, with EndpointSlices for routing."),
        kubernetesSetting(
            "migrate_lock_from", .choice(["configmaps", "endpoints"]),
            help: "With lease: hold this older lock as well while members change over."),
        kubernetesSetting("pod_ip", help: "This pod's address; default: what the pod object says."),
        kubernetesSetting(
            "ports", .listOfMappings,
            help: "PostgreSQL's ports in the leader's endpoint: a list of name, port, protocol; default: port 5432."),
        kubernetesSetting(
            "bypass_api_service", .boolean, default: false,
            help: "Speak to the API servers themselves instead of to their Service."),
        kubernetesSetting(
            "cacert", help: "Who may sign the API server's certificate (PEM); default: the service account's CA."),
        kubernetesSetting("retriable_http_codes", .list, help: "Statuses worth another try, besides 500, 503, 504."),
    ]
}
