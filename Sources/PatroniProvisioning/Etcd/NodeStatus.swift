// The status that a node publishes in etcd: its free disk space and the expiry of its certificates.

import PatroniPlatform
import PatroniSupport

struct NodeStatus: Sendable, Equatable {
    /// The number of bytes available to etcd.
    var availableSpace: Int64
    var certificateExpiry: WallTime
    /// The node's address if it is a witness, and otherwise nil. A snapshot restore uses it to know that no agent runs
    /// at that address.
    var witnessAddress: String?

    /// Publishes this status if it has changed materially, and returns the status of each member that has one.
    func exchange(as name: String, among etcdStatus: EtcdClusterStatus, _ keys: MaintenanceKeys) async -> [String:
        NodeStatus]
    {
        var all = ((try? await keys.read(.status)) ?? [:]).compactMapValues(NodeStatus.init(text:))
        if all[name].map(isClose(to:)) != true, (try? await keys.put(.status, name, text)) == nil {
            // If the new status could not be written, delete an old one that overstates the free space, because a
            // missing value is safer. An etcd that has reached its quota rejects writes but accepts deletions.
            if let old = all[name], old.availableSpace > availableSpace { try? await keys.delete(.status, name) }
        }
        all[name] = self
        return all.filter { entry in
            NodeRecord.isValid(name: entry.key) && etcdStatus.members.contains { $0.name == entry.key }
        }
    }

    private func isClose(to other: NodeStatus) -> Bool {
        certificateExpiry == other.certificateExpiry && witnessAddress == other.witnessAddress
            && abs(availableSpace - other.availableSpace) <= availableSpace / 10
    }

    private var text: String {
        let json: JSON = [
            "available_space": .int(availableSpace), "witness_address": JSON(witnessAddress),
            "certificate_expiry": .string(certificateExpiry.iso8601()),
        ]
        return json.text()
    }
}

extension NodeStatus {
    init(_ certificates: NodeCertificates) {
        let space = try? FileSystemSpace.at(certificates.host.layout.etcdData)
        self.init(
            availableSpace: Int64(clamping: space?.available ?? 0), certificateExpiry: certificates.earliestExpiry,
            witnessAddress: certificates.node.role == .witness ? certificates.node.address : nil)
    }

    init?(text: String) {
        guard let json = try? JSON.parse(text), let space = json["available_space"]?.int, space >= 0,
            let expiry = json["certificate_expiry"]?.wallTime
        else { return nil }
        self.init(availableSpace: space, certificateExpiry: expiry, witnessAddress: json["witness_address"]?.string)
    }
}
