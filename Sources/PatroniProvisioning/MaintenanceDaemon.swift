// The patroni-care service: renews this node's certificates, maintains its etcd member, and reports on both.

import Logging
import PatroniAssessment
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The maintenance service of a node. It is a separate process from the agent, because it requires root and because a
/// witness has no agent. The cluster keeps running if this service is down.
struct MaintenanceDaemon {
    private static let pollInterval = Duration.seconds(5)

    private enum Job: Hashable { case certificates, witnessCertificates, etcd }

    private let host: Host
    private let node: NodeRecord
    private let certificates: NodeCertificates
    private let rotation: RotationMonitor
    private var rotationProblems: [ClusterProblem] = []
    private let log = Logger(label: "patroni.care")
    private var witnessRenewal: WitnessCertificateRenewal
    private var witnessSigner: WitnessCertificateSigner
    private var nextRetryTimeByJob: [Job: Moment] = [:]
    /// The most recent error of each failing job. The entry is removed when the job succeeds.
    private var lastErrorByJob: [Job: ClusterProblem] = [:]
    private var loggedProblems: [ClusterProblem] = []
    /// The last list that could be read from etcd.
    private var departedNodes: [String] = []
    private var etcdPID: Int32?

    init(_ host: Host, _ node: NodeRecord, rotation: RotationMonitor) {
        self.rotation = rotation
        self.host = host
        self.node = node
        certificates = NodeCertificates(host: host, node: node)
        witnessRenewal = WitnessCertificateRenewal(certificates)
        witnessSigner = WitnessCertificateSigner(host)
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
            rotationProblems = await rotation.problems
            if let admin { await maintainEtcd(admin) } else { publishWithoutEtcd() }
            await host.time.sleep(until: host.time.now + Self.pollInterval)
        }
    }

    /// Runs a job, or skips it if a `patroni` command holds the node's lock. A job that fails is retried after a
    /// minute.
    private mutating func attempt(_ job: Job, _ work: (inout Self) async throws(NodeError) -> Void) async {
        guard nextRetryTimeByJob[job].map({ host.time.now >= $0 }) ?? true, let lock = NodeLock(host.layout.lockFile)
        else {
            return
        }
        defer { lock.release() }
        do throws(NodeError) {
            try await work(&self)
            lastErrorByJob[job] = nil
        } catch {
            log.error("\(error)")
            lastErrorByJob[job] = ClusterProblem(
                .etcd, about: "job \(job) on \(node.name)",
                message: "A patroni-care job on \(node.name) failed, and is retried every minute: \(error)", advice: "")
            nextRetryTimeByJob[job] = host.time.now + .seconds(60)
        }
    }

    private func renewCertificates() async throws(NodeError) {
        // After a renewal, PostgreSQL must be reloaded, whereas etcd and the agent detect the new files themselves. A
        // marker file records the pending reload, so that it is not lost if this process fails.
        let marker = FilePath(EtcdReport.path(scope: node.scope)).parent.appending("reload-pending")
        if try certificates.isRenewalDue() {
            if node.role != .witness || CertificateAuthority(host: host).hasPrivateKey {
                try OwnedFile.write(marker, "", for: .owner)
                try await certificates.renew()
                log.info("renewed this node's certificates")
            } else if certificates.earliestExpiry <= host.time.wallTime {
                throw NodeError(
                    """
                    the certificate of this witness (etcd-only node) is missing or has expired. HINT: If the system \
                    clock is correct, remove the witness from the cluster and join it again.
                    """)
            }
        }
        if FileReading.exists(marker) {
            try await host.services.reloadIfRunning(Services.agent)
            try OwnedFile.remove(marker)
        }
        try certificates.dnsNames.requireValid()
    }

    private mutating func requestOrSignWitnessCertificates(_ keys: MaintenanceKeys, _ etcdStatus: EtcdClusterStatus)
        async throws(NodeError)
    {
        if node.role == .witness {
            if try await witnessRenewal.performNextStep(using: keys) {
                log.info(
                    """
                    renewed the certificate of this witness (etcd-only node); a database node signed the new \
                    certificate
                    """)
            }
        } else if !isRotating {
            // While both CAs are trusted, anyone who has the old CA key could obtain a certificate from the new CA.
            for name in try await witnessSigner.signRequests(keys, etcdStatus) {
                log.info("signed a certificate for \"\(name)\"")
            }
        }
    }

    private mutating func maintainEtcd(_ admin: EtcdAdmin) async {
        var report = EtcdReport(at: host.time.wallTime, summary: "etcd: no member is reachable from \(node.name).")
        let etcdStatus: EtcdClusterStatus
        do throws(NodeError) { etcdStatus = try await admin.clusterStatus() } catch {
            report.problems = [
                ClusterProblem(
                    .etcd, about: "unreachable", message: "\(error)".withFullStop,
                    advice: "Check patroni-etcd.service on each node.")
            ]
            publish(report)
            return publishMetrics(nil)
        }
        let keys = (try? admin.healthyVoterURL(in: etcdStatus)).map { MaintenanceKeys(admin: admin, etcdURL: $0) }
        var statuses = [node.name: NodeStatus(certificates)]
        if let keys {
            statuses = await NodeStatus(certificates).publishAndFetchAll(as: node.name, among: etcdStatus, using: keys)
            departedNodes = (try? await admin.departedNodeNames(etcdURL: keys.etcdURL)) ?? departedNodes
        }
        let newVersion = await installedVersionIfEtcdBinaryReplaced()
        let health = EtcdHealth(
            clusterStatus: etcdStatus, localAddress: node.address,
            backendQuotaBytes: EtcdSettings(layout: host.layout).backendQuotaBytes,
            newlyInstalledBinaryVersion: newVersion,
            mightReplayV2Requests: await EtcdUpgradePath.mightReplayV2Requests(
                starting: newVersion, host.layout, host.tools),
            freeDiskBytesByMember: statuses.mapValues(\.etcdFreeDiskBytes))
        report.voters = etcdStatus.voters.map {
            DCSVoter(name: $0.displayName, site: statuses[$0.name]?.site, isHealthy: $0.isHealthy)
        }
        (report.summary, report.problems) = (health.summary, health.problems)
        publish(report)
        publishMetrics(etcdStatus, statuses)
        await attempt(.etcd) { daemon throws(NodeError) in try await daemon.performMaintenance(health, admin) }
        guard let keys else { return }
        await attempt(.witnessCertificates) { daemon throws(NodeError) in
            try await daemon.requestOrSignWitnessCertificates(keys, etcdStatus)
        }
    }

    private func performMaintenance(_ health: EtcdHealth, _ admin: EtcdAdmin) async throws(NodeError) {
        try health.upgradePath?.save(in: host.layout, allMembersReported: health.clusterStatus.isFullyHealthy)
        // If the list of etcd endpoints has changed, reload the agent so that it queries etcd's members immediately.
        if try EtcdEndpointsFile(layout: host.layout).update(health.clusterStatus) {
            try await host.services.reloadIfRunning(Services.agent)
        }
        // A rotation restarts the etcd members itself, so no other task is allowed to make a member unavailable.
        guard let task = health.pendingTask, task == .clearNoSpaceAlarm || !isRotating else { return }
        if let done = try await EtcdMaintenance(admin: admin, host: host).perform(task, health) { log.info("\(done)") }
    }

    /// Returns the installed etcd version if a package has replaced the binary of the running process.
    private mutating func installedVersionIfEtcdBinaryReplaced() async -> String? {
        if etcdPID.flatMap({ ProcessTable.entry($0) })?.name != "etcd" {
            etcdPID = try? await host.services.mainProcess(of: Services.etcd)
        }
        guard let etcdPID,
            FileReading.rawLinkTarget(FilePath("/proc/\(etcdPID)/exe"))?.hasSuffix(" (deleted)") == true
        else {
            return nil
        }
        return await EtcdUpgradePath.installedVersion(host.tools)
    }

    private var isRotating: Bool { FileReading.exists(host.layout.rotationStateFile) }

    private mutating func publishWithoutEtcd() {
        publishMetrics(nil)
        guard rotationProblems.isEmpty else { return publish(EtcdReport(at: host.time.wallTime, summary: "")) }
        try? OwnedFile.remove(FilePath(EtcdReport.path(scope: node.scope)))
    }

    private mutating func publish(_ seen: EtcdReport) {
        var report = seen
        report.departedNodes = departedNodes
        report.problems = rotationProblems + report.problems + lastErrorByJob.values.sorted { $0.message < $1.message }
        for problem in seen.problems where !loggedProblems.contains(problem) { log.warning("\(problem.text)") }
        loggedProblems = seen.problems
        write(report.json.text() + "\n", to: FilePath(EtcdReport.path(scope: node.scope)))
    }

    /// Writes the metrics file. The etcd status is nil if no member responds.
    private func publishMetrics(_ etcdStatus: EtcdClusterStatus?, _ statuses: [String: NodeStatus] = [:]) {
        var metrics = MaintenanceMetrics(
            node: node, updatedAt: host.time.wallTime, failingJobCount: lastErrorByJob.count,
            certificateExpiryByNode: statuses.mapValues(\.certificateExpiry))
        metrics.certificateExpiryByNode[node.name] = certificates.earliestExpiry
        if node.runsEtcd {
            let total = etcdStatus?.voters.count ?? EtcdEndpointsFile(layout: host.layout).urls.count
            metrics.etcdVoterCounts = (total, etcdStatus?.voters.count(where: \.isHealthy) ?? 0)
        }
        write(metrics.prometheusText, to: FilePath(EtcdReport.metricsPath(scope: node.scope)))
    }

    private func write(_ text: String, to path: FilePath) {
        do throws(NodeError) { try OwnedFile.write(path, text, for: .all) } catch { log.error("\(error)") }
    }
}
