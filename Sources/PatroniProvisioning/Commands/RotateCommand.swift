// `patroni rotate passwords` and `patroni rotate ca`: replace the cluster's credentials on all nodes.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

extension RotationKind: ExpressibleByArgument {}

struct RotateCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni rotate", abstract: "Replace the passwords or the certificate authority on all nodes.",
        discussion: """
            "passwords" changes the superuser, replication, rewind and REST API passwords. "ca" replaces the \
            certificate authority (CA) and all certificates. Both revoke all join tokens, and neither interrupts \
            writes. Run the command on one database node. If it is interrupted, run it again to resume.
            """)

    /// The advice after a node has left the cluster.
    static let recommendation = """
        The credentials of a former node remain valid. To revoke them, run "patroni rotate ca" and then "patroni rotate \
        passwords" on a database node of the cluster.
        """

    @Argument(help: ArgumentHelp("What to replace.", valueName: "credentials"))
    var kind: RotationKind

    @Option(
        name: .customLong("skip"),
        help: ArgumentHelp("Continue without this node, which is down. Can be repeated.", valueName: "node"))
    var skip: [String] = []

    @Flag(
        name: .customLong("prepare"),
        help: "With \"ca\", stop when the nodes trust both CAs, so that you can distribute the new CA to clients first."
    )
    var prepare = false

    @Flag(
        name: .customLong("allow-etcd-outage"),
        help: "With \"ca\", restart etcd members even though each restart makes etcd lose quorum for a few seconds.")
    var allowEtcdOutage = false

    @Flag(name: .customLong("abort"), help: "Cancel the unfinished rotation, and return to the previous credentials.")
    var abort = false

    @Flag(name: [.customLong("yes"), .customShort("y")], help: "Do not prompt for confirmation.")
    var yes = false

    func validate() throws {
        if abort, prepare { throw ValidationError("--abort and --prepare are mutually exclusive options") }
        if kind != .ca, prepare || allowEtcdOutage {
            throw ValidationError("--prepare and --allow-etcd-outage can be used only with \"patroni rotate ca\"")
        }
    }

    func execute() async throws(NodeError) {
        try Host.requireRoot()
        var host = Host()
        host.layout.scratchDirectoryOverride = host.layout.stateDirectory.appending("rotation-scratch")
        let node = try Self.requireDatabaseNode(host.layout)
        // patroni-care holds the lock for a moment whenever it tests it.
        let lock = try await retrying(within: .seconds(1)) { [layout = host.layout] () throws(NodeError) in
            guard let lock = NodeLock(layout.rotationLockFile) else {
                throw NodeError("\"patroni rotate\" is already running on this node")
            }
            return lock
        }
        defer { lock.release() }
        try await NodeMembership(host: host, node: node).requireNotRemoved()
        let procedure = try await makeProcedure(on: host, node)
        var steps = procedure.secrets.steps(runsEtcd: node.runsEtcd)
        let stopsEarly = prepare && !procedure.secrets.isReversal
        if stopsEarly { steps.removeAll { $0 >= .replaceCertificates } }
        host.printLine(try await procedure.planDescription(steps))
        try await host.confirm(unless: yes)
        let claim = try await host.claim(.rotation, for: "patroni rotate \(kind.rawValue)", progress: "starting")
        try await claim.endAfter { [host, steps] () throws(NodeError) in
            if abort, try await procedure.withdrawIfUnused() {
                return host.printLine(
                    "The rotation was cancelled. No node had unfinished changes, so the current credentials stay in effect."
                )
            }
            try await procedure.run(steps, under: claim)
            if stopsEarly {
                return host.printLine(
                    """
                    The nodes trust both CAs, and "\(host.layout.caCertificate)" contains both. Copy that file to your \
                    clients, and then run "patroni rotate ca" to finish. No node can join until then.
                    """)
            }
            for name in try await procedure.commit() {
                host.printLine(
                    "WARNING: \(name) has not deleted its stored secrets yet\nHINT: Check \"journalctl -u patroni-care\" on that node."
                )
            }
            host.printLine(procedure.conclusion)
        }
    }

    private static func requireDatabaseNode(_ layout: NodeLayout) throws(NodeError) -> NodeRecord {
        guard let node = try NodeRecord.read(layout) else {
            throw NodeError(
                "this node was not set up by \"patroni init\" or \"patroni join\"\n\(RotationPlan.manualProcedureHint)")
        }
        guard node.role != .witness else {
            throw NodeError("cannot start a rotation on a witness\nHINT: Run this command on a database node.")
        }
        guard node.stage == .fullMember else {
            throw NodeError(
                "this node has not finished joining or leaving\nHINT: Run this command on another database node.")
        }
        return node
    }

    /// Returns the secrets of the rotation that this command continues or cancels, if this node has them.
    private func storedSecrets(_ layout: NodeLayout, _ record: RotationRecord) throws(NodeError) -> RotationSecrets? {
        let state = try RotationState.read(layout)
        let unfinished = state?.secrets.kind ?? record.inProgress.flatMap(RotationKind.init)
        if let unfinished, unfinished != kind {
            throw NodeError(
                "another rotation has not finished\nHINT: Run \(unfinished.command) first, or cancel it with --abort.")
        }
        if abort, unfinished == nil { throw NodeError("no rotation is in progress") }
        guard let state else { return nil }
        if record.retired.contains(state.secrets.id) || record.retired.contains(state.secrets.reversalID) {
            throw NodeError(
                """
                the previous rotation is complete, but this node has not deleted its stored secrets yet
                HINT: That takes a few seconds. If this error persists, check "journalctl -u patroni-care".
                """)
        }
        return abort && !state.secrets.isReversal ? try state.reversed().secrets : state.secrets
    }

    /// Checks the cluster without changing anything.
    private func makeProcedure(on host: Host, _ node: NodeRecord) async throws(NodeError) -> RotationProcedure {
        let member = try LocalMember(host)
        let cluster = try await member.cluster()
        let record = RotationRecord(dynamicConfiguration: cluster.configuration?.values)
        let stored = try storedSecrets(host.layout, record)
        try RotationPlan.requireStableCluster(cluster)
        var nodes = try await RotationPlan.clusterNodes(host, node, cluster)
        for name in record.participants where !node.runsEtcd && !nodes.contains(where: { $0.name == name }) {
            nodes.append(RotationPlan.Node(name: name, address: "", isUp: false))
        }
        let plan = try RotationPlan(kind, nodes: nodes, skipping: skip, record: record)
        guard plan.participants.contains(where: { $0.name == node.name }) else {
            throw NodeError(
                "this node is not a working member of the cluster\nHINT: Run this command on another database node.")
        }
        for other in cluster.members
        where await member.response(toGET: RotatingAgent.supportProbe, from: other)?.status == 404 {
            throw NodeError(
                "\(other.name) runs an earlier release\nHINT: Upgrade the patroni-swift package on all nodes.")
        }
        if kind == .ca, node.runsEtcd,
            let obstacle = try await EtcdAdmin(host, node).clusterStatus().blocker(
                toRestarting: plan.participants.map(\.name), skipped: plan.skipped, allowsOutage: allowEtcdOutage)
        {
            throw NodeError(obstacle)
        }
        let settings = cluster.configuration.flatMap { try? DynamicSettings($0.values).settings }
        if allowEtcdOutage, node.runsEtcd, settings?.isFailsafeModeEnabled != true {
            throw NodeError(
                """
                --allow-etcd-outage requires failsafe mode, which keeps the primary running while etcd has no quorum
                HINT: Run "patronictl edit-config -s failsafe_mode=true".
                """)
        }
        let isStandby = settings?.isStandbyCluster == true
        let secrets: RotationSecrets
        if let stored {
            if !stored.isReversal { host.printLine("Resuming the unfinished rotation.") }
            secrets = stored
        } else if abort {
            secrets = RotationSecrets(id: RotationSecrets.reversalSuffix, kind: kind, replaces: "")
        } else {
            secrets = try await makeSecrets(host, node, member.settings, changesRoles: !isStandby)
        }
        return RotationProcedure(
            host: host, node: node, plan: plan, secrets: secrets, allowsEtcdOutage: allowEtcdOutage)
    }

    private func makeSecrets(_ host: Host, _ node: NodeRecord, _ settings: JSONObject, changesRoles: Bool)
        async throws(NodeError) -> RotationSecrets
    {
        let id = try await host.tools.randomSecret(bytes: 6)
        if kind == .ca {
            let new = try await CertificateAuthority(host: host).createSuccessor(for: node.scope)
            let replaced = try TrustedCAs(layout: host.layout, runsEtcd: node.runsEtcd).fingerprint()
            return RotationSecrets(
                id: id, kind: kind, replaces: replaced, caCertificate: new.certificate, caKey: new.key)
        }
        if FileReading.exists(host.layout.peerLoginSettingsFile) {
            throw NodeError(
                "PostgreSQL on this node has not replayed the previous password change\nHINT: Check \"patronictl list\"."
            )
        }
        var names = changesRoles ? try ClusterRoles(settings, time: host.time).names : [:]
        guard PasswordFiles.Account.restapi.value("password", in: settings) != nil,
            !changesRoles || (names["superuser"] != nil && names["replication"] != nil)
        else {
            throw NodeError(
                "the configuration files lack the superuser, replication or REST API password\n\(RotationPlan.manualProcedureHint)"
            )
        }
        names[PasswordFiles.Account.restapi.rawValue] = ""
        // Accounts that share a role share its password. The letter keeps YAML from reading a password as a number.
        var passwordsByRole: [String: String] = [:]
        for name in Set(names.values) { passwordsByRole[name] = "p" + (try await host.tools.randomSecret()) }
        return RotationSecrets(
            id: id, kind: kind, replaces: RotationRecord.fingerprint(ofPasswordsIn: settings),
            passwords: names.compactMapValues { passwordsByRole[$0] })
    }
}
