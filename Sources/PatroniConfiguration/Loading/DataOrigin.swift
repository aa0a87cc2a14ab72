// Determines whether the state files in a data directory were written for this member.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

package enum DataOrigin: Sendable {
    case thisMember
    /// A base backup or a replica that no agent has started since it was copied.
    case copy
    /// An agent with another name or scope has run the server. That matches both a snapshot and a renamed member.
    case otherName

    /// This call blocks.
    init(of directory: FilePath, scope: String, name: MemberName) {
        // Base backups omit this file. Patroni and this agent always pass the scope on the command line.
        let options = (try? FileReading.text(directory.appending("postmaster.opts"))) ?? ""
        let wasStartedByAgent = options.contains("\"--cluster_name=")
        let owner = (try? JSON.parse(FileReading.text(AgentFile.lastSeenDCSState.path(in: directory))))?["owner"]?
            .string
        let isOwnName = owner.map { $0 == "\(scope)/\(name)" }
        if FileReading.exists(directory.appending("backup_label"))
            || !wasStartedByAgent && isOwnName != true && FileReading.exists(directory.appending("standby.signal"))
        {
            self = .copy
        } else {
            let isOwnScope = !wasStartedByAgent || options.contains("\"--cluster_name=\(scope)\"")
            self = isOwnName ?? isOwnScope ? .thisMember : .otherName
        }
    }
}
