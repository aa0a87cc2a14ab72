// What is in force: the local file laid over what the cluster has agreed on.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Holds both halves of the configuration and what they make together.
package struct ConfigurationKeeper: Sendable {
    /// Reading blocks on the disk, so it is not done here.
    package let loader: ConfigurationLoader
    package private(set) var tree: JSONObject
    /// What had to be said about files and variables while they were read.
    private var loadingWarnings: [String]
    /// The cluster's half as last seen in the store, or as remembered from there.
    package private(set) var dynamic: JSONObject
    /// The version under which the store last had an acceptable one.
    private var adoptedVersion: KeyVersion?
    /// The same as text, made once: every turn asks for it.
    private var dynamicText: String
    package private(set) var effective: EffectiveConfiguration
    private let place: ProcessPlace
    /// The copy in the data directory, as last read or written.
    private var remembered: String?
    /// When writing the copy last failed. Nil after a successful write.
    package private(set) var copyFailedAt: Moment?

    /// The cluster's half comes from the copy in the data directory, else from `bootstrap.dcs` (CFG-285, CFG-286).
    package init(loader: ConfigurationLoader, loaded: LocalConfiguration, at place: ProcessPlace)
        throws(ConfigurationError)
    {
        try self.init(loader: loader, loaded: loaded, at: place, findCopy: Self.copy(in:))
    }

    /// With another way to find the copy in the data directory. `alone`: what the file says by itself, if that is known.
    package init(
        loader: ConfigurationLoader, loaded: LocalConfiguration, at place: ProcessPlace,
        alone: EffectiveConfiguration? = nil,
        findCopy: (FilePath) -> JSONObject?
    ) throws(ConfigurationError) {
        self.loader = loader
        self.place = place
        tree = loaded.values
        loadingWarnings = loaded.warnings
        let first =
            if let alone { alone } else { try EffectiveConfiguration(local: loaded.values, dynamic: [:], at: place) }
        let copy = findCopy(first.agent.postgres.dataDirectory)
        remembered = copy?.text()
        dynamic = copy ?? first.agent.bootstrap?.dcs ?? [:]
        dynamicText = dynamic.text()
        effective = try EffectiveConfiguration(local: loaded.values, dynamic: dynamic, at: place)
    }

    package var local: AgentConfiguration { effective.agent }
    package var cluster: ClusterSettings { effective.cluster }

    /// Logged at the start and at each reload.
    package var warnings: [String] {
        loadingWarnings + Hindrances.inFile(tree) + effective.agent.tagWarnings
            + IgnoredSettings.inFile(tree, dynamic: dynamic) + sharedWarnings
    }

    /// Logged whenever the dynamic configuration has changed.
    package var sharedWarnings: [String] { effective.warnings + IgnoredSettings.shared(dynamic) }

    /// The warning that the REST API lets every client change things, at the start and when a reload brings it about; else nil.
    package var openness: String? {
        let api = local.restAPI
        if !api.isOpenToAll { return nil }
        return
            "the REST API asks for no login: any client that reaches \(api.listen) can change the configuration, and run"
            + " commands as this user by archive_command. Set restapi.authentication, restapi.allowlist or"
            + " restapi.verify_client"
    }

    /// Takes over what the local file says now; false when nothing changed. A faulty file leaves the old configuration in force.
    package mutating func adopt(_ loaded: LocalConfiguration) throws(ConfigurationError) -> Bool {
        if loaded.values.text() == tree.text() { return false }
        effective = try EffectiveConfiguration(local: loaded.values, dynamic: dynamic, at: place)
        tree = loaded.values
        loadingWarnings = loaded.warnings
        return true
    }

    /// Takes over what the store says now; false when nothing changed.
    package mutating func adopt(_ stored: StoredConfiguration) throws(ConfigurationError) -> Bool {
        if stored.version == adoptedVersion, stored.values == dynamic { return false }
        let isNew = try adopt(stored.values)
        adoptedVersion = stored.version
        return isNew
    }

    package mutating func adopt(_ values: JSONObject) throws(ConfigurationError) -> Bool {
        let text = values.text()
        if text == dynamicText { return false }
        effective = try EffectiveConfiguration(local: tree, dynamic: values, at: place)
        dynamic = values
        dynamicText = text
        return true
    }

    package struct Copy: Sendable, Equatable {
        package var path: FilePath
        package var text: String
    }

    /// A copy to be kept beside the data: a leader puts it back when the store has lost it (CFG-287, CFG-288). Nil when
    /// it is there already.
    package var copyToRemember: Copy? {
        if dynamicText == remembered { return nil }
        return Copy(path: local.postgres.dataDirectory.appending(Self.fileName), text: dynamicText)
    }

    package mutating func remembered(_ copy: Copy) { (remembered, copyFailedAt) = (copy.text, nil) }
    /// A write that timed out might still complete, so the content of the file is unknown.
    package mutating func recordCopyFailure(at now: Moment) { (remembered, copyFailedAt) = (nil, now) }
    /// The data directory was made anew.
    package mutating func forgetCopy() { remembered = nil }

    private static let fileName = "patroni.dynamic.json"

    private static func copy(in directory: FilePath) -> JSONObject? {
        guard let text = try? FileReading.text(directory.appending(fileName)),
            let object = (try? JSON.parse(text))?.object,
            !object.isEmpty
        else { return nil }
        return object
    }
}
