// The settings, binaries and version of the local PostgreSQL server.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The current settings, binaries and version of the local PostgreSQL server. A configuration reload can change these
/// values at any `await`.
@PostgresActor
package final class LocalInstance {
    package let name: MemberName
    private let scope: String
    private let time: any TimeSource

    /// The settings with the overrides of the current role.
    package private(set) var settings: PostgresSettings
    private var baseSettings: PostgresSettings
    private var role: ServerRole?
    package private(set) var cluster: ClusterSettings
    package private(set) var binaries: PostgresBinaries
    /// The version in the format of `server_version_num`, or nil if it has yet to be determined.
    private(set) var version: Int?
    /// The host of a standby cluster's source that was compared with the data that the next clone replaces.
    private var verifiedSource: (source: StandbyClusterSource, host: ServerAddress)?
    /// The limit for `postgres --version` before a clone. It allows for a saturated disk.
    static let versionTimeout = Duration.seconds(120)
    /// Increases whenever the settings are replaced.
    private(set) var settingsRevision = 0
    /// Set while a restore is replacing the data directory, so that a missing directory is not taken for an empty one.
    private(set) var dataDirectoryObstacle: String?
    /// See ``LocalServer/memberAddresses``.
    private var memberAddresses: [IPAddress] = []
    private var walVolumeSize: UInt64?

    init(
        _ configuration: AgentConfiguration, cluster: ClusterSettings, binaries: PostgresBinaries?,
        time: any TimeSource
    ) {
        name = configuration.name
        scope = configuration.scope
        settings = configuration.postgres
        baseSettings = configuration.postgres
        self.cluster = cluster
        self.binaries =
            binaries
            ?? PostgresBinaries(
                binDirectory: configuration.postgres.binDirectory, programNames: configuration.postgres.binaryNames)
        self.time = time
    }

    /// The role that callbacks receive.
    var memberRole: MemberRole { role.flatMap { MemberRole(rawValue: $0.rawValue) } ?? .replica }

    func recordVerifiedHost(_ host: ServerAddress, of source: StandbyClusterSource) { verifiedSource = (source, host) }

    /// Returns the recorded host once, if it belongs to `source`.
    func takeVerifiedHost(of source: StandbyClusterSource) -> ServerAddress? {
        exchange(&verifiedSource, with: nil).flatMap { $0.source == source ? $0.host : nil }
    }

    package func blockDataDirectory(because reason: String) { dataDirectoryObstacle = reason }
    package func unblockDataDirectory() { dataDirectoryObstacle = nil }

    package var controlDataReader: ControlDataReader {
        ControlDataReader(dataDirectory: settings.dataDirectory, binaries: binaries, time: time)
    }

    /// Builds a ``LocalServer`` from the current settings, reading the PostgreSQL version from the data directory if it
    /// is not cached (HA-319).
    ///
    /// - Throws: If `PG_VERSION` is unreadable. The volume might not be mounted, so the caller must not write any file
    ///   (HA-390).
    package func server() async throws(JobFailure) -> LocalServer {
        let directory = settings.dataDirectory
        if version == nil {
            version = await offPool { DataDirectoryVersion.read(directory) }.map { $0 * 10000 }
        }
        guard let version else {
            throw JobFailure(
                "could not read file \"\(directory)/PG_VERSION\". HINT: Check that the data volume is mounted.")
        }
        if walVolumeSize == nil { await measureWALVolume() }
        return server(version: version)
    }

    /// Returns whether the size has changed. Small changes are ignored, because some file systems report them constantly.
    @discardableResult
    func measureWALVolume() async -> Bool {
        let directory = ServerFiles(settings).walDirectory
        guard settings.slotRetentionPercent > 0, let space = await offPool({ try? FileSystemSpace.at(directory) }),
            case let size = space.usedBytes + space.availableBytes, size > 0
        else { return false }
        if let walVolumeSize, max(size, walVolumeSize) - min(size, walVolumeSize) < walVolumeSize / 20 { return false }
        walVolumeSize = size
        return true
    }

    /// Builds a ``LocalServer`` from the current settings. Uses `version` instead of reading the PostgreSQL version from
    /// the data directory.
    func server(version: Int) -> LocalServer {
        var server = LocalServer(
            scope: scope, name: name, settings: settings, version: version, standbyCluster: cluster.standbyCluster)
        (server.memberAddresses, server.walVolumeSize) = (memberAddresses, walVolumeSize)
        return server
    }

    func update(_ settings: PostgresSettings, cluster: ClusterSettings) {
        baseSettings = settings
        self.settings = settings.applyingOverrides(for: role)
        self.cluster = cluster
        (binaries.binDirectory, binaries.programNames) = (settings.binDirectory, settings.binaryNames)
        settingsRevision += 1
    }

    /// Selects the overrides of `role`, and returns whether that has changed the settings.
    @discardableResult
    func setRole(_ role: ServerRole) -> Bool {
        let previous = self.role
        self.role = role
        guard previous.flatMap({ settings.roleOverrides[$0] }) != settings.roleOverrides[role] else { return false }
        update(baseSettings, cluster: cluster)
        return true
    }

    func recordMemberAddresses(_ addresses: [IPAddress]) { memberAddresses = addresses }

    /// Stores the version that the running server reports, which includes the minor version.
    func recordVersion(of running: RunningServer) { version = running.version }

    /// Stores the major version of the installed binaries. Call this method if the data directory does not exist yet.
    func readVersionFromBinaries() async throws(JobFailure) {
        let result: ProgramResult
        do throws(ProgramError) {
            result = try await binaries.run(.postgres, ["--version"], english: true, by: time.now + Self.versionTimeout)
        } catch { throw JobFailure("\(error). HINT: Check the setting \"postgresql.bin_dir\".") }
        guard let word = result.output.split(separator: " ").first(where: { $0.first?.isNumber == true }),
            let major = Int(word.prefix { $0.isNumber })
        else {
            throw JobFailure(
                """
                could not determine the version of "\(binaries.path(.postgres))": \(result.errorSummary). HINT: Check \
                the setting "postgresql.bin_dir".
                """
            )
        }
        if let obstacle = OldestSupportedVersion.unsupportedReason(major) { throw JobFailure(obstacle) }
        version = major * 10000
    }

    /// Runs a clone or a bootstrap, and adapts to its data. The binaries apply until the configuration is reloaded.
    func adoptDataDirectory<Value>(createdBy create: () async throws(JobFailure) -> Value)
        async throws(JobFailure) -> Value
    {
        let data = settings.dataDirectory
        let result = try await PartialRewindMarker(dataDirectory: data).remove(ifReplacedBy: create)
        invalidateVersion()
        guard settings.matchesDataVersion else { return result }
        let current = binaries.binDirectory
        binaries.binDirectory = await offPool { DataDirectoryVersion.binDirectory(like: current, for: data) } ?? current
        return result
    }

    /// Discards the cached PostgreSQL version. Call this method after the data directory has been created, replaced or
    /// removed.
    package func invalidateVersion() { version = nil }
}
