// Detects Raft entries that etcd 3.7 cannot replay.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// At startup, etcd replays every entry since its last Raft snapshot. Up to 3.5, a member writes its attributes and the
/// cluster version as v2 requests. etcd 3.6 converts those, but 3.7 panics.
struct EtcdRaftLog: Sendable {
    private let snapshotDirectory: FilePath
    private let walDirectory: FilePath

    init(_ settings: EtcdSettings) {
        snapshotDirectory = settings.dataDirectory.appending("member/snap")
        walDirectory = settings.walDirectory
    }

    /// Returns whether the entries after the last snapshot might include a v2 request. The cluster version becomes 3.6
    /// only after the last member has left 3.5, so no such request follows a snapshot that contains that version.
    func mightContainV2Requests(_ tools: ToolRunner) async -> Bool {
        let snapshots = ((try? FileReading.entryNames(in: snapshotDirectory)) ?? []).filter { $0.hasSuffix(".snap") }
        // The names consist of the term and the index, as hexadecimal numbers of a fixed width.
        if let newest = snapshots.max(),
            (try? await tools.succeeds([
                "grep", "-qaE", #""Path":"/0/version"[^}]*"Value":"3\.6\."#, snapshotDirectory.appending(newest).string,
            ])) == true
        {
            return false
        }
        // A cluster that was created or restored with 3.6 has no such snapshot at first.
        return (try? await tools.succeeds(["grep", "-RqaE", "/0/(members/|version)", walDirectory.string])) ?? true
    }
}
