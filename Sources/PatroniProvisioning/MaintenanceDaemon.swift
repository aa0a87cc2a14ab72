// The patroni-care service: renews this node's certificates, maintains its etcd member, and reports on both.

import Logging
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The maintenance service of a node. It is a separate process from the agent, because it requires root and because a
/// witness has no agent. The cluster keeps running if this service is down.
struct MaintenanceDaemon {
    private static let interval = Duration.seconds(5)

    private enum Job: Hashable { case certificates, witnessCertificates, etcd }

    private let host: Host
    private let node: NodeRecord
    private let certificates: NodeCertificates
    private let log = Logger(label: "patroni.care")
    private var renewal: WitnessRenewal
    private var signer: WitnessSigner
    private var retryTimes: [Job: Moment] = [:]
    /// The most recent error of each job, until the job succeeds.
    private var failures: [Job: String] = [:]
    private var loggedProblems: [String] = []
    private var etcdProcess: Int32?

    init(_ host: Host, _ node: NodeRecord) {
        self.host = host
        self.node = node
        certificates = NodeCertificates(host: host, node: node)
        renewal = WitnessRenewal(certificates)
        signer = WitnessSigner(host)
    }

    mutating func run() async {
        var admin: EtcdAdmin?
        var seeds: [String] = []
        while !Task.isCancelled {
            await attempt(.certificates) { daemon throws(NodeError) in try await daemon.renewCertificates() }
            if node.runsEtcd {
                let known = EtcdEndpointsFile(layout: host.layout).urls
                if admin == nil || known != seeds { (admin, seeds) = (try? EtcdAdmin(host, node), known) }
            }
            if let admin { await maintainEtcd(admin) } else { publishMetrics(nil) }
            await host.time.sleep(until: host.time.now + Self.interval)
        }
    }

    /// Runs a job unless a command is modifying the node. A job that fails is retried after a minute.
    private mutating func attempt(_ job: Job, _ work: (inout Self) async throws(NodeError) -> Void) async {
        guard retryTimes[job].map({ host.time.now >= $0 }) ?? true, let lock = NodeLock(host.layout.lockFile) else {
            return
        }
        defer { lock.release() }
        do throws(NodeError) {
            try await work(&self)
            failures[job] = nil
        } catch {
            log.error("\(error)")
            failures[job] = "A patroni-care job on \(node.name) failed, and is retried every minute: \(error)"
            retryTimes[job] = host.time.now + .seconds(60)
        }
    }

    private func renewCertificates() async throws(NodeError) {
        // After a renewal, PostgreSQL must be reloaded, whereas etcd and the agent detect the new files themselves. A
        // marker file records the pending reload, so that it is not lost if this process fails.
        let marker = FilePath(EtcdReport.path(scope: node.scope)).parent.appending("reload-pending")
        if try certificates.isRenewalDue() {
            if node.role != .witness || CertificateAuthority(host: host).hasKey {
                try OwnedFile.write(marker, "", for: .owner)
                try await certificates.renew()
                log.info("renewed this machine's certificates")
            } else if certificates.earliestExpiry <= host.time.wallTime {
                throw NodeError(
                    "the certificate of this witness is missing or has expired; if the clock is correct, remove the "
                        + "witness from the cluster and join it again")
            }
        }
        guard FileReading.exists(marker) else { return }
        try await host.services.reloadIfRunning(Services.agent)
        try OwnedFile.remove(marker)
    }

    private mutating func exchangeCertificates(_ keys: MaintenanceKeys, _ etcdStatus: EtcdClusterStatus)
        async throws(NodeError)
    {
        if node.role == .witness {
            if try await renewal.advance(keys) { log.info("installed a certificate signed by a database node") }
        } else {
            for name in try await signer.signRequests(keys, etcdStatus) {
                log.info("signed a certificate for \"\(name)\"")
            }
        }
    }

    private mutating func maintainEtcd(_ admin: EtcdAdmin) async {
        var report = EtcdReport(at: host.time.wallTime, summary: "etcd: no member answers \(node.name).")
        let etcdStatus: EtcdClusterStatus
        do throws(NodeError) { etcdStatus = try await admin.clusterStatus() } catch {
            report.problems = ["\(error). Look at patroni-etcd on each machine."]
            publish(report)
            return publishMetrics(nil)
        }
        let keys = (try? admin.healthyVoterURL(in: etcdStatus)).map { MaintenanceKeys(admin: admin, url: $0) }
        var statuses = [node.name: NodeStatus(certificates)]
        if let keys {
            statuses = await NodeStatus(certificates).exchange(as: node.name, among: etcdStatus, keys)
            report.departedNodes = (try? await admin.departedNodes(keys.url)) ?? []
        }
        let health = EtcdHealth(
            clusterStatus: etcdStatus, address: node.address, quota: EtcdSettings(layout: host.layout).quota,
            installedVersion: await replacementVersion(), availableSpace: statuses.mapValues(\.availableSpace))
        (report.summary, report.problems) = (health.summary, health.problems)
        publish(report)
        publishMetrics(etcdStatus, statuses)
        await attempt(.etcd) { daemon throws(NodeError) in try await daemon.performMaintenance(health, admin) }
        guard let keys else { return }
        await attempt(.witnessCertificates) { daemon throws(NodeError) in
            try await daemon.exchangeCertificates(keys, etcdStatus)
        }
    }

    private func performMaintenance(_ health: EtcdHealth, _ admin: EtcdAdmin) async throws(NodeError) {
        try health.upgradePath?.record(host.layout, isComplete: health.clusterStatus.isFullyHealthy)
        // If the list of etcd endpoints has changed, reload the agent so that it queries etcd's members immediately.
        if try EtcdEndpointsFile(layout: host.layout).update(health.clusterStatus) {
            try await host.services.reloadIfRunning(Services.agent)
        }
        guard let task = health.pendingTask else { return }
        if let done = try await EtcdMaintenance(admin: admin, host: host).perform(task, health) { log.info("\(done)") }
    }

    /// Returns the installed etcd version if a package has replaced the binary of the running process.
    private mutating func replacementVersion() async -> String? {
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
        report.problems += failures.values.sorted()
        for problem in seen.problems where !loggedProblems.contains(problem) { log.warning("\(problem)") }
        loggedProblems = seen.problems
        write(report.json.text() + "\n", to: FilePath(EtcdReport.path(scope: node.scope)))
    }

    /// Writes the metrics file. The etcd status is nil if no member responds.
    private func publishMetrics(_ etcdStatus: EtcdClusterStatus?, _ statuses: [String: NodeStatus] = [:]) {
        var metrics = MaintenanceMetrics(
            node: node, at: host.time.wallTime, failingJobs: failures.count,
            certificateExpiry: statuses.mapValues(\.certificateExpiry))
        metrics.certificateExpiry[node.name] = certificates.earliestExpiry
        if node.runsEtcd {
            let total = etcdStatus?.voters.count ?? EtcdEndpointsFile(layout: host.layout).urls.count
            metrics.voters = (total, etcdStatus?.voters.count(where: \.isHealthy) ?? 0)
        }
        write(metrics.text, to: FilePath(EtcdReport.metricsPath(scope: node.scope)))
    }

    private func write(_ text: String, to path: FilePath) {
        do throws(NodeError) { try OwnedFile.write(path, text, for: .all) } catch { log.error("\(error)") }
    }
}
