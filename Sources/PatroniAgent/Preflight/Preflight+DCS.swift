// Checks the DCS: its reachability, latency and clock, and this member's permissions.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

extension Preflight {
    /// The number of DCS reads that are timed to measure latency. Seven reads reveal slow responses without loading the
    /// DCS.
    private static let timedReadCount = 7

    func dcsFindings() async -> (findings: [PreflightFinding], manifest: String) {
        let deadline = time.now + dcsTimeout
        var quiet = Logger(label: "patroni.dcs")
        quiet.logLevel = .critical
        let dcs: any DCSClient
        do throws(DCSError) {
            dcs = try DCSFactory.make(
                configuration: localConfiguration, isControlClient: true, time: time, logger: quiet)
        } catch {
            return (
                [PreflightFinding("store", .failure, error.description)] + (await configuredCommandFindings(nil)), ""
            )
        }
        var found: Cluster?
        var findings: [PreflightFinding] = []
        do throws(DCSError) {
            let (times, cluster) = try await measureReads(dcs, by: deadline)
            found = cluster
            findings.append(.ok("store", "\(dcs.dcsType): \(Self.summary(cluster))"))
            findings.append(Self.latencyFinding(times, settings: configuration.cluster))
            findings += Self.migrationFindings(in: cluster, configuration(in: cluster))
            findings += [await Self.allowlistFinding(in: cluster, configuration(in: cluster), time: time)].compactMap(
                \.self)
            if canInspectServer {
                findings.append(await systemIdentifierFinding(cluster))
                findings += [await strictModeFinding(in: cluster)].compactMap(\.self)
            }
            if canInspectServer, ClusterDCSLocation.needsSearchOfAlternateLocations(cluster) {
                findings += [await clusterLocationFinding()].compactMap(\.self)
            }
        } catch {
            let text = "\(error)"
            findings.append(
                PreflightFinding(
                    "store", .failure, text.hasPrefix(dcs.dcsType) ? text : "\(dcs.dcsType): \(text)",
                    remedy: error.kind == .denied
                        ? "The DCS is reachable but denied access. Check the credentials and permissions." : nil))
        }
        await dcs.close()
        let (rights, manifest) = Self.permissionFindings(
            await DCSProbe.checkPermissions(localConfiguration, time: time, by: deadline))
        findings += rights
        if let leaves = await DCSProbe.consulAgentLeavesClusterWhenStopped(localConfiguration, time: time, by: deadline)
        {
            findings.append(Self.consulFinding(agentLeavesWhenStopped: leaves))
        }
        if let storage = await DCSProbe.externalEtcdStorage(localConfiguration, time: time, by: deadline) {
            findings.append(
                storage.problem.map { PreflightFinding("etcd quota", .warning, $0.message, remedy: $0.advice) }
                    ?? .ok("etcd quota", "etcd has used \(storage.summary)"))
        }
        switch await DCSProbe.compareClocks(localConfiguration, time: time, by: deadline) {
        case .localClockAheadBy(let difference): findings.append(Self.clockSkewFinding(difference))
        case .sameHost, .unknown: break
        }
        findings += await virtualIPFindings(found)
        findings += [await memberVerificationFinding(in: found)].compactMap(\.self)
        return (findings + (await configuredCommandFindings(found)), manifest)
    }

    /// Checks that the configured commands can be executed, including commands in the dynamic configuration. If the DCS
    /// has no dynamic configuration or is unreachable, the locally saved copy is used.
    func configuredCommandFindings(_ cluster: Cluster?) async -> [PreflightFinding] {
        let current = configuration(in: cluster)
        let isInitialized = cluster.map { $0.initialize != .absent } ?? false
        return await offPool {
            ConfiguredCommand.findings(
                current.local, standby: current.cluster.standbyCluster,
                isBootstrapped: isInitialized
                    || FileReading.exists(postgresSettings.dataDirectory.appending("PG_VERSION")))
        }
    }

