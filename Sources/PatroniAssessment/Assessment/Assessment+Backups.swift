// The problems and summaries that the members report about backups.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    var backupProblems: [ClusterProblem] {
        let isManaged = facts.cluster.configuration?.values["backup"]?["repository"]?.string?.isEmpty == false
        return reachableMembers.flatMap { member -> [ClusterProblem] in
            let diagnosis = diagnosis(of: member.name)
            if let report = diagnosis?.backup { return report.problems }
            guard isManaged, diagnosis != nil || status(of: member.name)?.reportsProgram == false else { return [] }
            return [
                ClusterProblem(
                    .backup,
                    message:
                        "\(member.name) ignores the backup settings, so as a primary it takes no backups, and archives WAL only if archive_command is configured.",
                    advice:
                        "Unless you are rolling back to Patroni, upgrade its agent, or check its log for an invalid setting."
                )
            ]
        }
    }

    var backupSummaries: [String] {
        reachableMembers.flatMap { member -> [String] in
            let report = diagnosis(of: member.name)?.backup
            let copy = report?.copyDirectory.map {
                "\(member.name) has a restored copy in \"\($0)\". To delete it, run \"patronictl restore --delete-copy\"."
            }
            return [report?.summary, copy].compactMap(\.self)
        }
    }
}
