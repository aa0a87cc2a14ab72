// The list of etcd's voters for the agent and patronictl, which follows machines that come and go.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// A file of its own, so that the member's file belongs to the operator alone.
struct StoreFile: Sendable {
    let layout: Layout

    var urls: [String] {
        let tree = try? YAML.parse(try FileReading.bytes(layout.storeFile))
        return (tree?["etcd3"]?["hosts"]).words.map { "https://" + $0 }
    }

    /// True when the list has changed.
    @discardableResult
    func follow(_ survey: EtcdSurvey) throws(MachineFailure) -> Bool {
        let new = survey.clientURLs.sorted()
        if new.isEmpty || new == urls { return false }
        let hosts = JSON(words: new.map { String($0.trimmingPrefix("https://")) })
        let text = "# etcd's voters, kept up to date by patroni-care. This list counts instead of patroni.yml's.\n"
        try OwnedFile.write(
            layout.storeFile, text + YAML.text(["etcd3": ["hosts": hosts]]), for: .group(of: layout.postgres))
        return true
    }
}