    /// Returns the configuration with the cluster's dynamic configuration applied, if there is one.
    func configuration(in cluster: Cluster?) -> LayeredConfiguration {
        var current = configuration
        if let stored = cluster?.configuration { _ = try? current.adopt(stored) }
        return current
    }

    static func permissionFindings(_ rights: DCSProbe.PermissionReport) -> (
        findings: [PreflightFinding], manifest: String
    ) {
        switch rights {
        case .notApplicable: return ([], "")
        case .checkFailed(let failure):
            return ([PreflightFinding("rights", .failure, "could not check the RBAC permissions: \(failure)")], "")
        case .checked(let missing, let all, let account):
            let who = "\(account.namespace)/\(account.name)"
            if missing.isEmpty {
                return ([.ok("rights", "service account \"\(who)\" has all \(all.count) required permissions")], "")
            }
            let needed = missing.filter { $0.necessity == .alwaysRequired }.map(\.displayText)
            var findings: [PreflightFinding] = []
            if !needed.isEmpty {
                findings.append(
                    PreflightFinding(
                        "rights", .failure,
                        "service account \"\(who)\" lacks required permissions: \(needed.joined(separator: ", "))",
                        remedy: "Apply the manifest at the end of this report."))
            }
            for right in missing {
                guard case .onlyForFeature(let purpose) = right.necessity else { continue }
                findings.append(
                    PreflightFinding(
                        "rights", .warning,
                        "service account \"\(who)\" lacks an optional permission: \(right.displayText)",
                        remedy: "This permission is needed only for \(purpose).")
                )
            }
            // Print the complete Kubernetes Role for each namespace that lacks a permission. Applying a Role with only
            // the missing permissions would revoke the existing ones.
            let namespaces = Set(missing.map(\.namespace))
            let granted = all.filter { namespaces.contains($0.namespace) }
            return (findings, KubernetesPermission.manifest(granting: granted, to: account))
        }
    }

    /// Warns if the Consul agent is configured to leave the Consul cluster when it stops. Leaving invalidates that
    /// agent's sessions and therefore releases the leader lock.
    static func consulFinding(agentLeavesWhenStopped: Bool) -> PreflightFinding {
        let name = "Consul's agent"
        guard agentLeavesWhenStopped else { return .ok(name, "can be restarted without invalidating Consul sessions") }
        return PreflightFinding(
            name, .warning,
            """
            restarting the Consul agent on the primary's node would release the leader lock, causing a failover and a \
            brief split-brain
            """,
            remedy: "Set \"leave_on_terminate = false\" in the Consul agent's configuration.")
    }

    private func measureReads(
        _ dcs: any DCSClient, by deadline: Moment
    ) async throws(DCSError) -> (times: [Duration], cluster: Cluster) {
        // The first read includes connecting, so it is not counted.
        var cluster = try await dcs.readCluster(by: deadline)
        var times: [Duration] = []
        for _ in 0..<Self.timedReadCount where time.now < deadline {
            let start = time.now
            cluster = try await dcs.readCluster(by: deadline)
            times.append(time.now - start)
        }
        return (times, cluster)
    }

    private static func summary(_ cluster: Cluster) -> String {
        if cluster.members.isEmpty, cluster.initialize == .absent {
            return "reachable, cluster not initialized yet"
        }
        let leader = cluster.leader.map { "leader \($0.name)" } ?? "no leader"
        return "reachable, \(cluster.members.count) member\(cluster.members.count == 1 ? "" : "s"), \(leader)"
    }

