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
struct SystemHost: AgentHost {
    private(set) var serviceReporter: ServiceStatusReporter?
    private(set) var clients: AuthenticatedClients?
    private(set) var time: any TimeSource = SystemClock()

    /// The clients that authenticate to the DCS or to other members.
    struct AuthenticatedClients: Sendable {
        let dcs: any DCSClient
        let groups: (any CitusGroupReader)?
        let members: MemberClient
    }

    func notifyServiceManager(of phase: ServicePhase) { serviceReporter?.enter(phase) }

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
        return result ?? "the disk write timed out"
    }

    /// Returns nil if the file is missing or its directory is inaccessible.
    private func loadState<State>(
        from path: FilePath, parse: (String) throws(MalformedStateError) -> State?
    ) async throws(FileError) -> State? {
        let text = try await offPool { () throws(FileError) in
            FileReading.exists(path) ? try FileReading.text(path) : nil
        }
        guard let text else { return nil }
        do { return try parse(text) } catch { throw FileError("read", path, .damaged) }
    }

    func saveDynamicConfiguration(
        _ copy: LayeredConfiguration.DynamicConfigurationCopy, by deadline: Moment, time: any TimeSource
    ) async -> String? {
        await write(copy.path, copy.text, by: deadline, time: time)
    }

    private static func sealFile(_ directory: FilePath) -> FilePath { AgentFile.seal.path(in: directory) }

    func save(
        _ seal: Seal, of member: MemberName, in directory: FilePath, by deadline: Moment, time: any TimeSource
    ) async -> String? {
        await write(Self.sealFile(directory), seal.serialized(for: member), by: deadline, time: time)
    }

    func loadSeal(of member: MemberName, in directory: FilePath) async throws(FileError) -> Seal? {
        do {
            return try await loadState(from: Self.sealFile(directory)) { text throws(MalformedStateError) in
                try Seal(text, of: member)
            }
        } catch {
            // A promotion makes every earlier seal obsolete.
            guard await offPool({ FileReading.exists(directory.appending("standby.signal")) }) else { return nil }
            throw error
        }
    }

    private static func lastSeenDCSStateFile(_ directory: FilePath) -> FilePath {
        AgentFile.lastSeenDCSState.path(in: directory)
    }

    func saveLastSeenDCSState(_ text: String, in directory: FilePath, by deadline: Moment, time: any TimeSource) async
        -> String?
    {
        await write(Self.lastSeenDCSStateFile(directory), text, by: deadline, time: time)
    }

    func loadLastSeenDCSState(of owner: String, in directory: FilePath) async throws(FileError) -> LastSeenDCSState? {
        try await loadState(from: Self.lastSeenDCSStateFile(directory)) { text throws(MalformedStateError) in
            try LastSeenDCSState(text, of: owner)
        }
    }

    private static func otherMembersMarkerFile(_ directory: FilePath) -> FilePath {
        AgentFile.otherMembers.path(in: directory)
    }

    func recordClusterHasHadOtherMembers(in directory: FilePath, by deadline: Moment, time: any TimeSource) async
        -> String?
    {
        await write(
            Self.otherMembersMarkerFile(directory),
            "This file records that the cluster has had other members. Those members might return and be promoted.\n",
            by: deadline, time: time)
    }

    /// Returns whether a marker file in the data directory records that this cluster has had other members. If the disk
    /// does not respond, the result is true.
    func hasHadOtherMembers(in directory: FilePath) async -> Bool {
        await offPool(by: time.now + .seconds(1), time: time) {
            FileReading.exists(Self.otherMembersMarkerFile(directory))
        }
            ?? true
    }

    func recordExitWithoutPromise(of member: MemberName, in directory: FilePath) async {
        // A file would keep initdb from using an empty directory.
        let hasData = await offPool(by: time.now + .seconds(1), time: time) {
            FileReading.exists(directory.appending("postmaster.opts"))
        }
        guard hasData == true else { return }
        _ = await write(
            AgentFile.noFailsafePromise.path(in: directory), member.text, by: time.now + .seconds(1), time: time)
    }

    func takeRecordOfExitWithoutPromise(of member: MemberName, in directory: FilePath) async -> Bool {
        let path = AgentFile.noFailsafePromise.path(in: directory)
        return await offPool {
            guard let stamp = FileStamp(path), let name = try? FileReading.text(path),
                (try? DurableFile.remove(path)) != nil, (try? DurableFile.syncDirectory(directory)) != nil
            else { return false }
            // Patroni and earlier releases leave the file in place, but they start PostgreSQL.
            return name == member.text
                && FileStamp(directory.appending("postmaster.opts"))?.isNewer(than: stamp) == false
        }
    }

    func configureLog(_ options: LogOptions) { LogSystem.configure(options) }
    var logBacklog: LogBacklog { LogSystem.backlog }

    func updateCredentials(_ configuration: AgentConfiguration) {
        guard let clients else { return }
        Task {
            let log = Logger(label: "patroni")
            let end = time.now + .seconds(10)
            if let problem = await DCSFactory.reloadCredentials(of: clients.dcs, configuration.dcs, by: end) {
                log.error("could not apply the new DCS credentials: \(problem)")
            }
            if let groups = clients.groups {
                _ = await DCSFactory.reloadCredentials(of: groups, configuration.dcs, by: end)
            }
            do throws(HTTPFailure) { try await clients.members.reload(configuration.apiClient) } catch {
                log.error(
                    """
                    could not apply the new "ctl" settings, so the previous REST API client credentials remain in \
                    use: \(error)
                    """
                )
            }
        }
    }
}
