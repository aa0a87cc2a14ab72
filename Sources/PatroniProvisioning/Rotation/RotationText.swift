// The plan and the result that `patroni rotate` prints.

import PatroniPostgres
import PatroniSupport

extension RotationProcedure {
    func planDescription(_ steps: [RotationStep]) async throws(NodeError) -> String {
        let listed = plan.participants.map { "\($0.name) (\($0.address))" }.joinedAsList("and")
        if secrets.isReversal {
            return """
                The unfinished rotation will be cancelled on \(listed). If a node has already changed its credentials, all \
                nodes perform the same steps again to return to the previous credentials.
                WARNING: In that case, the previous credentials become valid again, even for anyone who has a copy of them.
                """
        }
        var lines = ["Rotation plan for \(listed) in cluster \"\(node.scope)\":"]
        lines += steps.map { "  - \($0.summary)\($0.restartsEtcd ? ", one node at a time" : "")" }
        lines.append("Only these nodes receive the new credentials. Make sure that the list contains no former node.")
        if !plan.skipped.isEmpty { lines.append("Skipped: \(plan.skipped.joinedAsList("and")).") }
        if secrets.kind == .ca {
            lines.append(
                """
                Clients with a copy of the old ca.crt keep working if they use OpenSSL, as libpq and HAProxy do. Other \
                clients might reject the new certificates. For those, use --prepare (see rotation.md).
                Client certificates that you have signed with the old CA stop working.
                """)
        } else if secrets.rolePasswords.isEmpty {
            lines.append(
                "The PostgreSQL passwords of a standby cluster belong to its source cluster, and are not changed.")
        } else {
            lines += try await sessionWarnings()
        }
        return lines.joined(separator: "\n")
    }

    private func sessionWarnings() async throws(NodeError) -> [String] {
        let settings = try LocalMember(host).settings
        let roles = try ClusterRoles(settings, time: host.time)
        let names = Set(roles.names.values).sorted().joinedAsList("and")
        let session = try await roles.connect(tryingEachOf: [PasswordFiles.passwords(in: settings), secrets.passwords])
        let found = try await roles.clientSessions(
            members: plan.participants.map(\.name), at: plan.participants.map(\.address), terminates: false, on: session
        )
        await session.close()
        return ["Applications and standby clusters that connect as \(names) need the new passwords afterwards."]
            + (found.isEmpty
                ? [] : ["WARNING: These sessions on this node will be terminated: \(found.joined(separator: ", "))."])
    }

    /// The result, and each place in which the old credentials still work.
    var conclusion: String {
        let layout = host.layout
        var lines: [String]
        switch secrets.kind {
        case _ where secrets.isReversal:
            lines = ["The rotation was cancelled, and the cluster uses its previous credentials."]
        case .passwords:
            lines = ["The passwords have been changed. The new passwords are in \"\(layout.configurationFile)\"."]
            if secrets.rolePasswords.isEmpty { break }
            lines.append(
                """
                Sessions through a Unix socket were not terminated. If a proxy on a database node connects through the \
                socket as one of these roles, give it the new passwords and restart it.
                """)
        case .ca:
            lines = [
                """
                The CA and all certificates have been replaced. Copy "\(layout.caCertificate)" to all applications, load \
                balancers and monitoring systems. A client with the old file still trusts anyone who has the old CA key.
                So does a cluster in another site that replicates from or to this one. See "Standby clusters" in rotation.md.
                """
            ]
        }
        for name in plan.skipped {
            lines.append(
                """
                \(name) was skipped. If it reports a missed rotation when it returns, run "patroni token" on a working \
                database node, and then run the printed "patroni join" command on \(name).
                """)
            if secrets.isReversal { continue }
            lines.append(
                "WARNING: Until then, its agent keeps PostgreSQL stopped, but its REST API and etcd accept the old credentials."
            )
        }
        return lines.joined(separator: "\n")
    }
}
