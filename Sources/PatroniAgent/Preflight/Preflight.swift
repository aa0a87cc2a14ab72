// Runs all preflight checks. A failed check does not prevent the others from running.

import Logging
import PatroniAPI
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
    }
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
        findings += [await controlDataFinding()].compactMap { $0 }
        findings += await offPool { [configurationDirectoryFinding].compactMap { $0 } + writablePathFindings }
        findings.append(await postgresPortFinding(server))
        findings += [await connectionFinding(isRunning: server != nil)].compactMap { $0 }
        findings += await debianRegistrationAndRemovalFindings()
        findings.append(await restPortFinding())
        findings += await offPool { certificateFindings }
        findings.append(await offPool { fencerAndWatchdogFinding(search) })
        let (ofDCS, manifest) = await dcs
        return PreflightReport(
            findings: findings + ofDCS + (await etcdFindings()), missingPermissionsManifest: manifest)
    }

    /// Returns the etcd status that the patroni-care service reports, if `patroni init` has set up etcd. etcd problems
    /// are only warnings, because separate DCS checks determine whether the member can start.
    private func etcdFindings() async -> [PreflightFinding] {
        guard
            let report = await EtcdReport.read(scope: localConfiguration.scope, by: localConfiguration.name, time: time)
        else { return [] }
        return (report.summary.isEmpty ? [] : [.ok("etcd", report.summary)])
            + report.problems.map { PreflightFinding("etcd", .warning, $0) }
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
            return .ok("REST API's access", "access is restricted")
        }
        return PreflightFinding("REST API's access", .warning, openness)
    }
}
