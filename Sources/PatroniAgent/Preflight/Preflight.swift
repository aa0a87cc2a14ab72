// Runs all preflight checks. A failed check does not prevent the others from running.

import Logging
import PatroniAPI
import PatroniAssessment
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

/// Runs the preflight checks for one member. The checks are read-only and modify no file, DCS key or Kubernetes object.
struct Preflight: Sendable {
    let configuration: LayeredConfiguration
    /// The total timeout for the DCS checks.
    let dcsTimeout: Duration
    let time = SystemClock()

    var localConfiguration: AgentConfiguration { configuration.local }
    var postgresSettings: PostgresSettings { localConfiguration.postgres }
    var binaries: PostgresBinaries {
        PostgresBinaries(binDirectory: postgresSettings.binDirectory, programNames: postgresSettings.binaryNames)
            .withoutRootPrivileges
    }
    /// Whether the checks that read the control file or log in to PostgreSQL can run. Root cannot run them safely: the
    /// database user might have chosen pg_controldata, or the library that libpq loads for `sslkey`.
    var canInspectServer: Bool { !SystemInfo.isSuperuser }
    var controlDataReader: ControlDataReader {
        ControlDataReader(dataDirectory: postgresSettings.dataDirectory, binaries: binaries, time: time)
    }

    func run() async -> PreflightReport {
        async let dcs = dcsFindings()
        let version = await binaries.majorVersion(by: time.now + .seconds(10))
        let search = await Postmaster.find(
            dataDirectory: postgresSettings.dataDirectory, binaries: binaries, by: time.now + .seconds(2), time: time)
        let server: Postmaster? = if case .found(let postmaster) = search { postmaster } else { nil }
        var findings = configurationFindings + [restAPIProtectionFinding, systemUserFinding]
        findings.append(binariesFinding(version))
        findings += await offPool { dataDirectoryFindings(binaryVersion: version) }
        if canInspectServer { findings += [await controlDataFinding()].compactMap { $0 } }
        findings += await offPool {
            [configurationDirectoryFinding].compactMap { $0 } + writablePathFindings
                + [lostWALFinding].compactMap { $0 }
        }
        findings.append(await postgresPortFinding(server))
        findings += [await connectionFinding(isRunning: server != nil && canInspectServer)].compactMap { $0 }
        findings += await debianRegistrationAndRemovalFindings()
        let restPort = await restPortFinding()
        findings.append(restPort)
        findings += await offPool { certificateFindings }
        findings += await offPool { [logModeFinding, poolerFinding].compactMap { $0 } }
        findings.append(await offPool { fencerAndWatchdogFinding(search) })
        let (ofDCS, manifest) = await dcs
        findings += ofDCS + (await etcdFindings())
        if restPort.verdict == .ok { findings += await clusterProblemFindings() }
        return PreflightReport(findings: findings, missingPermissionsManifest: manifest)
    }

    /// Returns the cluster's problems if this member's agent is running. They do not keep it from starting, so they are
    /// only warnings. etcd has a check of its own.
    private func clusterProblemFindings() async -> [PreflightFinding] {
        let page = await LocalAgentProbe(localConfiguration).fetch("problems", timeout: dcsTimeout)
        return (page?["problems"]?.array ?? []).compactMap(ClusterProblem.init(json:))
            .filter { $0.severity != .info && $0.code != .etcd && $0.code != .dcsFilling }
            .map {
                PreflightFinding($0.code.rawValue, .warning, $0.message, remedy: $0.advice.isEmpty ? nil : $0.advice)
            }
    }

    /// Returns the etcd status that the patroni-care service reports, if `patroni init` has set up etcd. etcd problems
    /// are only warnings, because separate DCS checks determine whether the member can start.
    private func etcdFindings() async -> [PreflightFinding] {
        guard
            let report = await EtcdReport.read(scope: localConfiguration.scope, by: localConfiguration.name, time: time)
        else { return [] }
        return (report.summary.isEmpty ? [] : [.ok("etcd", report.summary)])
            + report.problems.map { PreflightFinding("etcd", .warning, $0.text) }
    }

    private var configurationFindings: [PreflightFinding] {
        let warnings = configuration.warnings
        if warnings.isEmpty {
            return [.ok("configuration", "cluster \(localConfiguration.scope), member \(localConfiguration.name)")]
        }
        return warnings.map { PreflightFinding("configuration", .warning, $0) }
    }

    private var restAPIProtectionFinding: PreflightFinding {
        guard let openness = configuration.unprotectedAPIWarning else {
            return .ok(
                "REST API's access", "access is restricted, also to the values in GET /config that could be secrets")
        }
        return PreflightFinding("REST API's access", .warning, openness)
    }
}
