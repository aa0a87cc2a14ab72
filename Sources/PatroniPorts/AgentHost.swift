// What else the loop touches: the configuration's files and the agent's log.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Files and log of one agent; a simulator has its own.
package protocol AgentHost: Sendable {
    func load(_ loader: ConfigurationLoader) async throws(ConfigurationError) -> LocalConfiguration
    /// Keeps the dynamic configuration beside the data; the problem when it could not.
    func remember(_ copy: ConfigurationKeeper.Copy, by deadline: Moment, time: any TimeSource) async -> String?
    /// Keeps a standby's seal beside the data; the problem when it could not.
    func keep(_ seal: Seal, of member: MemberName, in directory: FilePath, by deadline: Moment, time: any TimeSource)
        async
        -> String?
    func keptSeal(of member: MemberName, in directory: FilePath) async -> Seal?
    /// Keeps the lease for this member's next agent; nil removes the note. False when that could not be done.
    func keep(_ note: LeaseNote?, in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> Bool
    func keptLease(of member: MemberName, in directory: FilePath) async -> LeaseNote?
    /// That this cluster has had other members, kept beside the data; the problem when it could not.
    func noteOthers(in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> String?
    func hasHadOthers(in directory: FilePath) async -> Bool
    func configureLog(_ options: LogOptions)
    var logBacklog: LogBacklog { get }
    /// Tells the service manager. Does not wait.
    func enter(_ phase: ServicePhase)
    /// Renews the logins to the store and to the other members as the configuration says now. Does not wait.
    func renewLogins(_ configuration: AgentConfiguration)
}

/// Where the program is in its life, as a service manager sees it.
package enum ServicePhase: Sendable {
    case starting, running, reloading, stopping
}

/// Sees what an agent decides and believes, at the moment when it does. For records and for the simulator's checks.
package protocol AgentWitness: Sendable {
    func decided(_ verdict: Verdict, in turn: Turn)
    func believes(in lease: Lease)
}
