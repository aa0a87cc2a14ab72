// The HA loop's interface to the host: configuration files, persistent state and logging.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The files and log of one agent. The simulator provides its own implementation.
package protocol AgentHost: Sendable {
    func load(_ loader: ConfigurationLoader) async throws(ConfigurationError) -> LocalConfiguration
    /// Saves the dynamic configuration next to the data. Returns an error message if that fails.
    func saveDynamicConfiguration(
        _ copy: LayeredConfiguration.DynamicConfigurationCopy, by deadline: Moment, time: any TimeSource
    ) async -> String?
    /// Saves a standby's seal (its commitment to receive no more WAL from a failed leader) next to the data. Returns an
    /// error message if that fails.
    func save(_ seal: Seal, of member: MemberName, in directory: FilePath, by deadline: Moment, time: any TimeSource)
        async
        -> String?
    /// Waits for the disk without a timeout, and throws if a standby's saved seal cannot be read.
    func loadSeal(of member: MemberName, in directory: FilePath) async throws(FileError) -> Seal?
    /// Saves the lease so that it survives an agent restart, or removes the saved lease if `lease` is nil. Returns
    /// false if that fails.
    func save(_ lease: PersistedLease?, in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> Bool
    /// Waits for the disk without a timeout, because a file that is taken as missing is not removed when its lease ends
    /// early.
    func loadLease(of member: MemberName, in directory: FilePath) async -> PersistedLease?
    /// Saves the text of the last seen DCS state next to the data. Returns an error message if that fails.
    func saveLastSeenDCSState(_ text: String, in directory: FilePath, by deadline: Moment, time: any TimeSource) async
        -> String?
    /// Waits for the disk without a timeout, and throws if a saved state cannot be read.
    func loadLastSeenDCSState(of owner: String, in directory: FilePath) async throws(FileError) -> LastSeenDCSState?
    /// Records on disk, next to the data, that the cluster has had other members. Returns an error message if that
    /// fails.
    func recordClusterHasHadOtherMembers(in directory: FilePath, by deadline: Moment, time: any TimeSource) async
        -> String?
    func hasHadOtherMembers(in directory: FilePath) async -> Bool
    /// Records for the member's next agent process that this one has exited without a failsafe promise.
    func recordExitWithoutPromise(of member: MemberName, in directory: FilePath) async
    /// Returns whether that record exists and has been deleted durably, so that it cannot outlive a new promise.
    func takeRecordOfExitWithoutPromise(of member: MemberName, in directory: FilePath) async -> Bool
    func configureLog(_ options: LogOptions)
    var logBacklog: LogBacklog { get }
    /// Notifies the service manager of the new phase, without blocking.
    func notifyServiceManager(of phase: ServicePhase)
    /// Updates the credentials for the DCS and the other members from the configuration, without blocking.
    func updateCredentials(_ configuration: AgentConfiguration)
}

/// The agent's lifecycle phase, as reported to a service manager.
package enum ServicePhase: Sendable {
    case starting, running, reloading, stopping
}

/// Receives an agent's decisions and lease changes as they happen, for flight records and the simulator's invariant
/// checks.
package protocol AgentObserver: Sendable {
    func didDecide(_ verdict: RuleVerdict, in cycle: DecisionCycle)
    func didUpdateLease(to lease: Lease)
}
