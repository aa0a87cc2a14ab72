// The effective settings. In increasing precedence, they come from built-in defaults, the dynamic configuration, the
// file and the environment (CFG-013).

import PatroniClusterModel
import PatroniSupport

/// The local and the dynamic configuration, merged, checked and typed.
package struct EffectiveConfiguration: Sendable, Equatable {
    package var agent: AgentConfiguration
    package var cluster: ClusterSettings
    /// The warnings to log, in order.
    package var warnings: [String]

    /// Throws if the dynamic configuration must be rejected entirely or the local one is invalid. The caller then keeps
    /// its current settings.
    package init(local: JSONObject, dynamic: JSONObject, at place: PathResolutionContext? = nil)
        throws(ConfigurationError)
    {
        let shared = try DynamicSettings(dynamic)
        cluster = shared.settings
        warnings = shared.warnings
        agent = try AgentConfiguration(local: local, dynamic: dynamic, at: place)
        readLocalRewindSettings(LegacyConfigurationSyntax.convertedToCurrentSyntax(local))
    }

    /// Applies the local values of the pg_rewind settings. They belong to the `postgresql` section, in which the local
    /// file overrides the dynamic configuration (CFG-016).
    private mutating func readLocalRewindSettings(_ local: JSONObject) {
        func flag(_ key: String) -> Bool? { local.value("postgresql.\(key)").flatMap(Tags.parseBoolean) }
        cluster.usePgRewind = flag("use_pg_rewind") ?? cluster.usePgRewind
        cluster.removeDataDirectoryOnRewindFailure =
            flag("remove_data_directory_on_rewind_failure") ?? cluster.removeDataDirectoryOnRewindFailure
        cluster.removeDataDirectoryOnDivergedTimelines =
            flag("remove_data_directory_on_diverged_timelines") ?? cluster.removeDataDirectoryOnDivergedTimelines
    }
}

extension ClusterSettings {
    /// Parses the settings and discards warnings. Uses the defaults if the whole configuration is rejected.
    package init(dynamic: JSONObject) {
        self = (try? DynamicSettings(dynamic))?.settings ?? ClusterSettings()
    }
}
