// Claims the cluster's `operation` key for a command on this node.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport

extension Host {
    /// Claims the key. The configuration files are read again for each request, because the operation can replace the
    /// certificates or the endpoints of the DCS. `settings` replaces those files on a node that has none yet.
    func claim(_ kind: ClusterOperation.Kind, for command: String, progress: String, settings: JSONObject? = nil)
        async throws(NodeError) -> OperationClaim
    {
        let dcs = OperationDCS(time: time) { () throws(DCSError) in
            let member: LocalMember
            do throws(NodeError) {
                if let settings {
                    member = try LocalMember(settings, time: time)
                } else {
                    member = try LocalMember(self)
                }
            } catch { throw DCSError(.unavailable, error.description) }
            return try member.openDCS()
        }
        let operation = ClusterOperation(kind, command: command, progress: progress)
        do { return try await OperationClaim.acquire(operation, in: dcs, willWait: printLine) } catch {
            throw NodeError("could not start the \(kind.name): \(error.multilineText)")
        }
    }
}

extension OperationClaim {
    /// Like ``confirm(_:phase:)``. A lost claim is a permanent error.
    func require(_ progress: String? = nil, phase: ClusterOperation.Phase? = nil) async throws(NodeError) {
        do { try await confirm(progress, phase: phase) } catch {
            throw NodeError(error.multilineText, isPermanent: true)
        }
    }
}
