// Derives this node's etcd maintenance task and the operator warnings from the cluster status, without side effects.

import PatroniClusterModel
import PatroniSupport

enum EtcdChore: Sendable, Equatable {
    /// etcd has reached its quota and rejects writes.
    case freeSpace
    case defragment
    /// The installed etcd binary has been replaced since the running process started.
    case restart
}

struct EtcdCondition: Sendable {
    var survey: EtcdSurvey
    var address: String
    var quota = EtcdSettings.defaultQuota
    /// The version of the installed binary, if it is a different file from the running one.
    var installed: String?
    /// The free disk space of each member in bytes, keyed by name. The values for other nodes are the last that they
    /// published.
    var availableSpace: [String: Int64] = [:]

    /// Enough space for two more of etcd's preallocated WAL files.
    static let spaceReserve: Int64 = 128 << 20

    var own: EtcdSurvey.Member? { survey.member(at: address) }

    var chore: EtcdChore? {
        guard let own, own.status != nil, survey.hasMajority else { return nil }
        if survey.hasAlarm("NOSPACE") { return .freeSpace }
        // A restart or defragmentation makes this member briefly unavailable, so all members must be healthy.
        guard survey.isWhole else { return nil }
        if installed != nil, upgradeObstacle == nil { return .restart }
        return isFragmented && spaceObstacle(for: own) == nil ? .defragment : nil
    }

    /// The versions that determine the allowed upgrades, or nil if this node's member is not responding.
    var upgradePath: EtcdUpgradePath? {
        guard let version = own?.status?.version else { return nil }
        let oldest = survey.members.compactMap { $0.status?.version }.min { EtcdUpgradePath.isOlder($0, than: $1) }
        return EtcdUpgradePath(own: version, oldest: oldest ?? version)
    }

    var upgradeObstacle: String? {
        guard let installed, let own, let path = upgradePath, let reason = path.obstacle(to: installed) else {
            return nil
        }
        return "etcd \(installed) is installed on \(own.label), and can't follow \(path.own), which keeps running. "
            + "\(reason) Do not restart that node until then."
    }

    /// Returns the reason why `member` cannot be defragmented. Defragmentation writes a second copy of the data, and
    /// etcd exits if its disk fills up.
    func spaceObstacle(for member: EtcdSurvey.Member) -> String? {
        guard let available = availableSpace[member.name] else {
            return "The free disk space of etcd on \(member.label) is unknown. Check patroni-care on that node."
        }
        let size = member.status?.sizeInUse ?? 0
        let required = size + size / 4 + Self.spaceReserve
        if available >= required { return nil }
        return "Defragmenting etcd on \(member.label) requires \(ByteCount(required).short) of free disk space, but "
            + "\(ByteCount(available).short) is available. Free some space on that node."
    }

    private var isFragmented: Bool {
        guard let status = own?.status else { return false }
        let free = status.size - status.sizeInUse
        return free > quota / 32 && free > status.sizeInUse
    }

    var summary: String {
        let statuses = survey.members.compactMap(\.status)
        let leader = survey.members.first(where: \.leads).map { "\($0.label) leads" } ?? "no leader"
        let versions = Set(statuses.map(\.version)).sorted().listed("and")
        let size = ByteCount(statuses.map(\.size).max() ?? 0).short
        return "etcd \(versions): \(survey.voters.count { $0.status != nil }) of \(survey.voters.count) voters answer, "
            + "\(leader), \(size) of \(ByteCount(quota).short)."
    }

    /// Messages that each describe a problem and how to fix it.
    var troubles: [String] {
        var found: [String] = []
        for member in survey.members {
            let remove = "patroni remove \(member.label) if it is gone for good."
            if member.isLearner {
                found.append("\(member.label) has not finished joining etcd. Repeat patroni join there; \(remove)")
            } else if member.status == nil {
                found.append("etcd on \(member.label) does not answer. Look at patroni-etcd there; \(remove)")
            } else if !member.isWell {
                found.append("etcd on \(member.label) knows no leader. Look at its network to the other machines.")
            } else if let size = member.status?.sizeInUse, size > quota / 5 * 4 {
                found.append(
                    "etcd on \(member.label) holds \(ByteCount(size).short), near its quota. Delete keys, or "
                        + "raise ETCD_QUOTA_BACKEND_BYTES in /etc/patroni-etcd/etcd.conf on each machine.")
            }
        }
        if let own, isFragmented, let obstacle = spaceObstacle(for: own) { found.append(obstacle) }
        if survey.hasAlarm("NOSPACE") {
            found.append("etcd is full and refuses writes. patroni-care frees what old versions of keys take.")
        }
        if survey.hasAlarm("CORRUPT") {
            found.append("etcd reports a corrupt member (etcdctl alarm list). Let that machine leave and join again.")
        }
        return found + [upgradeObstacle, EtcdSurvey.advice(voters: survey.voters.count)].compactMap(\.self)
    }
}