    /// Compares the measured DCS response times with `retry_timeout` and `loop_wait`. A primary that gets no DCS
    /// response within `retry_timeout` is demoted within `ttl`.
    static func latencyFinding(_ times: [Duration], settings: ClusterSettings) -> PreflightFinding {
        let sorted = times.sorted()
        guard let worst = sorted.last else {
            return PreflightFinding(
                "store's speed", .warning, "not measured, because the DCS checks timed out")
        }
        let median = sorted[sorted.count / 2]
        let detail =
            """
            median \(median.preciseDescription), maximum \(worst.preciseDescription) over \(times.count) reads \
            (retry_timeout \(settings.retryTimeout.preciseDescription), loop_wait \
            \(settings.loopWait.preciseDescription))
            """
        if worst >= settings.retryTimeout {
            return PreflightFinding(
                "store's speed", .failure, detail,
                remedy: """
                    A primary would be demoted at this latency. Reduce the DCS latency, or increase \
                    "retry_timeout" and "ttl".
                    """
            )
        }
        if worst * 4 >= settings.retryTimeout || median * 10 >= settings.loopWait {
            return PreflightFinding(
                "store's speed", .warning, detail,
                remedy: "Check the disks of the DCS servers. Slow storage is the usual cause.")
        }
        return .ok("store's speed", detail)
    }

    /// Evaluates the difference between this host's clock and the DCS clock. The leader lock does not depend on
    /// synchronized clocks, but certificates, tokens and schedules do.
    static func clockSkewFinding(_ difference: Duration) -> PreflightFinding {
        let distance = difference < .zero ? .zero - difference : difference
        let detail =
            """
            the local clock is \(distance.preciseDescription) \(difference < .zero ? "behind" : "ahead of") the \
            DCS clock
            """
        // Tolerate two seconds, because the DCS reports its time in whole seconds.
        if distance <= .seconds(2) { return .ok("clock", "in sync with the DCS clock") }
        let remedy =
            """
            Synchronize the clock, for example with chrony. Clock skew can cause certificates and tokens to be \
            rejected, and scheduled operations to run at the wrong time.
            """
        return PreflightFinding("clock", distance > .seconds(60) ? .failure : .warning, detail, remedy: remedy)
    }

    /// Checks whether the cluster's keys exist at another DCS location, so that a member does not bootstrap or take
    /// over a cluster that only appears to be empty. Returns nil if there is no conflict.
    private func clusterLocationFinding() async -> PreflightFinding? {
        let directory = await controlDataReader.inspect(by: time.now + .seconds(5))
        let places = AlternateLocationScanner(localConfiguration, time: time)
        let home = ClusterDCSLocation.locateCluster(
            owning: directory, among: await places.scan(), me: localConfiguration.name)
        guard let text = home.operatorMessage(directory, configuredLocation: places.configuredLocation) else {
            return nil
        }
        if case .moved = home { return PreflightFinding("cluster's place", .warning, text) }
        return PreflightFinding("cluster's place", .failure, text)
    }

    /// Compares the system identifiers, because a member must never become the leader with another cluster's data.
    private func systemIdentifierFinding(_ cluster: Cluster) async -> PreflightFinding {
        let ours = (try? await controlDataReader.read(by: time.now + .seconds(5)))?.systemIdentifier
        return Self.systemIdentifierFinding(ours: ours, cluster.initialize, scope: localConfiguration.scope)
    }

    static func systemIdentifierFinding(ours: SystemIdentifier?, _ stored: InitializeKey, scope: String)
        -> PreflightFinding
    {
        let name = "cluster's identity"
        switch stored {
        case .absent:
            guard let ours else { return .ok(name, "none, the cluster is not initialized yet") }
            return .ok(name, "\(ours) in the data directory, not stored in the DCS yet")
        case .inProgress: return .ok(name, "a member is bootstrapping the cluster")
        case .invalid(let text):
            return PreflightFinding(
                name, .failure, "the \"initialize\" key in the DCS does not contain a valid system identifier: \(text)",
                remedy: "To re-create the cluster, first delete its DCS keys with \"patronictl remove \(scope)\".")
        case .done(let theirs):
            guard let ours, ours != theirs else { return .ok(name, "\(theirs)") }
            return PreflightFinding(
                name, .failure,
                "system identifier mismatch: the data directory has \(ours), but the cluster has \(theirs)",
                remedy:
                    "The data directory belongs to a different cluster. Check \"scope\" and \"postgresql.data_dir\".")
        }
    }
}
