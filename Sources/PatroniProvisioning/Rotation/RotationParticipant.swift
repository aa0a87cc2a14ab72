// Performs the steps of a rotation on this node. The caller holds the node's lock.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct RotationParticipant: Sendable {
    let host: Host
    let node: NodeRecord

    private var layout: NodeLayout { host.layout }
    private var agent: RotatingAgent { RotatingAgent(host: host) }
    private var trust: TrustedCAs { TrustedCAs(layout: layout, runsEtcd: node.runsEtcd) }
    private var isWitness: Bool { node.role == .witness }

    func status() throws(NodeError) -> RotationStatus {
        let state = try RotationState.read(layout)
        return RotationStatus(
            rotationID: state?.secrets.id, completed: state?.completed,
            isCommandRunning: NodeLock(layout.rotationLockFile) == nil,
            addresses: LocalAddresses.current.literals,
            witnessRequest: state?.witnessRequest,
            certificateExpirySeconds: NodeCertificates(host: host, node: node).latestExpiry?.secondsSince1970 ?? 0)
    }

    /// Performs the step if it is this node's next one, and records it.
    func perform(_ step: RotationStep, _ request: RotationRequest) async throws(NodeError) {
        let stored = try RotationState.read(layout)
        if step == .stage, let stored, stored.secrets.reversalID == request.rotationID {
            return try stored.reversed().write(layout)
        }
        if let secrets = request.secrets, stored?.secrets.id != secrets.id, stored?.completed ?? .stage == .stage,
            stored?.secrets.isReversal != true
        {
            return try await stage(secrets).write(layout)
        }
        guard var state = stored, state.secrets.id == request.rotationID else {
            throw NodeError("this node is not taking part in rotation \(request.rotationID)")
        }
        if step < state.completed || (step == state.completed && step != .changeRolePasswords) { return }
        guard
            step == state.completed
                || step == state.secrets.steps(runsEtcd: node.runsEtcd).first(where: { $0 > state.completed })
        else { throw NodeError("this node has not completed the steps before \"\(step.summary)\"") }
        try await execute(step, state, request)
        state.completed = step
        try state.write(layout)
    }

    private func execute(_ step: RotationStep, _ state: RotationState, _ request: RotationRequest)
        async throws(NodeError)
    {
        let (secrets, account) = (state.secrets, PasswordFiles.Account.restapi.rawValue)
        var alternatePassword: String?
        switch step {
        case .stage: return
        case .acceptRESTPassword:
            // In a reversal, this node can be using either password, and possibly only through its temporary settings.
            let current = PasswordFiles.passwords(in: try LocalMember(host).settings).filter { $0.key == account }
            if secrets.isReversal { try PasswordFiles(layout: layout).write(current) }
            alternatePassword =
                (current[account] == secrets.passwords[account] ? state.previousPasswords : secrets.passwords)[account]
        case .useRESTPassword:
            // An agent that restarts between the two writes must still accept both passwords.
            alternatePassword = state.previousPasswords[account]
            try agent.writeTemporarySettings(
                label: "", password: secrets.passwords[account], alternate: alternatePassword)
            try PasswordFiles(layout: layout).write(secrets.passwords.filter { $0.key == account })
        case .rejectOldRESTPassword: break
        case .changeRolePasswords:
            try await changeRolePasswords(state)
            // The last step follows only when all replicas have replayed the change, which a delayed replica postpones.
            if state.completed < step, !secrets.isReversal { try await terminateSessions(state, request) }
            return
        case .terminateSessions: return try await terminateSessions(state, request)
        // The first certificate must belong to the previous CA key, which a node might still be using.
        case .trustNewCA where secrets.isReversal: try trust.replace("", with: secrets.caCertificate ?? "")
        case .trustNewCA: try trust.add(secrets.caCertificate ?? "")
        case .replaceCertificates:
            let identity = request.witnessCertificate.map { $0 + (state.witnessKey ?? "") }
            try await replaceCertificates(caKey: secrets.caKey, witnessIdentity: identity)
            try await issueServiceIdentity()
        case .distrustOldCA: try trust.replace(secrets.replaces, with: secrets.caCertificate ?? "")
        case .restartEtcdWithBothCAs, .restartEtcdWithNewCA: return try await restartEtcd(request)
        }
        if isWitness { return }
        try await agent.reload(label: "\(secrets.id) \(step.rawValue)", alternatePassword: alternatePassword)
    }

    /// Checks that this node can complete the rotation, and returns the state to store.
    private func stage(_ secrets: RotationSecrets) async throws(NodeError) -> RotationState {
        var state = RotationState(secrets: secrets)
        if !isWitness { try await agent.requireSupportForRotation() }
        if secrets.kind == .ca {
            guard try trust.fingerprint() == secrets.replaces else {
                throw NodeError(
                    "the first certificate in \"\(layout.caCertificate)\" differs between the nodes", isPermanent: true)
            }
            try await CARotationCheck(host: host).run(isWitness ? [:] : LocalMember(host).settings)
            state.previousCAKey = try? OwnedFile.read(layout.caKey)
            state.previousCACertificate =
                CertificateAuthority.certificates(in: try OwnedFile.read(layout.caCertificate)).first
            if isWitness {
                let request = try await SigningRequest(host.tools)
                (state.witnessKey, state.witnessRequest) = (request.privateKeyPEM, request.requestPEM)
            }
            return state
        }
        try await agent.requirePasswordsFromFiles()
        if FileReading.exists(layout.peerLoginSettingsFile) {
            throw NodeError(
                "PostgreSQL has not replayed the previous password change\nHINT: Check \"patronictl list\".")
        }
        let settings = try LocalMember(host).settings
        state.previousPasswords = PasswordFiles.passwords(in: settings)
        guard RotationRecord.fingerprint(ofPasswordsIn: settings) == secrets.replaces,
            secrets.rolePasswords.isEmpty || Set(state.previousPasswords.keys) == Set(secrets.passwords.keys)
        else {
            throw NodeError(
                """
                the configured roles or passwords differ from those on the node that runs the command
                HINT: Use the same restapi.authentication and postgresql.authentication settings on all nodes.
                """, isPermanent: true)
        }
        try PasswordFiles(layout: layout).changedFiles(secrets.passwords)
        if secrets.rolePasswords.isEmpty { return state }
        let roles = try ClusterRoles(settings, time: host.time)
        await (try roles.connect(tryingEachOf: [state.previousPasswords])).close()
        guard await roles.accepts(state.previousPasswords) else {
            throw NodeError(
                "PostgreSQL rejects replication connections from its own node\nHINT: Check postgresql.pg_hba.")
        }
        return state
    }

    // MARK: Passwords

    /// Succeeds only when the local server has the new passwords. Once that is true for all nodes, no failover can
    /// bring the old passwords back.
    private func changeRolePasswords(_ state: RotationState) async throws(NodeError) {
        let (roles, new) = (try ClusterRoles(try LocalMember(host).settings, time: host.time), state.secrets.passwords)
        let session = try await roles.connect(
            tryingEachOf: state.completed == .changeRolePasswords
                ? [new, state.previousPasswords] : [state.previousPasswords, new])
        defer { Task { await session.close() } }
        try await roles.changeIfPrimary(to: new, on: session)
        do throws(NodeError) {
            // A replica also accepts the previous passwords if it has replayed neither of the two changes.
            if state.secrets.isReversal {
                let leader = try await LocalMember(host).cluster().leaderMember?.endpoint
                try await roles.waitForReplay(of: new, from: leader, on: session)
            }
            try await retrying(within: .seconds(3)) { () throws(NodeError) in
                if await roles.accepts(new) { return }
                throw NodeError(
                    """
                    PostgreSQL has not replayed the password change
                    HINT: Check "patronictl list". A delayed replica replays the change only after its delay.
                    """)
            }
        } catch {
            try await followLeaderPasswords(state)
            throw error
        }
        try await useRolePasswords(new: true, state)
    }

    private func terminateSessions(_ state: RotationState, _ request: RotationRequest) async throws(NodeError) {
        try await ClusterRoles(try LocalMember(host).settings, time: host.time)
            .terminateClientSessions(
                using: state.secrets.passwords, members: request.participants, at: request.addresses)
    }

    /// Configures the role passwords that the leader accepts. This keeps the node working if the command is killed
    /// after the change, and if an asynchronous failover undoes the change.
    func followLeaderPasswords(_ state: RotationState) async throws(NodeError) {
        guard !state.secrets.rolePasswords.isEmpty,
            state.completed >= .rejectOldRESTPassword || state.secrets.isReversal
        else { return }
        let member = try LocalMember(host)
        let roles = try ClusterRoles(member.settings, time: host.time)
        let leader = (try? await member.cluster())?.leaderMember?.endpoint
        let usesNew =
            PasswordFiles.passwords(in: member.settings)["replication"] == state.secrets.passwords["replication"]
        for isNew in [usesNew, !usesNew]
        where await roles.accepts(isNew ? state.secrets.passwords : state.previousPasswords, at: leader) {
            try await useRolePasswords(new: isNew, state)
            if await !roles.accepts(isNew ? state.secrets.passwords : state.previousPasswords),
                try PeerLoginOverride(host: host).enable()
            {
                try await host.services.reloadIfRunning(Services.agent)
            }
            return
        }
    }

    private func useRolePasswords(new isNew: Bool, _ state: RotationState) async throws(NodeError) {
        let new = state.secrets.rolePasswords
        var passwords = isNew ? new : state.previousPasswords.filter { new[$0.key] != nil }
        // `PeerLoginOverride` can define the rewind account as a copy of the superuser.
        passwords["rewind"] = passwords["rewind"] ?? passwords["superuser"]
        try PasswordFiles(layout: layout).write(passwords)
        try await agent.reload(label: "\(state.secrets.id) \(isNew ? "new" : "old")_role_passwords")
    }

    // MARK: Certificates

    /// A database node installs `caKey` and issues its own certificates. A witness installs `witnessIdentity`.
    func replaceCertificates(caKey: String?, witnessIdentity: String?) async throws(NodeError) {
        let certificates = NodeCertificates(host: host, node: node)
        if let caKey, !isWitness {
            try OwnedFile.write(layout.caKey, caKey, for: .owner)
            return try await certificates.renew()
        }
        try await certificates.install(witnessIdentity ?? "")
        // Earlier releases stored the CA key on witnesses too.
        try OwnedFile.remove(layout.caKey)
    }

    /// Returns the file with the certificate and key that this node presents to `patroni rotate`. A database node issues
    /// a new certificate with its current CA key.
    @discardableResult
    func issueServiceIdentity() async throws(NodeError) -> FilePath {
        if isWitness { return layout.memberCertificateAndKeyFile }
        let identity = try await CertificateAuthority(host: host).makeCertificateAndKey(
            for: .joinService, expiringNoEarlierThan: NodeCertificates(host: host, node: node).latestExpiry)
        try OwnedFile.write(layout.rotationServiceIdentityFile, identity, for: .owner)
        return layout.rotationServiceIdentityFile
    }

    /// Restarts etcd, which reads its trusted CAs only at startup. The restart also closes all connections to it.
    private func restartEtcd(_ request: RotationRequest) async throws(NodeError) {
        let admin = try EtcdAdmin(host, node)
        let before = try await admin.clusterStatus()
        if let obstacle = before.blocker(
            toRestarting: request.participants, skipped: request.skipped, allowsOutage: request.allowsEtcdOutage)
        {
            throw NodeError(obstacle)
        }
        if let own = before.member(at: node.address) {
            let active = EtcdClusterStatus(members: before.members.filter { !request.skipped.contains($0.name) })
            try await admin.transferLeadership(from: own, in: active)
        }
        try await host.services.restartEtcdPromptly()
        _ = try await retrying(within: .seconds(60)) { () throws(NodeError) in
            try await admin.post(
                to: layout.etcdClientURL(at: node.address), path: "kv/range",
                body: EtcdMembership.linearizableReadRequestBody, within: .seconds(3))
        }
    }
}
