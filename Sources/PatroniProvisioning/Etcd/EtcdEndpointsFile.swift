// The list of etcd voters for the agent and patronictl, which is updated as nodes join and leave.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// The generated configuration file that lists the etcd endpoints. The list has its own file so that no program has to
/// rewrite the operator's `patroni.yml`.
struct EtcdEndpointsFile: Sendable {
    let layout: NodeLayout

    var urls: [String] {
        let tree = try? YAML.parse(try FileReading.bytes(layout.etcdEndpointsFile))
        return (tree?["etcd3"]?["hosts"]).stringArray.map { "https://" + $0 }
    }

    /// Writes the current voters to the file. Returns whether the list changed.
    @discardableResult
    func update(_ etcdStatus: EtcdClusterStatus) throws(NodeError) -> Bool {
        let new = etcdStatus.clientURLs.sorted()
        if new.isEmpty || new == urls { return false }
        let hosts = JSON(strings: new.map { String($0.trimmingPrefix("https://")) })
        let text = "# etcd endpoints, updated automatically by patroni-care. This list overrides patroni.yml.\n"
        try OwnedFile.write(
            layout.etcdEndpointsFile, text + YAML.text(["etcd3": ["hosts": hosts]]),
            for: .group(of: layout.postgresUser))
        return true
    }
}
