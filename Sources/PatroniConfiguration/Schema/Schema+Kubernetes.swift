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
            "labels", .mapping,
            help: "Labels that identify the pods and objects of this cluster, together with scope_label."),
        kubernetesSetting(
            "namespace",
            help: """
                Kubernetes namespace. If not set, the first available of these is used: the namespace of the pod, the \
                namespace of the kubeconfig context, or "default".
                """
        ),
        kubernetesSetting(
            "context", default: "kind-kind", help: "The kubeconfig context to use when running outside a pod."),
        kubernetesSetting(
            "scope_label", default: "cluster-name", help: "Name of the label that contains the cluster name."),
        kubernetesSetting("role_label", default: "role", help: "Name of the label that contains the role of a pod."),
        kubernetesSetting(
            "leader_label_value", default: "primary", help: "Value of the role label on the leader's pod."),
        kubernetesSetting(
            "follower_label_value", default: "replica", help: "Value of the role label on a replica's pod."),
        kubernetesSetting(
            "standby_leader_label_value", default: "primary",
            help: "Value of the role label on the standby leader's pod."),
        kubernetesSetting(
            "tmp_role_label",
            help: """
                Name of a temporary second role label, used to change the values of role_label without \
                interrupting Services.
                """
        ),
        kubernetesSetting(
            "bootstrap_labels", .mapping,
            help: "Labels that are set on a pod while its data directory is being initialized or cloned."),
        kubernetesSetting(
            "use_endpoints", .boolean, default: false,
            help: "Stores the cluster state and the leader's address in Endpoints instead of ConfigMaps."),
        kubernetesSetting(
            "leader_object", .choice(["auto", "lease"]), default: "auto",
            help: """
                Type of Kubernetes object that holds the leader lock. `auto` uses a ConfigMap or Endpoints. `lease` \
                uses a Lease, with EndpointSlices for routing.
                """
        ),
        kubernetesSetting(
            "migrate_lock_from", .choice(["configmaps", "endpoints"]),
            help: """
                Type of Kubernetes object that held the leader lock before a migration to `leader_object: lease`. \
                During the migration, the leader holds the lock in both the old object and the Lease.
                """
        ),
        kubernetesSetting("pod_ip", help: "IP address of this pod. Defaults to the address in the Pod object."),
        kubernetesSetting(
            "ports", .listOfMappings,
            help: """
                PostgreSQL ports to publish in the leader's endpoint, each with name, port and protocol. Defaults \
                to port 5432.
                """
        ),
        kubernetesSetting(
            "bypass_api_service", .boolean, default: false,
            help: "Connects directly to the Kubernetes API servers instead of through their Service."),
        kubernetesSetting(
            "cacert",
            help: """
                CA certificate file (PEM) used to verify the API server certificate. Defaults to the CA of the \
                service account.
                """
        ),
        kubernetesSetting(
            "retriable_http_codes", .list,
            help: "HTTP status codes from the API server that cause a retry, in addition to 500, 503 and 504."),
    ]
}
