// Decides which etcd maintenance task this node must run and which warnings to show. This code has no side effects.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

enum EtcdMaintenanceTask: Sendable, Equatable {
    /// etcd has reached its quota and rejects writes.
    case clearNoSpaceAlarm
    case defragment
    /// The installed etcd binary has been replaced since the running process started.
    case restartWithNewBinary
}

struct EtcdHealth: Sendable {
    var clusterStatus: EtcdClusterStatus
    var localAddress: String
    var backendQuotaBytes = EtcdSettings.defaultBackendQuotaBytes
    /// The version of the etcd binary on disk if that binary was replaced after etcd started. Otherwise nil.
    var newlyInstalledBinaryVersion: String?
    /// See ``EtcdUpgradePath/mightReplayV2Requests``.
    var mightReplayV2Requests = false
    /// The free disk space of each etcd member in bytes, keyed by member name. Values for other nodes are the latest
    /// that those nodes published in etcd.
    var freeDiskBytesByMember: [String: Int64] = [:]

    /// The disk space in bytes that must stay free. It is enough for two more of etcd's preallocated WAL files.
    static let reservedDiskBytes: Int64 = 128 << 20

    var localMember: EtcdClusterStatus.Member? { clusterStatus.member(at: localAddress) }

    var pendingTask: EtcdMaintenanceTask? {
        guard let localMember, localMember.status != nil, clusterStatus.hasQuorum else { return nil }
        if clusterStatus.hasAlarm("NOSPACE") { return .clearNoSpaceAlarm }
        // A restart or defragmentation makes this member briefly unavailable, so all members must be healthy.
        guard clusterStatus.isFullyHealthy else { return nil }
        if newlyInstalledBinaryVersion != nil, upgradeBlocker == nil { return .restartWithNewBinary }
        return isFragmented && defragmentationSpaceProblem(for: localMember) == nil ? .defragment : nil
    }

    /// The running etcd versions, which determine the allowed upgrades, or nil if the etcd member on this node is not
    /// responding.
    var upgradePath: EtcdUpgradePath? {
        guard let version = localMember?.status?.version else { return nil }
        let oldest = clusterStatus.members.compactMap { $0.status?.version }.min {
            EtcdUpgradePath.isOlder($0, than: $1)
        }
        return EtcdUpgradePath(
            localVersion: version, oldestMemberVersion: oldest ?? version, mightReplayV2Requests: mightReplayV2Requests)
    }

    var upgradeBlocker: ClusterProblem? {
        guard let newlyInstalledBinaryVersion, let localMember, let path = upgradePath,
            let reason = path.blocker(toStarting: newlyInstalledBinaryVersion)
        else {
            return nil
        }
        return ClusterProblem(
            .etcd, about: "version on \(localMember.displayName)",
            message: """
                etcd \(newlyInstalledBinaryVersion) is installed on \(localMember.displayName), but the running version \
                \(path.localVersion) cannot be upgraded to it.
                """, advice: "\(reason) Do not restart that node until this is fixed.")
    }

    /// Returns the reason why `member` cannot be defragmented. Defragmentation writes a second copy of the data, and
    /// etcd exits if its disk fills up.
    func defragmentationSpaceProblem(for member: EtcdClusterStatus.Member) -> ClusterProblem? {
        let subject = "disk space on \(member.displayName)"
        guard let available = freeDiskBytesByMember[member.name] else {
            return ClusterProblem(
                .etcd, about: subject,
                message: "Cannot defragment etcd on \(member.displayName) because its free disk space is unknown.",
                advice: "Check patroni-care.service on that node.")
        }
        let size = member.status?.databaseSizeInUse ?? 0
        let required = size + size / 4 + Self.reservedDiskBytes
        if available >= required { return nil }
        return ClusterProblem(
            .etcd, about: subject,
            message: """
                Defragmenting etcd on \(member.displayName) requires \(ByteCount(required).humanReadable) of free disk \
                space, but \(ByteCount(available).humanReadable) is available.
                """, advice: "Free some space on that node.")
    }

    private var isFragmented: Bool {
        guard let status = localMember?.status else { return false }
        let free = status.databaseSize - status.databaseSizeInUse
        return free > backendQuotaBytes / 32 && free > status.databaseSizeInUse
    }

    var summary: String {
        let statuses = clusterStatus.members.compactMap(\.status)
        let leader = clusterStatus.members.first(where: \.isLeader).map { "leader \($0.displayName)" } ?? "no leader"
        let versions = Set(statuses.map(\.version)).sorted().joinedAsList("and")
        let size = ByteCount(statuses.map(\.databaseSize).max() ?? 0).humanReadable
        let responding = clusterStatus.voters.count { $0.status != nil }
        return """
            etcd \(versions): \(responding) of \(clusterStatus.voters.count) voting members responding, \(leader), \
            \(size) of \(ByteCount(backendQuotaBytes).humanReadable) used.
            """
    }

    var problems: [ClusterProblem] {
        var problems = clusterStatus.members.compactMap { member in
            problem(of: member).map {
                ClusterProblem(.etcd, about: "member \(member.displayName)", message: $0.message, advice: $0.advice)
            }
        }
        if let localMember, isFragmented, let obstacle = defragmentationSpaceProblem(for: localMember) {
            problems.append(obstacle)
        }
        if clusterStatus.hasAlarm("NOSPACE") {
            problems.append(
                ClusterProblem(
                    .etcd, about: "NOSPACE",
                    message: "etcd has exceeded its quota and is rejecting writes (NOSPACE alarm).",
                    advice: "patroni-care will compact and defragment it automatically."))
        }
        if clusterStatus.hasAlarm("CORRUPT") {
            problems.append(
                ClusterProblem(
                    .etcd, about: "CORRUPT", message: "etcd reports a corrupt member (CORRUPT alarm).",
                    advice: """
                        Identify the node with "etcdctl alarm list", then run "patroni leave" and "patroni join" on it.
                        """))
        }
        let voterCountWarning = EtcdClusterStatus.voterCountWarning(voters: clusterStatus.voters.count)
        return problems + [upgradeBlocker, voterCountWarning].compactMap(\.self)
    }

    private func problem(of member: EtcdClusterStatus.Member) -> (message: String, advice: String)? {
        let name = member.displayName
        let hasLostQuorum = clusterStatus.voters.count { $0.status != nil } <= clusterStatus.voters.count / 2
        let remove =
            hasLostQuorum
            ? "If the node is permanently lost, see runbooks/etcd-quorum.md in the manual."
            : "If the node is permanently lost, run \"patroni remove \(name)\"."
        if member.isLearner {
            return ("\(name) has not finished joining etcd.", "Run \"patroni join\" on it again. \(remove)")
        }
        guard let status = member.status else {
            return ("etcd on \(name) is not responding.", "Check patroni-etcd.service on that node. \(remove)")
        }
        if !member.isHealthy {
            return hasLostQuorum
                ? ("etcd on \(name) has lost quorum: too few etcd members are responding.", "")
                : ("etcd on \(name) has no leader.", "Check its network connection to the other nodes.")
        }
        guard status.databaseSizeInUse > backendQuotaBytes / 5 * 4 else { return nil }
        return (
            "The etcd database on \(name) is close to its quota (\(ByteCount(status.databaseSizeInUse).humanReadable) used).",
            "Delete keys, or increase ETCD_QUOTA_BACKEND_BYTES in /etc/patroni-etcd/etcd.conf on each node."
        )
    }
}
