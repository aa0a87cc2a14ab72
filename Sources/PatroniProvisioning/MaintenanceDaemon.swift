// The patroni-care service: renews this node's certificates, maintains its etcd member, and reports on both.

import Logging
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// It is separate from the agent because it requires root, and because a witness has no agent. The cluster runs without it.
struct MaintenanceDaemon {
    private static let interval = Duration.seconds(5)

    private enum Job: Hashable { case certificates, witnessCertificates, etcd }

    private let host: Host
    private let machine: MachineRecord
    private let certificates: NodeCertificates
    private let log = Logger(label: "patroni.care")
    private var renewal: WitnessRenewal
    private var signer: WitnessSigner
    private var notBefore: [Job: Moment] = [:]
    /// The most recent error of each job, until the job succeeds.
    private var failures: [Job: String] = [:]
    private var loggedTroubles: [String] = []
    private var etcdProcess: Int32?

    init(_ host: Host, _ machine: MachineRecord) {
        self.host = host
        self.machine = machine
        certificates = NodeCertificates(host: host, node: machine)
        renewal = WitnessRenewal(certificates)
        signer = WitnessSigner(host)
    }

    mutating func run() async {
        var admin: EtcdAdmin?
        var seeds: [String] = []
        while !Task.isCancelled {
            await attempt(.certificates) { daemon throws(MachineFailure) in try await daemon.renewCertificates() }
            if machine.runsEtcd {
                let known = StoreFile(layout: host.layout).urls
                if admin == nil || known != seeds { (admin, seeds) = (try? EtcdAdmin(host, machine), known) }
            }
            if let admin { await maintainEtcd(admin) } else { publishMetrics(nil) }
            await host.time.sleep(until: host.time.now + Self.interval)
        }
    }

    /// Runs a job unless a command is modifying the node. A job that fails is retried after a minute.
    private mutating func attempt(_ job: Job, _ work: (inout Self) async throws(MachineFailure) -> Void) async {
        guard notBefore[job].map({ host.time.now >= $0 }) ?? true, let lock = MachineLock(host.layout.lock) else {
            return
        }
        defer { lock.release() }
        do throws(MachineFailure) {
            try await work(&self)
            failures[job] = nil
        } catch {
            log.error("\(error)")
            failures[job] = "A patroni-care job on \(machine.name) failed, and is retried every minute: \(error)"
            notBefore[job] = host.time.now + .seconds(60)
        }
    }

    private func renewCertificates() async throws(MachineFailure) {
        // etcd and the agent detect new files, but PostgreSQL needs a reload. The marker keeps that pending if this
        // process fails.
        let marker = FilePath(EtcdReport.path(scope: machine.scope)).parent.appending("reload-pending")
        if try certificates.isRenewalDue() {
            if machine.role != .witness || CertificateAuthority(host: host).hasKey {
                try OwnedFile.write(marker, "", for: .owner)
                try await certificates.renew()
                log.info("renewed this machine's certificates")
            } else if certificates.earliestExpiry <= host.time.wallTime {
                throw MachineFailure(
                    "the certificate of this witness is missing or has expired; if the clock is correct, remove the "
                        + "witness from the cluster and join it again")
            }
        }
        guard FileReading.exists(marker) else { return }
        try await host.services.reloadIfRunning(Services.agent)
        try OwnedFile.remove(marker)
    }

    private mutating func exchangeCertificates(_ keys: MaintenanceKeys, _ survey: EtcdSurvey)
        async throws(MachineFailure)
    {
        if machine.role == .witness {
            if try await renewal.advance(keys) { log.info("installed a certificate signed by a database node") }
        } else {
            for name in try await signer.signRequests(keys, survey) { log.info("signed a certificate for \"\(name)\"") }
        }
    }

    private mutating func maintainEtcd(_ admin: EtcdAdmin) async {
        var report = EtcdReport(at: host.time.wallTime, summary: "etcd: no member answers \(machine.name).")
        let survey: EtcdSurvey
        do throws(MachineFailure) { survey = try await admin.survey() } catch {
            report.troubles = ["\(error). Look at patroni-etcd on each machine."]
            publish(report)
            return publishMetrics(nil)
        }
        let keys = (try? admin.voter(in: survey)).map { MaintenanceKeys(admin: admin, url: $0) }
        var statuses = [machine.name: NodeStatus(certificates)]
        if let keys {
            statuses = await NodeStatus(certificates).exchange(as: machine.name, among: survey, keys)
            report.departed = (try? await admin.departed(keys.url)) ?? []
        }
        let condition = EtcdCondition(
            survey: survey, address: machine.address, quota: EtcdSettings(layout: host.layout).quota,
            installed: await replacedProgram(), availableSpace: statuses.mapValues(\.availableSpace))
        (report.summary, report.troubles) = (condition.summary, condition.troubles)
        publish(report)
        publishMetrics(survey, statuses)
        await attempt(.etcd) { daemon throws(MachineFailure) in try await daemon.carryOut(condition, admin) }
        guard let keys else { return }
        await attempt(.witnessCertificates) { daemon throws(MachineFailure) in
            try await daemon.exchangeCertificates(keys, survey)
        }
    }

    private func carryOut(_ condition: EtcdCondition, _ admin: EtcdAdmin) async throws(MachineFailure) {
        try condition.upgradePath?.record(host.layout, isComplete: condition.survey.isWhole)
        // The reload makes the agent query etcd's members immediately.
        if try StoreFile(layout: host.layout).follow(condition.survey) {
            try await host.services.reloadIfRunning(Services.agent)
        }
        guard let chore = condition.chore else { return }
        if let done = try await EtcdUpkeep(admin: admin, host: host).carryOut(chore, condition) { log.info("\(done)") }
    }

    /// Returns the installed etcd version if a package has replaced the binary of the running process.
    private mutating func replacedProgram() async -> String? {
        if etcdProcess.flatMap({ ProcessTable.entry($0) })?.name != "etcd" {
            etcdProcess = try? await host.services.mainProcess(of: Services.etcd)
        }
        guard let etcdProcess,
            FileReading.linkText(FilePath("/proc/\(etcdProcess)/exe"))?.hasSuffix(" (deleted)") == true
        else {
            return nil
        }
        return await EtcdUpgradePath.installedVersion(host.tools)
    }

    private mutating func publish(_ seen: EtcdReport) {
        var report = seen
        report.troubles += failures.values.sorted()
        for trouble in seen.troubles where !loggedTroubles.contains(trouble) { log.warning("\(trouble)") }
        loggedTroubles = seen.troubles
        write(report.json.text() + "\n", to: FilePath(EtcdReport.path(scope: machine.scope)))
    }

    /// Writes the metrics file. The etcd status is nil if no member responds.
    private func publishMetrics(_ survey: EtcdSurvey?, _ statuses: [String: NodeStatus] = [:]) {
        var metrics = MaintenanceMetrics(
            node: machine, at: host.time.wallTime, failingJobs: failures.count,
            certificateExpiry: statuses.mapValues(\.certificateExpiry))
        metrics.certificateExpiry[machine.name] = certificates.earliestExpiry
        if machine.runsEtcd {
            let total = survey?.voters.count ?? StoreFile(layout: host.layout).urls.count
            metrics.voters = (total, survey?.voters.count(where: \.isWell) ?? 0)
        }
        write(metrics.text, to: FilePath(EtcdReport.metricsPath(scope: machine.scope)))
    }

    private func write(_ text: String, to path: FilePath) {
        do throws(MachineFailure) { try OwnedFile.write(path, text, for: .all) } catch { log.error("\(error)") }
    }
}
