// The problems and summaries that the members report about backups.

import PatroniClusterModel
import PatroniSupport

extension Assessment {
    var backupProblems: [String] {
        let isManaged = facts.cluster.configuration?.values["backup"]?["repository"]?.string?.isEmpty == false
        return reachableMembers.flatMap { member -> [String] in
            let response = facts.responses[member.name]
            if let report = response?.whyResponse?["backup"] {
                return (report["problems"]?.array ?? []).compactMap(\.string)
            }
            guard isManaged, response?.whyResponse != nil || response?.statusPage?["program"] == nil else { return [] }
            return [
                """
                \(member.name) ignores the backup settings, so it does not archive WAL as a primary. Upgrade its \
                agent, or check its log for an invalid setting.
                """
            ]
        }
    }

    var backupSummaries: [String] {
        reachableMembers.flatMap { member -> [String] in
            let report = facts.responses[member.name]?.whyResponse?["backup"]
            let copy = report?["copy"]?.string.map {
                "\(member.name) has a restored copy in \"\($0)\". To delete it, run \"patronictl restore --delete-copy\"."
            }
            return [report?["summary"]?.string, copy].compactMap(\.self)
        }
    }
}
