// Advice that depends on whether the members run on hosts or in Kubernetes pods.

import PatroniClusterModel

enum PlatformAdvice {
    case hosts
    case pods

    /// For a member that is missing or does not respond. A nil name stands for all members.
    func checkAgent(of name: MemberName?) -> String {
        switch (self, name) {
        case (.hosts, nil): "Check that the database nodes are up and patroni is running."
        case (.hosts, _): "Check that its node is up and patroni is running."
        case (.pods, let name?): "Check \"kubectl describe pod \(name)\" and \"kubectl logs \(name)\"."
        case (.pods, nil): "Check the pods with \"kubectl get pods\"."
        }
    }

    func checkRegistration(of name: MemberName) -> String {
        self == .pods ? checkAgent(of: name) : "Check that patroni is running on \(name) and can reach the DCS."
    }

    func checkAPI(of name: MemberName, at url: String?) -> String {
        self == .pods
            ? "Check \"kubectl logs \(name)\", and that no NetworkPolicy blocks \(url ?? "its REST API")."
            : "Check the patroni service on \(name)\(url.map { ", and that \($0) is its address" } ?? "")."
    }

    /// The beginning of a sentence.
    func startAgent(of name: MemberName) -> String {
        self == .pods ? "Get the pod \(name) running" : "Start patroni on \(name)"
    }

    var correctPassword: String {
        self == .pods
            ? "Correct the superuser password in the cluster's Secret, and restart the pods."
            : "Correct the superuser password in the member's patroni.yml, and reload patroni."
    }

    var addAccessRule: String {
        self == .pods
            ? "Add a rule for the agent to postgresql.pg_hba, with the chart's values or \"patronictl edit-config\"."
            : """
            Add a rule for the agent to postgresql.pg_hba in the member's patroni.yml, and reload patroni. If that \
            file has no pg_hba setting, use "patronictl edit-config".
            """
    }
}
