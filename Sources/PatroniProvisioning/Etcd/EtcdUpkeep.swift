// Performs the maintenance tasks of this node's etcd member.

import PatroniClusterModel
import PatroniSupport

struct EtcdUpkeep: Sendable {
    let admin: EtcdAdmin
    let host: Host

    /// Performs a task and returns a description of it. Returns nil if another node holds the maintenance lock or a
    /// member has become unhealthy.
    func carryOut(_ chore: EtcdChore, _ condition: EtcdCondition) async throws(MachineFailure) -> String? {
        guard let own = condition.own, let url = own.clientURL else { return nil }
        // A full etcd grants no leases, so the lock cannot be taken. It also accepts no writes that the task could
        // disturb.
        if chore == .freeSpace { return try await freeSpace(condition, url) }
        var done: String?
        _ = try await admin.inTurn(own.name, url) { () throws(MachineFailure) in
            let now = try await admin.survey()
            guard now.isWhole, let own = now.member(at: condition.address) else { return }
            if chore == .defragment, let obstacle = condition.spaceObstacle(for: own) { throw MachineFailure(obstacle) }
            try await admin.handOver(from: own, in: now)
            if chore == .restart {
                try await EtcdSnapshots(host: host).take(from: url, before: "upgrade")
                try await host.services.restart(Services.etcd)
                done = "restarted etcd, whose program was replaced: \(condition.installed ?? "") runs"
            } else {
                try await admin.call(url, "maintenance/defragment", within: .seconds(120))
                done = "defragmented etcd"
            }
            try await eventually(within: .seconds(60)) { () throws(MachineFailure) in
                guard try await admin.survey().isWhole else { throw MachineFailure("etcd has not become whole again") }
            }
        }
        return done
    }

    /// Compacts etcd and defragments all members. A member that stayed full would raise the alarm again, possibly
    /// before its own node has detected it.
    private func freeSpace(_ condition: EtcdCondition, _ url: String) async throws(MachineFailure) -> String {
        // The error is ignored, because the call fails if another node has already compacted to this revision.
        let compaction: JSONObject = ["revision": JSON(condition.own?.status?.revision), "physical": true]
        _ = try? await admin.call(url, "kv/compaction", compaction, within: .seconds(120))
        var obstacles: [String] = []
        for var member in condition.survey.members where member.isWell {
            guard let url = member.clientURL else { continue }
            // The compaction has reduced the amount that has to be copied.
            member.status = EtcdSurvey.Status(try await admin.call(url, "maintenance/status"))
            if member.status?.size ?? 0 < condition.quota / 2 { continue }
            if let obstacle = condition.spaceObstacle(for: member) {
                obstacles.append(obstacle)
                continue
            }
            // Each member compacts independently, so it can finish later than the one that received the request.
            try await eventually(within: .seconds(10)) { () throws(MachineFailure) in
                if try await size(at: url) < condition.quota / 2 { return }
                try await admin.call(url, "maintenance/defragment", within: .seconds(120))
                let size = try await size(at: url)
                guard size < condition.quota / 10 * 9 else {
                    throw MachineFailure("etcd's keys alone take \(ByteCount(size).short), so it stays full")
                }
            }
        }
        guard obstacles.isEmpty else { throw MachineFailure("etcd is still full. " + obstacles.joined(separator: " ")) }
        for alarm in try await admin.call(url, "maintenance/alarm", ["action": "GET"])["alarms"]?.array ?? []
        where alarm["alarm"] == "NOSPACE" {
            let end: JSONObject = ["action": "DEACTIVATE", "alarm": "NOSPACE", "memberID": alarm["memberID"] ?? "0"]
            try await admin.call(url, "maintenance/alarm", end)
        }
        return "compacted and defragmented etcd, which was full, and ended its alarm"
    }

    private func size(at url: String) async throws(MachineFailure) -> Int64 {
        EtcdSurvey.Status(try await admin.call(url, "maintenance/status")).size
    }
}
