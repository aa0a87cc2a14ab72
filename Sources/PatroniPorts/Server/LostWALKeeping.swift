// The port through which the agent preserves and reports transactions lost in a failover.

import PatroniClusterModel
import PatroniSupport

/// Preserves WAL that exists only on this member, and reports the transactions in it.
package protocol LostWALKeeping: Sendable {
    /// Records the commits that the stopped server has and `leader` lacks, and copies their WAL. Call this method before the data
    /// directory is removed. Returns why only an operator is allowed to remove it, or nil.
    func preserveLostWAL(comparedWith leader: Upstream) async -> String?
    /// Returns this member's records of diverged WAL, newest first.
    func divergedWALRecords(by deadline: Moment) async -> [DivergedWAL]
    /// Returns the individual lost transactions for each record of diverged WAL whose WAL files were preserved.
    func lostChanges(by deadline: Moment) async -> [LostChanges]
}
