// The part of patroni-care that takes part in rotations, finishes them, and reports a rotation that was missed.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

actor RotationMonitor {
    /// The messages for `patronictl why`.
    private(set) var problems: [ClusterProblem] = []

    private let host: Host
    private let node: NodeRecord
    private let participant: RotationParticipant
    private let log = Logger(label: "patroni.care")
    /// Listens only during a rotation.
    private var server: HTTPServer?
    private var lastLogged: (text: String, at: Moment)?

    init(_ host: Host, _ node: NodeRecord) {
        (self.host, self.node) = (host, node)
        participant = RotationParticipant(host: host, node: node)
    }

    nonisolated func run() async {
        var reader = RotationRecordReader(host: host, node: node)
        while !Task.isCancelled {
            let isActive = await update(await reader.read())
            await host.time.sleep(until: host.time.now + .seconds(isActive ? 1 : 5))
        }
    }

    /// Returns whether this node is taking part in a rotation. `record` is nil if it could not be read.
    private func update(_ record: RotationRecord?) async -> Bool {
        let isAnnounced = record.map { $0.participants.contains(node.name) } ?? (server != nil)
        var isActive: Bool { isAnnounced || FileReading.exists(host.layout.rotationStateFile) }
        do throws(NodeError) {
            if isActive {
                // The join service exits when it has no token, which frees its port.
                try TokenFile(host: host).revokeAll()
                if let lock = NodeLock(host.layout.lockFile) {
                    defer { lock.release() }
                    if server == nil, await !SetupPreflight.isListening(host.layout.ports.joinService, at: node.address)
                    {
                        server = try await RotationRequestHandler(participant).listen()
                    }
                    try await continueAlone(record)
                }
            }
            if !isActive, let listening = server {
                await listening.stop(by: host.time.now + .seconds(5))
                server = nil
                try OwnedFile.remove(host.layout.rotationServiceIdentityFile)
            }
            if FileReading.exists(host.layout.peerLoginSettingsFile), let lock = NodeLock(host.layout.lockFile) {
                defer { lock.release() }
                try await PeerLoginOverride(host: host).disableIfPasswordsWork()
            }
            if let record { try await report(record) }
        } catch { logOncePerMinute("\(error)") }
        return isActive
    }

    /// Does the work that requires no request from `patroni rotate`.
    private func continueAlone(_ record: RotationRecord?) async throws(NodeError) {
        guard let state = try RotationState.read(host.layout) else { return }
        if record?.retired.contains(state.secrets.reversalID) == true {
            return try await RotationCatchUp(host: host, node: node).finishAlone(try state.reversed())
        }
        if state.completed == .stage, !state.secrets.isReversal, let record, record.inProgress == nil,
            !record.retired.contains(state.secrets.id)
        {
            return try OwnedFile.remove(host.layout.rotationStateFile)
        }
        guard record?.retired.contains(state.secrets.id) == true else {
            return try await participant.followLeaderPasswords(state)
        }
        if state.completed == state.secrets.steps(runsEtcd: node.runsEtcd).last {
            try await RotatingAgent(host: host).removeTemporarySettings()
            try OwnedFile.remove(host.layout.rotationStateFile)
        } else {
            try await RotationCatchUp(host: host, node: node).finishAlone(state)
        }
        log.info("the rotation has finished, and its stored secrets were deleted")
    }

    private func report(_ record: RotationRecord) async throws(NodeError) {
        problems = record.skipped.filter(NodeRecord.isValid(name:)).map { name in
            let finding = RotationRecord.missedRotationFinding(node: name)
            return ClusterProblem(
                .etcd, about: "rotation on \(name)", message: finding.message.withFullStop, advice: finding.hint ?? "")
        }
        // A restored DCS can lack a rotation that the nodes have begun.
        let begun = try RotationState.read(host.layout).flatMap { record.retired.contains($0.secrets.id) ? nil : $0 }
        if let kind = record.inProgress.flatMap(RotationKind.init) ?? begun?.secrets.kind {
            problems = [
                ClusterProblem(
                    .etcd, about: "rotation", message: "A credential rotation has not finished.",
                    advice: "If \(kind.command) is not running, run it again, or cancel it with --abort.")
            ]
        }
        let marker = FilePath(RotationRecord.missedRotationMarkerPath(scope: node.scope))
        if RotationCatchUp(host: host, node: node).hasRetiredCredentials(record) {
            if !record.skipped.contains(node.name), node.role != .witness {
                problems.append(
                    ClusterProblem(
                        .etcd, about: "credentials on \(node.name)",
                        message:
                            "The configuration files on \(node.name) contain credentials that a rotation has replaced.",
                        advice: """
                            If its agent is still working, put the current passwords into those files before the agent \
                            restarts.
                            """))
            }
            if !FileReading.exists(marker) { try OwnedFile.write(marker, "", for: .all) }
            return logOncePerMinute(RotationRecord.missedRotationMessage(node: node.name))
        }
        if FileReading.exists(marker) { try OwnedFile.remove(marker) }
        if record.inProgress == nil, !record.skipped.isEmpty, node.role != .witness {
            try await forgetReturnedNodes(record)
        }
    }

    /// Removes the skipped nodes that work again, or are no longer etcd members, from the record.
    private func forgetReturnedNodes(_ record: RotationRecord) async throws(NodeError) {
        let member = try LocalMember(host)
        let nodes = try await RotationPlan.clusterNodes(host, node, try await member.cluster())
        let missing = nodes.filter { !$0.isUp }.map(\.name)
        let returned = record.skipped.filter { name in
            node.runsEtcd ? !missing.contains(name) : nodes.contains { $0.name == name && $0.isUp }
        }
        if returned.isEmpty { return }
        try await member.updateRotationRecord {
            if $0.inProgress == nil { $0.skipped.removeAll(where: returned.contains) }
        }
    }

    private func logOncePerMinute(_ text: String) {
        if let lastLogged, lastLogged.text == text, host.time.now - lastLogged.at < .seconds(60) { return }
        lastLogged = (text, host.time.now)
        log.error("\(text)")
    }
}
