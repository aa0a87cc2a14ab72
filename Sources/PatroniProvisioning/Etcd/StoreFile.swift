// The list of etcd voters for the agent and patronictl, which is updated as nodes join and leave.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// The list is a separate file, so that only the operator ever edits `patroni.yml`.
struct StoreFile: Sendable {
    let layout: Layout

    var urls: [String] {
        let tree = try? YAML.parse(try FileReading.bytes(layout.storeFile))
        return (tree?["etcd3"]?["hosts"]).words.map { "https://" + $0 }
    }

    /// Writes the current voters to the file. Returns whether the list changed.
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
