// Keeps samples of the last hour for the dashboard's charts.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

struct ChartSampleBuffer {
    static let interval: Duration = .seconds(10)
    private static let capacity = 360

    private(set) var samples: [JSON] = []

    /// Adds a sample. It uses only the status that the HA loop has published, and queries no server.
    mutating func add(_ snapshot: StatusSnapshot, at now: WallTime) -> JSON {
        var sample: JSONObject = ["t": .int(now.secondsSince1970), "wal": .null]
        // Without the DCS, as after this agent's start, the leader is unknown rather than absent.
        if let cluster = snapshot.cluster {
            sample["leader"] = JSON(cluster.leaderName?.text)
            sample["wal"] = cluster.status.leaderLSN.map { .int(Int64(clamping: $0.rawValue)) } ?? .null
            let lags = cluster.members.compactMap { member -> (String, JSON)? in
                guard member.name != cluster.leader?.name else { return nil }
                return ClusterOverview.PositionWithLag(member.position, leader: cluster.status.leaderLSN ?? .zero).lag
                    .map { (member.name.text, .int($0.bytes)) }
            }
            sample["lag"] = .object(JSONObject(lags.sorted { $0.0 < $1.0 }))
        }
        if samples.count == Self.capacity { samples.removeFirst() }
        samples.append(.object(sample))
        return .object(sample)
    }
}
