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
    /// The number of timed reads. It is enough to reveal a slow read without burdening the DCS.
    private static let reads = 7

    func storeFindings() async -> (findings: [Finding], manifest: String) {
        let deadline = time.now + patience
        var quiet = Logger(label: "patroni.dcs")
        quiet.logLevel = .critical
        let store: any ConfigurationStore
        do throws(StoreFailure) {
            store = try StoreFactory.make(configuration: local, isControl: true, time: time, logger: quiet)
        } catch { return ([Finding("store", .bad, error.description)] + (await commandFindings(nil)), "") }
        var found: Cluster?
        var findings: [Finding] = []
        do throws(StoreFailure) {
            let (times, cluster) = try await timings(store, by: deadline)
            found = cluster
            findings.append(.good("store", "\(store.kind): \(Self.words(cluster))"))
            findings.append(Self.speedFinding(times, settings: configuration.cluster))
            findings.append(await systemFinding(cluster))
            if ClusterHome.isInQuestion(cluster) { findings += [await homeFinding()].compactMap(\.self) }
        } catch {
            let text = "\(error)"
            findings.append(
                Finding(
                    "store", .bad, text.hasPrefix(store.kind) ? text : "\(store.kind): \(text)",
                    remedy: error.kind == .denied ? "it answers, and refuses us: see what it says" : nil))
        }
        await store.close()
        let (rights, manifest) = Self.rightsFindings(await StoreProbe.rights(local, time: time, by: deadline))
        findings += rights
        if let leaves = await StoreProbe.leavesWhenStopped(local, time: time, by: deadline) {
            findings.append(Self.consulFinding(leaves: leaves))
        }
        switch await StoreProbe.clock(local, time: time, by: deadline) {
        case .difference(let difference): findings.append(Self.clockFinding(difference))
        case .sameMachine, .unknown: break
        }
        return (findings + (await commandFindings(found)), manifest)
    }

    /// The dynamic configuration can specify commands. If the DCS has none or is unreachable, the local copy applies.
    func commandFindings(_ cluster: Cluster?) async -> [Finding] {
        var current = configuration
        if let stored = cluster?.configuration { _ = try? current.adopt(stored) }
        let isInitialized = cluster.map { $0.initialize != .absent } ?? false
        return await offPool { [current] in
            ConfiguredCommand.findings(
                current.local, standby: current.cluster.standbyCluster,
                isBootstrapped: isInitialized || FileReading.exists(postgres.dataDirectory.appending("PG_VERSION")))
        }
    }

    static func rightsFindings(_ rights: StoreProbe.Rights) -> (findings: [Finding], manifest: String) {
        switch rights {
        case .none: return ([], "")
        case .unknown(let failure): return ([Finding("rights", .bad, "can't be asked for: \(failure)")], "")
        case .known(let missing, let all, let account):
            let who = "\(account.namespace)/\(account.name)"
            if missing.isEmpty { return ([.good("rights", "all \(all.count) that \(who) needs")], "") }
            let needed = missing.filter { $0.need == .always }.map(\.words)
            var findings: [Finding] = []
            if !needed.isEmpty {
                findings.append(
                    Finding("rights", .bad, "\(who) may not: \(needed.joined(separator: ", "))", remedy: "see below"))
            }
            for right in missing {
                guard case .optional(let purpose) = right.need else { continue }
                findings.append(
                    Finding(
                        "rights", .doubtful, "\(who) may not \(right.words)", remedy: "only needed for \(purpose)"))
            }
            // Emit the complete Role for each namespace with a missing permission, because applying a partial one would
            // remove the other permissions.
            let namespaces = Set(missing.map(\.namespace))
            let granted = all.filter { namespaces.contains($0.namespace) }
            return (findings, KubernetesRight.manifest(granting: granted, to: account))
        }
    }

    /// When a Consul agent leaves its cluster, Consul invalidates the sessions that were created through it.
    static func consulFinding(leaves: Bool) -> Finding {
        let name = "Consul's agent"
        guard leaves else { return .good(name, "keeps its sessions when it is stopped") }
        return Finding(
            name, .doubtful,
            "leaves when it is stopped, and takes the leader key with it: a restart of Consul beside the primary is a"
                + " failover, with two primaries for a moment",
            remedy: "set leave_on_terminate = false in the agent's configuration")
    }

    private func timings(
        _ store: any ConfigurationStore, by deadline: Moment
    ) async throws(StoreFailure) -> (times: [Duration], cluster: Cluster) {
        // The first read includes connecting, so it is not counted.
        var cluster = try await store.readCluster(by: deadline)
        var times: [Duration] = []
        for _ in 0..<Self.reads where time.now < deadline {
            let start = time.now
            cluster = try await store.readCluster(by: deadline)
            times.append(time.now - start)
        }
        return (times, cluster)
    }

    private static func words(_ cluster: Cluster) -> String {
        if cluster.members.isEmpty, cluster.initialize == .absent {
            return "answers, knows nothing of this cluster yet"
        }
        let leader = cluster.leader.map { "leader \($0.name)" } ?? "no leader"
        return "answers, \(cluster.members.count) members, \(leader)"
    }

    /// Every HA cycle needs a response within `retry_timeout`, and a primary that receives none is demoted within
    /// `ttl`.
    static func speedFinding(_ times: [Duration], settings: ClusterSettings) -> Finding {
        let sorted = times.sorted()
        guard let worst = sorted.last else {
            return Finding("store's speed", .doubtful, "there was no time to measure")
        }
        let median = sorted[sorted.count / 2]
        let saw =
            "median \(median.words), longest \(worst.words) of \(times.count) reads; retry_timeout "
            + "\(settings.retryTimeout.words), loop_wait \(settings.loopWait.words)"
        if worst >= settings.retryTimeout {
            return Finding(
                "store's speed", .bad, saw, remedy: "a primary would be demoted: make it faster, or raise ttl")
        }
        if worst * 4 >= settings.retryTimeout || median * 10 >= settings.loopWait {
            return Finding("store's speed", .doubtful, saw, remedy: "slow disks under the store are the usual reason")
        }
        return .good("store's speed", saw)
    }

    /// Leases do not depend on synchronized clocks, but certificates, tokens and schedules do.
    static func clockFinding(_ difference: Duration) -> Finding {
        let distance = difference < .zero ? .zero - difference : difference
        let saw = "ours is \(distance.words) \(difference < .zero ? "behind" : "ahead of") the store's"
        // The DCS reports its time in whole seconds.
        if distance <= .seconds(2) { return .good("clock", "agrees with the store's") }
        let remedy =
            "let something like chrony set it: certificates and tokens are refused, schedules come at wrong times"
        return Finding("clock", distance > .seconds(60) ? .bad : .doubtful, saw, remedy: remedy)
    }

    /// Checks whether the cluster exists at another location, before a member bootstraps or takes over one that appears
    /// empty. Returns nil if there is no conflict.
    private func homeFinding() async -> Finding? {
        let directory = await controlDataReader.inspect(by: time.now + .seconds(5))
        let places = OtherPlaces(local, time: time)
        let home = ClusterHome.find(directory, await places.look(), me: local.name)
        guard let text = home.text(directory, here: places.here) else { return nil }
        if case .moved = home { return Finding("cluster's place", .doubtful, text) }
        return Finding("cluster's place", .bad, text)
    }

    /// Compares the system identifiers, because a member must never become the leader with another cluster's data.
    private func systemFinding(_ cluster: Cluster) async -> Finding {
        let ours = (try? await controlDataReader.read(by: time.now + .seconds(5)))?.systemIdentifier
        return Self.systemFinding(ours: ours, cluster.initialize, scope: local.scope)
    }

    static func systemFinding(ours: SystemIdentifier?, _ stored: InitializeKey, scope: String) -> Finding {
        let name = "cluster's identity"
        switch stored {
        case .absent:
            guard let ours else { return .good(name, "not made yet") }
            return .good(name, "not in the store yet; our data are of system \(ours)")
        case .inProgress: return .good(name, "somebody is making the cluster")
        case .invalid(let text):
            return Finding(
                name, .bad, "the store's initialize key is no system identifier: \(text)",
                remedy: "if the cluster is to be made anew: patronictl remove \(scope)")
        case .done(let theirs):
            guard let ours, ours != theirs else { return .good(name, "system \(theirs)") }
            return Finding(
                name, .bad, "our data are of system \(ours), the cluster's of \(theirs)",
                remedy: "another cluster's data directory, or another cluster's scope: check scope and data_dir")
        }
    }
}
