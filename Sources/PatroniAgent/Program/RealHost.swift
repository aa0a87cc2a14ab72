// Gives the HA loop access to the host's files and to the agent's log.

import Logging
import PatroniAPI
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniHA
import PatroniHTTP
import PatroniMembers
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// The production implementation of `AgentHost`. The simulator has its own.
struct RealHost: AgentHost {
    private(set) var reports: ServiceReports?
    private(set) var access: Access?

    /// The clients that authenticate to the DCS or to other members.
    struct Access: Sendable {
        let store: any ConfigurationStore
        let groups: (any GroupStore)?
        let members: MemberClient
    }

    func enter(_ phase: ServicePhase) { reports?.enter(phase) }

    func load(_ loader: ConfigurationLoader) async throws(ConfigurationError) -> LocalConfiguration {
        try await offPool { () throws(ConfigurationError) in try loader.load() }
    }

    /// Writes a file with a deadline, so that a hanging disk cannot block the HA cycle. Returns an error message on
    /// failure.
    private func write(_ path: FilePath, _ text: String, by deadline: Moment, time: any TimeSource) async -> String? {
        let result = await offPool(by: deadline, time: time) { () -> String? in
            do throws(FileError) { try AtomicFile.write(path, text, mode: GroupAccess.fileMode(for: path)) } catch {
                return "\(error)"
            }
            return nil
        }
        return result ?? "the disk doesn't answer"
    }

    func remember(_ copy: ConfigurationKeeper.Copy, by deadline: Moment, time: any TimeSource) async -> String? {
        await write(copy.path, copy.text, by: deadline, time: time)
    }

    private static func sealFile(_ directory: FilePath) -> FilePath { directory.appending("patroni.seal") }

    func keep(
        _ seal: Seal, of member: MemberName, in directory: FilePath, by deadline: Moment, time: any TimeSource
    ) async -> String? {
        await write(Self.sealFile(directory), seal.text(of: member), by: deadline, time: time)
    }

    func keptSeal(of member: MemberName, in directory: FilePath) async -> Seal? {
        let text = await offPool(by: SystemTime().now + .seconds(1)) { try? FileReading.text(Self.sealFile(directory)) }
        return (text ?? nil).flatMap { Seal($0, of: member) }
    }

    private static func othersFile(_ directory: FilePath) -> FilePath { directory.appending("patroni.others") }

    func noteOthers(in directory: FilePath, by deadline: Moment, time: any TimeSource) async -> String? {
        await write(
            Self.othersFile(directory),
            "This server's cluster has had other members, who may come back and take over.\n",
            by: deadline, time: time)
    }

    /// If the disk does not respond, the cluster is assumed to have had other members.
    func hasHadOthers(in directory: FilePath) async -> Bool {
        await offPool(by: SystemTime().now + .seconds(1)) { FileReading.exists(Self.othersFile(directory)) } ?? true
    }

    func configureLog(_ options: LogOptions) { LogSystem.configure(options) }
    var logBacklog: LogBacklog { LogSystem.backlog }

    func renewLogins(_ configuration: AgentConfiguration) {
        guard let access else { return }
        Task {
            let log = Logger(label: "patroni")
            let end = SystemTime().now + .seconds(10)
            if let problem = await StoreFactory.renewLogin(of: access.store, configuration.store, by: end) {
                log.error("the store's new login: \(problem)")
            }
            if let groups = access.groups {
                _ = await StoreFactory.renewLogin(of: groups, configuration.store, by: end)
            }
            do throws(HTTPFailure) { try await access.members.follow(configuration.control) } catch {
                log.error("ctl keeps its old login: \(error)")
            }
        }
    }
}
