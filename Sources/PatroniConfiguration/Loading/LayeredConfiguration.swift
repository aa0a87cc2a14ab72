// Maintains the effective configuration: the local configuration merged over the dynamic one.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Holds the local and the dynamic configuration and the result of merging them.
package struct LayeredConfiguration: Sendable {
    /// The loader for the local configuration. Callers run the loader themselves, because loading blocks on disk I/O.
    package let loader: ConfigurationLoader
    package private(set) var localTree: JSONObject
    /// The warnings from reading the files and environment variables.
    private var loadingWarnings: [String]
    /// The dynamic configuration as last read from the DCS or from its copy in the data directory.
    package private(set) var dynamic: JSONObject
    /// The DCS version of the last accepted dynamic configuration.
    private var appliedDynamicVersion: KeyVersion?
    /// The dynamic configuration as text. It is cached because every HA cycle needs it.
    private var dynamicText: String
    package private(set) var effective: EffectiveConfiguration
    private let pathContext: PathResolutionContext
    /// The contents of patroni.dynamic.json, the copy of the dynamic configuration in the data directory, as last read
    /// or written.
    private var savedDynamicCopyText: String?
    /// When writing patroni.dynamic.json last failed. Nil after a successful write.
    package private(set) var dynamicCopyWriteFailedAt: Moment?
    /// Whether patroni.dynamic.json was ignored at startup, because it was copied from the source of this standby cluster.
    package private(set) var isDynamicCopyIgnored = false
    /// Set if only the DCS can show whether this is a standby cluster. The value is an error message with a hint.
    package private(set) var clusterRoleConflict: String?

    /// The initial dynamic configuration comes from the copy in the data directory, or otherwise from `bootstrap.dcs`
    /// (CFG-285, CFG-286).
    package init(loader: ConfigurationLoader, loaded: LocalConfiguration, at pathContext: PathResolutionContext)
        throws(ConfigurationError)
    {
        try self.init(loader: loader, loaded: loaded, at: pathContext, findCopy: Self.readDynamicCopy(in:))
    }

    /// Creates the layered configuration. `findCopy` reads the saved dynamic configuration from the data directory. To
    /// avoid recomputation, a caller can pass `alone`, the effective configuration without dynamic settings.
    package init(
        loader: ConfigurationLoader, loaded: LocalConfiguration, at pathContext: PathResolutionContext,
        alone: EffectiveConfiguration? = nil,
        findCopy: (FilePath) -> JSONObject?
    ) throws(ConfigurationError) {
        self.loader = loader
        self.pathContext = pathContext
        localTree = loaded.values
        loadingWarnings = loaded.warnings
        let first =
            if let alone { alone } else {
                try EffectiveConfiguration(local: loaded.values, dynamic: [:], at: pathContext)
            }
        let directory = first.agent.postgres.dataDirectory
        var copy = findCopy(directory)
        savedDynamicCopyText = copy?.text()
        // The saved copy normally takes precedence, because `bootstrap.dcs` still has the section after a promotion.
        if let saved = copy, let source = Self.source(in: first.agent.bootstrap?.initialDynamicConfiguration),
            source != Self.source(in: saved)
        {
            switch DataOrigin(of: directory, scope: first.agent.scope, name: first.agent.name) {
            case .copy: (copy, isDynamicCopyIgnored) = (nil, true)
            case .otherName where Self.source(in: saved) == nil:
                clusterRoleConflict = """
                    "bootstrap.dcs" defines a standby cluster, but "\(AgentFile.dynamicConfiguration.path(in: directory))" \
                    comes from a member of a primary cluster with another name. HINT: To create a standby cluster from \
                    this data, delete that file. To run a primary cluster, remove "standby_cluster" from "bootstrap.dcs".
                    """
            case .otherName, .thisMember: break
            }
        }
        dynamic = copy ?? first.agent.bootstrap?.initialDynamicConfiguration ?? [:]
        dynamicText = dynamic.text()
        effective = try EffectiveConfiguration(local: loaded.values, dynamic: dynamic, at: pathContext)
        let backup = effective.agent.backup
        if var copy, let shared = backup.shared,
            OwnershipProof(of: shared, ownerID: backup.ownerID, in: backup.workDirectory)?.exists == false
        {
            copy[BackupSettings.ownerKey] = .string(BackupSettings.unverifiedOwnerID)
            _ = try adopt(copy)
        }
    }

    package var local: AgentConfiguration { effective.agent }
    package var cluster: ClusterSettings { effective.cluster }

    /// The warnings to log at startup and on each reload.
    package var warnings: [String] {
        loadingWarnings + ConfigurationWarnings.warnings(inLocal: localTree) + effective.agent.tagWarnings
            + IgnoredSettings.warnings(inLocal: localTree, dynamic: dynamic) + dynamicWarnings + siteWarnings
    }

    private var siteWarnings: [String] {
        Site(named: SettingsReader(localTree).text("site")) == effective.agent.site
            ? [] : ["the new value of setting \"site\" takes effect when the agent is restarted"]
    }

    /// The warnings to log whenever the dynamic configuration changes.
    package var dynamicWarnings: [String] {
        effective.warnings + IgnoredSettings.warnings(inDynamic: dynamic)
            + RoleOverrides.missingListWarnings(local: localTree, dynamic: dynamic)
    }

    /// A warning if the REST API has no access control. It is logged at startup and when a reload removes the
    /// protection.
    package var unprotectedAPIWarning: String? {
        guard local.restAPI.hasNoAccessControl else { return nil }
        return """
            the REST API has no authentication: it refuses operators' requests from other hosts than the members', and \
            every user of those hosts can run commands as the agent's user through archive_command. HINT: Set \
            "restapi.authentication", "restapi.allowlist" or "restapi.verify_client".
            """
    }

    /// Applies a reloaded local configuration and returns whether it changed. If the new configuration is invalid,
    /// throws and keeps the previous one.
    package mutating func adopt(_ loaded: LocalConfiguration) throws(ConfigurationError) -> Bool {
        if loaded.values.text() == localTree.text() {
            // The values can be the result of an override that the file has now made unnecessary.
            loadingWarnings = loaded.warnings
            return false
        }
        let rotation = RotationRecord(dynamicConfiguration: dynamic)
        if rotation.hasRetired(settings: loaded.values, caCertificate: nil),
            !rotation.hasRetired(settings: localTree, caCertificate: nil)
        {
            throw ConfigurationError(
                """
                the file contains passwords that "patroni rotate" has replaced. HINT: Copy the current passwords from \
                another node, and reload again.
                """)
        }
        try replaceEffective(local: loaded.values, dynamic: dynamic)
        localTree = loaded.values
        loadingWarnings = loaded.warnings
        return true
    }

    /// Applies the dynamic configuration from the DCS. Returns false if nothing changed.
    package mutating func adopt(_ stored: StoredConfiguration) throws(ConfigurationError) -> Bool {
        if stored.version == appliedDynamicVersion, stored.values == dynamic { return false }
        let isNew = try adopt(stored.values)
        appliedDynamicVersion = stored.version
        return isNew
    }

    package mutating func adopt(_ values: JSONObject) throws(ConfigurationError) -> Bool {
        let text = values.text()
        if text == dynamicText { return false }
        try replaceEffective(local: localTree, dynamic: values)
        dynamic = values
        dynamicText = text
        return true
    }

    /// Keeps the site, because the current synchronous standbys were selected for it (NEXT-001).
    private mutating func replaceEffective(local: JSONObject, dynamic: JSONObject) throws(ConfigurationError) {
        let site = effective.agent.site
        effective = try EffectiveConfiguration(local: local, dynamic: dynamic, at: pathContext)
        effective.agent.site = site
    }

    package struct DynamicConfigurationCopy: Sendable, Equatable {
        package var path: FilePath
        package var text: String
    }

    /// The dynamic configuration to write to patroni.dynamic.json, or nil if that file is up to date. If the DCS loses
    /// the dynamic configuration, the leader restores it from that file (CFG-287, CFG-288).
    package var unsavedDynamicCopy: DynamicConfigurationCopy? {
        if dynamicText == savedDynamicCopyText { return nil }
        return DynamicConfigurationCopy(
            path: AgentFile.dynamicConfiguration.path(in: local.postgres.dataDirectory), text: dynamicText)
    }

    package mutating func recordSavedDynamicCopy(_ copy: DynamicConfigurationCopy) {
        (savedDynamicCopyText, dynamicCopyWriteFailedAt) = (copy.text, nil)
    }
    /// Records that writing patroni.dynamic.json failed. The file's contents are then treated as unknown, because a
    /// write that timed out might still complete.
    package mutating func recordDynamicCopyWriteFailure(at now: Moment) {
        (savedDynamicCopyText, dynamicCopyWriteFailedAt) = (nil, now)
    }
    /// Records that patroni.dynamic.json has to be written again, because the data directory was re-created.
    package mutating func invalidateSavedDynamicCopy() { savedDynamicCopyText = nil }

    private static func source(in dynamic: JSONObject?) -> StandbyClusterSource? {
        dynamic?["standby_cluster"]?.object.flatMap { StandbyClusterSource($0) }
    }

    private static func readDynamicCopy(in directory: FilePath) -> JSONObject? {
        guard let text = try? FileReading.text(AgentFile.dynamicConfiguration.path(in: directory)),
            let object = (try? JSON.parse(text))?.object,
            !object.isEmpty
        else { return nil }
        return object
    }
}
