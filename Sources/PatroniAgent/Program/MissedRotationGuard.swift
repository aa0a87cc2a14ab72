// Keeps a member that has missed `patroni rotate` out of the cluster.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Makes DCS reads fail on a member whose credentials have been replaced. Such a member could not replicate or
/// respond to heartbeats, and its promotion could make the old passwords valid again.
actor MissedRotationGuard {
    private let name: MemberName
    private let marker: FilePath
    private let loader: ConfigurationLoader
    /// The retired credentials that the configuration files were last compared with.
    private var comparedWith: [String] = []
    /// Stays true until the agent restarts, because new credentials on disk are not in use before then.
    private var hasMissedRotation = false
    /// Whether this agent has been a working member. A DCS error is then an outage, whatever its files contain.
    private var hasPassedCheck = false

    init(name: MemberName, scope: String, loader: ConfigurationLoader) {
        (self.name, self.loader) = (name, loader)
        marker = FilePath(RotationRecord.missedRotationMarkerPath(scope: scope))
    }

    /// Throws if this member must stay out of `cluster`. The leader is exempt, so that restoring an old configuration
    /// file cannot demote the primary.
    func check(_ cluster: Cluster, by deadline: Moment) async throws(DCSError) {
        let record = RotationRecord(dynamicConfiguration: cluster.configuration?.values)
        hasPassedCheck = cluster.leaderName == name
        if hasPassedCheck { return }
        if record.excludes(name.text) {
            throw DCSError(
                .excluded,
                """
                a credential rotation is in progress without \(name), which therefore stays out of the cluster. HINT: \
                Wait for "patroni rotate" to finish. If it was interrupted, run it again.
                """)
        }
        if !hasMissedRotation, record.retired != comparedWith,
            let isRetired = await offPool(by: deadline, { [loader] in Self.hasRetiredCredentials(record, loader) })
        {
            (hasMissedRotation, comparedWith) = (isRetired, record.retired)
        }
        if hasMissedRotation { throw DCSError(.excluded, RotationRecord.missedRotationMessage(node: name.text)) }
        hasPassedCheck = true
    }

    /// Adds instructions to a DCS error if patroni-care has detected a missed rotation. The marker file is on tmpfs, so
    /// the check does not block.
    func explaining(_ error: DCSError) -> DCSError {
        guard FileReading.exists(marker) else { return error }
        return DCSError(
            hasPassedCheck ? error.kind : .excluded,
            "\(RotationRecord.missedRotationMessage(node: name.text)) (\(error))")
    }

    private static func hasRetiredCredentials(_ record: RotationRecord, _ loader: ConfigurationLoader) -> Bool {
        let settings = try? loader.load().values
        let caCertificate = settings?["ctl"]?["cacert"]?.string.flatMap { try? FileReading.text(FilePath($0)) }
        return record.hasRetired(settings: settings, caCertificate: caCertificate)
    }
}
