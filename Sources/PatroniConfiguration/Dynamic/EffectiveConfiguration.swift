// The settings in force: built-in defaults < dynamic < file < environment (CFG-013).

import PatroniClusterModel
import PatroniSupport

/// The local and the dynamic configuration, merged, checked and typed.
package struct EffectiveConfiguration: Sendable, Equatable {
    package var agent: AgentConfiguration
    package var cluster: ClusterSettings
    /// For the agent's log, in order.
    package var warnings: [String]

    /// Throws when the dynamic configuration has to be refused as a whole, or the local one is wrong; the caller keeps
    /// the settings in force then.
    package init(local: JSONObject, dynamic: JSONObject, at place: ProcessPlace? = nil) throws(ConfigurationError) {
        let shared = try DynamicSettings(dynamic)
        cluster = shared.settings
        warnings = shared.warnings
        agent = try AgentConfiguration(local: local, dynamic: dynamic, at: place)
        readLocalRewindSettings(LegacyForms.rewritten(local))
    }

    /// These settings belong to `postgresql`, where the local file overrules the store (CFG-016).
    private mutating func readLocalRewindSettings(_ local: JSONObject) {
        func flag(_ key: String) -> Bool? { local.value("postgresql.\(key)").flatMap(Tags.truth) }
        cluster.usePgRewind = flag("use_pg_rewind") ?? cluster.usePgRewind
        cluster.removeDataDirectoryOnRewindFailure =
            flag("remove_data_directory_on_rewind_failure") ?? cluster.removeDataDirectoryOnRewindFailure
        cluster.removeDataDirectoryOnDivergedTimelines =
            flag("remove_data_directory_on_diverged_timelines") ?? cluster.removeDataDirectoryOnDivergedTimelines
    }
}

extension ClusterSettings {
    /// The settings without warnings; defaults where the whole object has to be refused.
    package init(dynamic: JSONObject) {
        self = (try? DynamicSettings(dynamic))?.settings ?? ClusterSettings()
    }
}
