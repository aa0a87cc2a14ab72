// Checks that the control file and the certificates are usable, that TLS connections verify the server, and that the
// configuration directory exists or can be created.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

extension Preflight {
    /// Checks the control file, which PostgreSQL reads at every start. Returns nil if there is no data directory yet.
    func controlDataFinding() async -> PreflightFinding? {
        let name = "control data"
        switch await controlDataReader.inspect(by: time.now + .seconds(5)) {
        case .empty: return nil
        case .inaccessible(let reason):
            let file = postgresSettings.dataDirectory.appending("global/pg_control")
            // An inaccessible data directory is reported by the check "data directory".
            guard await offPool({ FileReading.exists(file) }) else { return nil }
            return PreflightFinding(
                name, .failure, reason,
                remedy: """
                    Change the owner of "\(file)" to UID \(SystemInfo.userID) and its mode to 0600. The data \
                    directory does not need to be reinitialized.
                    """
            )
        case .initialized(let control): return .ok(name, control.state.rawValue)
        case .systemIdentifierUnreadable(let reason):
            return PreflightFinding(
                name, .failure, reason,
                remedy: """
                    PostgreSQL cannot start with this control file. Run "patronictl reinit \
                    \(localConfiguration.scope) \(localConfiguration.name)" to reinitialize the member. If the \
                    cluster has no leader, restore from a backup.
                    """
            )
        }
    }

    /// The finding for `config_dir`, or nil if the configuration is in the data directory. This property performs
    /// blocking disk I/O.
    var configurationDirectoryFinding: PreflightFinding? {
        let directory = postgresSettings.configDirectory
        if directory == postgresSettings.dataDirectory { return nil }
        guard FileReading.exists(directory) else {
            // The agent creates the directory and populates it from the data directory.
            let parent = Self.nearestExistingPath(directory)
            if (try? FileReading.kind(parent)) == .directory, SystemInfo.isWritable(parent) {
                return .ok("config_dir", "\"\(directory)\" will be created")
            }
            return PreflightFinding(
                "config_dir", .failure, "\"\(directory)\" does not exist and cannot be created",
                remedy: """
                    Create the directory with UID \(SystemInfo.userID) as its owner, or correct \
                    "postgresql.config_dir".
                    """
            )
        }
        guard SystemInfo.isWritable(directory) else {
            return PreflightFinding(
                "config_dir", .failure, "\"\(directory)\" is not writable",
                remedy: "Change the owner of the directory to UID \(SystemInfo.userID).")
        }
        return .ok("config_dir", directory.string)
    }

    /// The findings for the configured certificates. This property performs blocking disk I/O.
    var certificateFindings: [PreflightFinding] {
        let named = EtcdCommonNameCheck.warning(localConfiguration.dcs).map {
            PreflightFinding("certificates", .warning, $0)
        }
        return CertificateProblem.find(in: localConfiguration, at: time.wallTime).map { problem in
            PreflightFinding(
                "certificates", problem.isOutsideValidityPeriod ? .failure : .warning, problem.description,
                remedy: "Renew the certificate. If the agent is running, load it with \"patronictl reload\" or SIGHUP.")
        } + [named].compactMap(\.self)
    }

    /// Reports if this agent would not verify the members' certificates, or would reject one.
    func memberVerificationFinding(in cluster: Cluster?) async -> PreflightFinding? {
        guard localConfiguration.restAPI.tls != nil else { return nil }
        var tls = localConfiguration.apiClient.tls
        guard tls.verifiesServer else {
            return PreflightFinding(
                "TLS verification", .warning, "the certificates of the other members are not verified",
                remedy: "Set \"ctl.cacert\", and do not set \"ctl.insecure\".")
        }
        let verified = await membersThatRespond(in: cluster, tls)
        tls.verifiesServer = false
        let rejected = await membersThatRespond(in: cluster, tls).subtracting(verified).sorted()
        guard !rejected.isEmpty else { return nil }
        return PreflightFinding(
            "TLS verification", .failure,
            "the agent would reject the certificate of \(rejected.joinedAsList("and")), which prevents failovers",
            remedy: "Set \"ctl.cacert\" to the CAs that have signed \"restapi.certfile\" on all members.")
    }

    private func membersThatRespond(in cluster: Cluster?, _ tls: ClientTLSSettings) async -> Set<String> {
        guard let transport = try? HTTPTransport(tls: tls) else { return [] }
        let deadline = time.now + dcsTimeout
        let responses = await (cluster?.members ?? []).queryAll { member in
            await (try? transport.send(HTTPRequest(.get, member.apiURL ?? ""), by: deadline)) != nil
        }
        await transport.shutdown()
        return Set(responses.filter(\.value).map(\.key.text))
    }

    /// Warns if other users read a log that the agent will make private. This property performs blocking disk I/O.
    var logModeFinding: PreflightFinding? {
        let options = localConfiguration.log.options
        guard options.fileMode == nil, let file = options.directory?.appending("patroni.log"),
            (try? FileReading.kind(file)) == .file, let mode = try? FileOwnership.of(file)?.mode, mode & 0o004 != 0
        else { return nil }
        return PreflightFinding(
            "log file", .warning, "\"\(file)\" is readable by all users, which the agent will change",
            remedy: "Add a log collector to the file's group, or set \"log.mode\".")
    }

    /// Reports a `pooler.ini` that PgBouncer's controller refuses. This property performs blocking disk I/O.
    var poolerFinding: PreflightFinding? {
        let local = localConfiguration
        guard
            let file = PoolerSettings.file(
                configured: local.postgres.poolerFile, scope: local.scope, name: local.name.text)
        else { return nil }
        do throws(ConfigurationError) { _ = try PoolerSettings(contentsOf: file).authorityFiles() } catch {
            return PreflightFinding("pooler", .warning, "\(error)")
        }
        return nil
    }
}
