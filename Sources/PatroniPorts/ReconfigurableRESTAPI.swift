// The interface through which the HA loop reconfigures the REST API.

import PatroniConfiguration

/// The REST API, as the HA loop uses it.
package protocol ReconfigurableRESTAPI: Sendable {
    /// Applies changed settings, and reloads certificates that were replaced in place. On failure, the API keeps its
    /// old settings and the error message is returned.
    func reconfigure(_ settings: RestAPISettings) async -> String?
}
