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

    /// Warns about TLS connections that do not authenticate the server because a setting is missing. These defaults are
    /// Patroni's, and stricter ones would disconnect existing clusters. An explicit `verify: false` is not reported.
    static func serverVerificationFindings(_ local: AgentConfiguration) -> [PreflightFinding] {
        var findings: [PreflightFinding] = []
        func warn(_ detail: String, remedy: String) {
            findings.append(PreflightFinding("TLS verification", .warning, detail, remedy: remedy))
        }
        let setting = "\"\(local.dcs.sectionName).cacert\""
        let remedy = "Set \(setting) to the certificate of the CA that signed the server certificates."
        switch local.dcs {
        case .etcd(let etcd), .etcd3(let etcd):
            if etcd.usesTLS, etcd.tls.caFile == nil {
                warn("the etcd server certificates are not verified, because \(setting) is not set", remedy: remedy)
            }
        case .zookeeper(let zooKeeper):
            if zooKeeper.usesTLS, zooKeeper.tls.verifiesServer, zooKeeper.tls.caFile == nil {
                warn(
                    "any certificate that the system trusts is accepted for ZooKeeper, because \(setting) is not set",
                    remedy: remedy)
            }
        case .consul, .embedded, .kubernetes: break
        }
        if local.restAPI.tls != nil, !local.apiClient.tls.verifiesServer {
            warn(
                "the certificates of the other members are not verified, because \"ctl.certfile\" is not set",
                remedy: "Set \"ctl.cacert\", \"ctl.certfile\" and \"ctl.keyfile\".")
        }
        return findings
    }
}
