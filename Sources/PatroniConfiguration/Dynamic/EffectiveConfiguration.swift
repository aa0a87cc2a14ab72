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

    /// Merges the local and the dynamic configuration. Throws if the local configuration is invalid or if the whole
    /// dynamic configuration must be rejected. The caller then keeps its current settings.
    package init(local: JSONObject, dynamic: JSONObject, at pathContext: PathResolutionContext? = nil)
        throws(ConfigurationError)
    {
        let shared = try DynamicSettings(dynamic)
        cluster = shared.settings
        warnings = shared.warnings
        agent = try AgentConfiguration(local: local, dynamic: dynamic, at: pathContext)
        readLocalRewindSettings(LegacyConfigurationSyntax.convertedToCurrentSyntax(local))
    }

    /// Overrides the pg_rewind settings with the values from the local configuration. These settings are in the
    /// `postgresql` section, where local values take precedence over dynamic values (CFG-016).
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
