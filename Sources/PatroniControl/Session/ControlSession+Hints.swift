// Recognizes a member's name that was given in place of the cluster's.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

extension ControlSession {
    /// Returns an explanation if `cluster`, which was read under the name `scope`, does not exist, and the configured
    /// cluster has a member of that name.
    func memberNameExplanation(for scope: String, read cluster: Cluster, group: Int?) async -> String? {
        guard cluster.isEmpty, let configured = configuration.scope, configured != scope,
            let actual = try? await dcsClient(scope: configured, group: group).readCluster(by: deadline(.seconds(3))),
            actual.member(MemberName(scope)) != nil
        else { return nil }
        return "\"\(scope)\" is a member of cluster \"\(configured)\", and not a cluster"
    }

    func printHintIfMemberName(_ scope: String, read cluster: Cluster, group: Int?) async {
        guard cluster.isEmpty, let configured = configuration.scope,
            hasCheckedClusterName.withLock({ exchange(&$0, with: true) }) == false,
            let explanation = await memberNameExplanation(for: scope, read: cluster, group: group)
        else { return }
        terminal.printError(
            "HINT: \(explanation). Name the cluster first, as in \"patronictl restart \(configured) \(scope)\".")
    }
}
