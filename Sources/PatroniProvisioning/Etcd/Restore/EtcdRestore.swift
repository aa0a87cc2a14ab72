// Replaces the data of this node's etcd member with a snapshot.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Restores an etcd snapshot on one node. The restored etcd cluster has the same voters as the old cluster, and each
/// node serves only one of these clusters at a time. The old and the restored cluster can therefore never both have
/// quorum, in whatever order the nodes are restored. Nodes that restore different files get different cluster IDs and
/// reject each other.
struct EtcdRestore: Sendable {
    let snapshot: SnapshotFile
    let node: NodeRecord
    /// The addresses of all voters, sorted.
    let voterAddresses: [String]
    /// The ID of this restore: a hash of the snapshot file, the voters and the attempt number. All nodes therefore
    /// compute the same ID.
    let id: String

    private var host: Host { snapshot.host }
    private var layout: NodeLayout { host.layout }
    private var memberDirectory: FilePath { layout.etcdDataDirectory.appending("member") }

    init(_ snapshot: SnapshotFile, on node: NodeRecord, attempt: Int) async throws(NodeError) {
        let host = snapshot.host
        let etcdStatus = try? await EtcdAdmin(host, node).clusterStatus()
        let known =
            etcdStatus?.voters.map(\.address)
            ?? EtcdEndpointsFile(layout: host.layout).urls.compactMap(EtcdClusterStatus.host(of:))
        guard known.contains(node.address) else {
            throw NodeError("cannot restore a snapshot on \"\(node.name)\": it is not a voting member of etcd")
        }
        for address in known { try EtcdSettings.validateMemberURL(host.layout.etcdPeerURL(at: address)) }
        let voters = Set(known).sorted()
        let inputs = ([try await snapshot.digest(), "\(attempt)"] + voters).joined(separator: " ")
        id = String(try await host.tools.run(["openssl", "dgst", "-sha256", "-r"], input: inputs).prefix(12))
        (self.snapshot, self.node, self.voterAddresses) = (snapshot, node, voters)
    }

    /// Returns whether this restore has already been applied to the local etcd member. Throws if the restored data was
    /// later replaced or lost, because a restore ID cannot be used twice.
    func isComplete() throws(NodeError) -> Bool {
        let journal = try RestoreJournal.read(layout)
        guard journal.completedRestoreIDs.contains(id) else { return false }
        if journal.completedRestoreIDs.last == id, !journal.isReplacingData, FileReading.exists(memberDirectory) {
            return true
        }
        throw NodeError(
            """
            this snapshot has already been restored on "\(node.name)"
            HINT: To restore it again, choose a new --attempt number and use that number on every node.
            """)
    }

    /// Tests the restore while etcd is still running: checks the free space, starts a private etcd on the snapshot, and
    /// compares the snapshot with the PostgreSQL cluster.
    func rehearse(in scratch: FilePath, force: Bool) async throws(NodeError) {
        let required = snapshot.size + 2 * EtcdHealth.reservedDiskBytes
        for directory in [scratch, layout.etcdDataDirectory] {
            guard let space = try? FileSystemSpace.at(directory), space.availableBytes < required else { continue }
            throw NodeError(
                "not enough disk space: the restore requires \(ByteCount(required).humanReadable) in \"\(directory)\"")
        }
        // The restore cannot claim the `operation` key, so it checks this member's copy if that is readable.
        let recovery = QuorumRecovery(host: host, node: node, admin: try EtcdAdmin(host, node))
        if !force, let operation = (try? await recovery.readLocalState(etcdVoterCount: 0))?.cluster?.operationStatus {
            throw NodeError(
                """
                cannot restore etcd while a cluster operation is in progress. \(operation.withFullStop)
                HINT: Wait for the operation or cancel it. If that is not possible, use --force.
                """)
        }
        let contents = try await snapshot.trialRestoreAndReadContents(scope: node.scope, in: scratch)
        let check = try await RestoreCheck(host, node, addresses: voterAddresses)
        if let obstacle = check.blocker(toRestoring: contents, scope: node.scope, force: force) {
            throw NodeError(obstacle)
        }
    }

    /// Replaces etcd's data with the snapshot. Returns the directory to which the previous data was moved, if there was
    /// any. etcd must be stopped. An interrupted call can be repeated.
    func replaceData() async throws(NodeError) -> FilePath? {
        // Stage the restored data inside etcd's data directory. That directory might be a mount point, and a rename
        // cannot cross file systems.
        if !FileReading.exists(layout.etcdDataDirectory) {
            try OwnedFile.createDirectory(layout.etcdDataDirectory, ownedBy: layout.etcdUser, mode: 0o700)
        }
        let staging = layout.etcdDataDirectory.appending("restore.new")
        try OwnedFile.remove(staging)
        defer { try? OwnedFile.remove(staging) }
        let peers = Dictionary(uniqueKeysWithValues: voterAddresses.map { ($0, layout.etcdPeerURL(at: $0)) })
        try await snapshot.restore(into: staging, address: node.address, peers: peers, token: "\(node.scope)-\(id)")
        try await host.tools.run(["chown", "-R", "\(layout.etcdUser):", staging.string])
        try await host.tools.run(["find", staging.string, "-exec", "sync", "{}", "+"], within: .seconds(600))

        var journal = try RestoreJournal.read(layout)
        journal.isReplacingData = true
        try journal.write(layout)
        var kept: FilePath?
        if FileReading.exists(memberDirectory) {
            var number = 1
            while FileReading.exists(memberDirectory.appendingSuffix(".before-restore-\(number)")) { number += 1 }
            let target = memberDirectory.appendingSuffix(".before-restore-\(number)")
            try NodeError.catching { try DurableFile.move(memberDirectory, to: target) }
            kept = target
        }
        try NodeError.catching { try DurableFile.move(staging.appending("member"), to: memberDirectory) }
        try RestoreJournal(completedRestoreIDs: journal.completedRestoreIDs + [id]).write(layout)
        return kept
    }

    /// Waits briefly for this member to have a leader, which requires that a majority of the nodes has been restored.
    func waitForQuorum() async -> Bool {
        let url = layout.etcdClientURL(at: node.address)
        let status = try? await retrying(within: .seconds(15)) { () throws(NodeError) in
            try await EtcdAdmin(host, seedURLs: [url]).post(
                to: url, path: "kv/range", body: ["key": "AA=="], within: .seconds(3))
        }
        return status != nil
    }
}
