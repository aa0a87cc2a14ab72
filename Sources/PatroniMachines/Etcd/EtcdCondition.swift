// What this machine's member of etcd needs now, and what the operator should know: decided from a survey alone.

import PatroniCore

enum EtcdChore: Sendable, Equatable {
    /// etcd has hit its quota and refuses writes.
    case freeSpace
    case defragment
    /// A newer program is installed than the one that runs.
    case restart
}

struct EtcdCondition: Sendable {
    var survey: EtcdSurvey
    var address: String
    var quota = EtcdSettings.defaultQuota
    /// The version of the installed program, when that is another file than the one that runs.
    var installed: String?

    var own: EtcdSurvey.Member? { survey.member(at: address) }

    var chore: EtcdChore? {
        guard let status = own?.status, survey.hasMajority else { return nil }
        if survey.hasAlarm("NOSPACE") { return .freeSpace }
        // Both take this member away for a moment, which only a whole cluster can afford.
        guard survey.isWhole else { return nil }
        if installed != nil, upgradeObstacle == nil { return .restart }
        let free = status.size - status.sizeInUse
        return free > quota / 32 && free > status.sizeInUse ? .defragment : nil
    }

    /// etcd goes from one minor version to the next, and never back.
    var upgradeObstacle: String? {
        let running = survey.members.compactMap { $0.status.map { Self.minor($0.version) } }
        guard let installed, let own, let version = own.status?.version, let oldest = running.min() else { return nil }
        let new = Self.minor(installed)
        if new >= Self.minor(version), new <= oldest + 1 { return nil }
        return "etcd \(installed) is installed on \(own.label), and can't follow \(version), which keeps running. "
            + "Install the same or the next minor version before that machine restarts."
    }

    private static func minor(_ version: String) -> Int {
        version.split(separator: ".").prefix(2).reduce(0) { $0 * 1000 + (Int($1) ?? 0) }
    }

    var summary: String {
        let statuses = survey.members.compactMap(\.status)
        let leader = survey.members.first(where: \.leads).map { "\($0.label) leads" } ?? "no leader"
        let versions = Set(statuses.map(\.version)).sorted().listed("and")
        let size = ByteCount(statuses.map(\.size).max() ?? 0).short
        return "etcd \(versions): \(survey.voters.count { $0.status != nil }) of \(survey.voters.count) voters answer, "
            + "\(leader), \(size) of \(ByteCount(quota).short)."
    }

    /// Each says what is wrong and what to do.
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
        if survey.hasAlarm("NOSPACE") {
            found.append("etcd is full and refuses writes. patroni-care frees what old versions of keys take.")
        }
        if survey.hasAlarm("CORRUPT") {
            found.append("etcd reports a corrupt member (etcdctl alarm list). Let that machine leave and join again.")
        }
        return found + [upgradeObstacle, EtcdSurvey.advice(voters: survey.voters.count)].compactMap(\.self)
    }
}
