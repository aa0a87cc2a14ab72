// The configuration in effect: the local configuration file combined with the dynamic configuration.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Validates and adopts changes to both sources. ``ConfigurationApplier`` passes the result on to the rest of the agent.
final class ActiveConfiguration {
    private(set) var keeper: LayeredConfiguration

    private let host: any AgentHost
    private let time: any TimeSource
    private let log: Logger

    init(keeper: LayeredConfiguration, host: any AgentHost, time: any TimeSource, log: Logger) {
        self.host = host
        self.time = time
        self.log = log
        self.keeper = keeper
    }

    var name: MemberName { keeper.effective.agent.name }
    var local: AgentConfiguration { keeper.effective.agent }
    var settings: ClusterSettings { keeper.effective.cluster }

    /// Adopts the dynamic configuration and returns whether it has changed. An invalid configuration is rejected as a whole
    /// (HA-020, CFG-019).
    func adopt(_ stored: StoredConfiguration) -> Bool {
        do throws(ConfigurationError) { return try keeper.adopt(stored) } catch {
            log.error("the dynamic configuration in the store is refused, the last good one stays: \(error)")
            return false
        }
    }

    /// Reads the configuration file again and adopts it if it is valid. Returns the cluster settings that it has replaced.
    func reloadFile() async -> ClusterSettings {
        let wasOpen = keeper.unprotectedAPIWarning != nil
        var previous: ClusterSettings?
        do throws(ConfigurationError) {
            let loaded = try await host.load(keeper.loader)
            previous = settings
            if try keeper.adopt(loaded) {
                log.info("Reloading local configuration.")
            } else {
                log.info("No local configuration items changed.")
            }
        } catch {
            log.error("the configuration file is refused, the old configuration stays: \(error)")
        }
        if !wasOpen, let warning = keeper.unprotectedAPIWarning { log.warning("\(warning)") }
        return previous ?? settings
    }

    /// Returns whether ``reloadFile()`` would change the section `postgresql`.
    func hasUnloadedPostgresChanges() async throws(ConfigurationError) -> Bool {
        let loaded = try await host.load(keeper.loader)
        var reloaded = keeper
        _ = try reloaded.adopt(loaded)
        return reloaded.local.postgres != local.postgres
    }

    /// Writes the dynamic configuration to the data directory if it has changed. A failed write is logged once and retried every
    /// `loop_wait`.
    func saveDynamicCopy() async {
        guard let copy = keeper.unsavedCopy else { return }
        let failedAt = keeper.copyFailedAt
        if let failedAt, time.now < failedAt + settings.loopWait { return }
        if let error = await host.saveDynamicConfiguration(copy, by: time.now + .seconds(1), time: time) {
            keeper.recordCopyFailure(at: time.now)
            if failedAt == nil { log.warning("could not write \"\(copy.path)\", will retry: \(error)") }
        } else {
            keeper.recordSavedCopy(copy)
            if failedAt != nil { log.info("wrote \"\(copy.path)\"") }
        }
    }

    /// Makes the next ``saveDynamicCopy()`` write the file even if the configuration is unchanged.
    func invalidateDynamicCopy() { keeper.invalidateSavedCopy() }
}
