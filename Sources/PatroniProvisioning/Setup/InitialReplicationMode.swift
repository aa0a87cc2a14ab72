// The replication mode of a new cluster, and the prompt with which `patroni init` lets the operator choose it.

import PatroniSupport

enum InitialReplicationMode: String, Sendable {
    case synchronous, asynchronous

    /// Earlier releases have stored `true` for synchronous replication.
    init(setting: JSON?) { self = setting == true || setting == "quorum" ? .synchronous : .asynchronous }

    /// The value of `synchronous_mode`. In quorum mode, the failure of one standby does not delay commits.
    var setting: JSON { self == .synchronous ? "quorum" : false }

    /// Explains the modes and prompts until the answer is valid. There is no default, because the choice determines
    /// whether a failover can lose data. Throws at the end of input.
    static func prompt(on host: Host) async throws(NodeError) -> InitialReplicationMode {
        host.printLine(
            """
            Choose the replication mode:
              1) synchronous:  a failover takes seconds and loses no acknowledged commit, but commits wait for a standby
              2) asynchronous: commits do not wait, but a failover takes about 30 s and can lose the latest commits
            """)
        while let answer = await host.prompt("Replication mode [1/2]: ") {
            switch answer {
            case "1", "s", "sync", "synchronous": return .synchronous
            case "2", "a", "async", "asynchronous": return .asynchronous
            default: host.printLine("Enter 1 for synchronous or 2 for asynchronous replication.")
            }
        }
        throw NodeError(
            """
            no replication mode was chosen, so nothing was changed
            HINT: Use --synchronous or --asynchronous to skip this prompt.
            """)
    }
}
