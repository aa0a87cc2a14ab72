// The secrets of a rotation, the file in which each node stores them, and the messages between the nodes.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The new credentials of one rotation.
struct RotationSecrets: Sendable, Equatable, Codable {
    var id: String
    var kind: RotationKind
    /// The fingerprint of the credentials that are being replaced.
    var replaces: String
    /// The new passwords, keyed by the raw value of ``PasswordFiles/Account``.
    var passwords: [String: String] = [:]
    var caCertificate: String?
    /// The contents of the new CA key file. A witness never receives it.
    var caKey: String?

    private enum CodingKeys: String, CodingKey {
        case id, kind, replaces, passwords
        case caCertificate = "ca_certificate"
        case caKey = "ca_key"
    }

    var rolePasswords: [String: String] { passwords.filter { $0.key != PasswordFiles.Account.restapi.rawValue } }

    static let reversalSuffix = "-abort"

    /// Whether these are the credentials from before a cancelled rotation.
    var isReversal: Bool { id.hasSuffix(Self.reversalSuffix) }
    var reversalID: String { id + Self.reversalSuffix }

    func steps(runsEtcd: Bool) -> [RotationStep] {
        RotationStep.sequence(for: kind, changesRoles: !rolePasswords.isEmpty, runsEtcd: runsEtcd)
            .filter { !isReversal || $0 != .terminateSessions }
    }
}

/// This node's part in an unfinished rotation. Every database node has all secrets, so any of them can resume it.
struct RotationState: Sendable, Equatable, Codable {
    var secrets: RotationSecrets
    var completed = RotationStep.stage
    /// The credentials from before the rotation, which are kept until it has finished on all nodes.
    var previousPasswords: [String: String] = [:]
    var previousCAKey: String?
    var previousCACertificate: String?
    /// The new private key of a witness, and the certificate signing request for it.
    var witnessKey: String?
    var witnessRequest: String?

    private enum CodingKeys: String, CodingKey {
        case secrets, completed
        case previousPasswords = "previous_passwords"
        case previousCAKey = "previous_ca_key"
        case previousCACertificate = "previous_ca_certificate"
        case witnessKey = "witness_key"
        case witnessRequest = "witness_request"
    }

    /// Returns the rotation that leads back to the previous credentials. It can start at any step of this one.
    func reversed() throws(NodeError) -> RotationState {
        guard secrets.kind != .ca || previousCACertificate != nil else {
            throw NodeError(
                "cannot cancel a CA rotation that an earlier release has started\nHINT: Finish it with \(secrets.kind.command).",
                isPermanent: true)
        }
        let current = previousPasswords.merging(secrets.passwords) { $1 }
        let back = RotationSecrets(
            id: secrets.reversalID, kind: secrets.kind,
            replaces: secrets.caCertificate.map(RotationRecord.fingerprint(ofCA:))
                ?? RotationRecord.fingerprint(ofPasswords: current),
            passwords: previousPasswords.filter { secrets.passwords[$0.key] != nil },
            caCertificate: previousCACertificate, caKey: previousCAKey)
        return RotationState(
            secrets: back, previousPasswords: current, witnessKey: witnessKey, witnessRequest: witnessRequest)
    }

    static func read(_ layout: NodeLayout) throws(NodeError) -> RotationState? {
        guard FileReading.exists(layout.rotationStateFile) else { return nil }
        guard let state = try? JSON.parse(try OwnedFile.read(layout.rotationStateFile)).decoded(Self.self) else {
            throw NodeError("could not read \"\(layout.rotationStateFile)\": the file is unreadable or corrupt")
        }
        return state
    }

    func write(_ layout: NodeLayout) throws(NodeError) {
        try OwnedFile.write(
            layout.rotationStateFile, try NodeError.catching { try JSON(encoding: self).text() } + "\n", for: .owner)
    }
}

/// A request from `patroni rotate` to one node. Without a step, it only queries the node's status.
struct RotationRequest: Sendable, Codable {
    /// The name of the node, so that a signed request is not valid for any other node.
    var recipient: String
    var rotationID: String
    var step: RotationStep?
    /// Sent with ``RotationStep/stage``.
    var secrets: RotationSecrets?
    /// Sent to a witness with ``RotationStep/replaceCertificates``.
    var witnessCertificate: String?
    var participants: [String] = []
    var skipped: [String] = []
    /// All IP addresses of the participants.
    var addresses: [String] = []
    var allowsEtcdOutage = false

    private enum CodingKeys: String, CodingKey {
        case recipient, step, secrets, participants, skipped, addresses
        case rotationID = "rotation_id"
        case witnessCertificate = "witness_certificate"
        case allowsEtcdOutage = "allows_etcd_outage"
    }
}

/// A node's response. It never contains a secret, because a removed node can still sign requests with the old CA key.
struct RotationStatus: Sendable, Codable {
    var rotationID: String?
    var completed: RotationStep?
    var isCommandRunning: Bool
    var addresses: [String]
    var witnessRequest: String?
    var certificateExpirySeconds: Int64

    private enum CodingKeys: String, CodingKey {
        case completed, addresses
        case rotationID = "rotation_id"
        case isCommandRunning = "command_running"
        case witnessRequest = "witness_request"
        case certificateExpirySeconds = "certificate_expiry"
    }
}

extension NodeLayout {
    var rotationStateFile: FilePath { stateDirectory.appending("rotation.json") }
    /// The lock that `patroni rotate` holds. It cannot hold the node's lock, which patroni-care needs for each step.
    var rotationLockFile: FilePath { stateDirectory.appending("rotation.lock") }
    /// Exists while `patroni join` is installing the credentials of a missed rotation.
    var catchUpMarkerFile: FilePath { stateDirectory.appending("catch-up-pending") }
    /// The agent's temporary settings during a rotation.
    var rotationSettingsFile: FilePath { configurationDirectory.appending("zz-rotation.yml") }
    var peerLoginSettingsFile: FilePath { configurationDirectory.appending("zz-peer-login.yml") }
    var rotationServiceIdentityFile: FilePath { root.appending("run/patroni-care/rotation.pem") }
}
