// `patroni etcd`: snapshots of the etcd cluster that `init` and `join` have set up.

import ArgumentParser
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct EtcdCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni etcd",
        abstract: "Save or restore a snapshot of the etcd cluster created by \"patroni init\".",
        subcommands: [EtcdSnapshotCommand.self, EtcdRestoreCommand.self, EtcdStartCheckCommand.self])

    func execute() async throws(NodeError) {
        throw NodeError("no command specified\nHINT: Run \"patroni etcd --help\".")
    }

    fileprivate static func requireEtcdMember(on host: Host) throws(NodeError) -> NodeRecord {
        let node = try NodeRecord.require(host.layout)
        guard node.runsEtcd else {
            throw NodeError("cannot manage etcd snapshots: cluster \"\(node.scope)\" uses an external DCS")
        }
        guard node.stage == .fullMember else {
            throw NodeError(
                """
                this node has not finished joining or leaving its cluster
                HINT: Run the interrupted "patroni init", "patroni join" or "patroni leave" command again.
                """)
        }
        return node
    }
}

struct EtcdSnapshotCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot", abstract: "Save a snapshot in /var/lib/patroni/snapshots and print its path.")

    func execute() async throws(NodeError) {
        try await Host.withExclusiveAccess { host throws(NodeError) in
            let admin = try EtcdAdmin(host, try EtcdCommand.requireEtcdMember(on: host))
            let url = try admin.healthyVoterURL(in: try await admin.clusterStatus())
            host.printLine(try await EtcdSnapshots(host: host).take(from: url, label: "manual").string)
        }
    }
}

struct EtcdRestoreCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Replace this node's etcd data with a snapshot.",
        discussion: """
            Run this command with the same file on every node, including witnesses (nodes that run only etcd), and \
            keep the agents running. The snapshot takes effect when a majority of the nodes has been restored. The \
            previous data is kept. If the command is interrupted, run it again.
            """)

    @Argument(
        help: "The snapshot file.", completion: .file(),
        transform: {
            guard let path = FileReading.realPath(FilePath($0)) else {
                throw ValidationError("the snapshot file does not exist")
            }
            return path
        })
    var file: FilePath

    @Option(
        name: .customLong("attempt"),
        help:
            """
            Restore attempt number. To restore the same file again, choose a new number and use that number on every \
            node.
            """)
    var attempt = 1

    @Flag(
        name: .customLong("skip-hash-check"),
        help: "Accept a file without a checksum, such as a copy of etcd's member/snap/db.")
    var skipHashCheck = false

    @Flag(
        name: .customLong("force"),
        help: """
            Continue even if a cluster operation is in progress, or if no primary is running and some agents are not \
            responding. This can cause data loss.
            """)
    var force = false

    @Flag(name: [.customLong("yes"), .customShort("y")], help: "Do not prompt for confirmation.")
    var yes = false

    func execute() async throws(NodeError) {
        try await Host.withExclusiveAccess { host throws(NodeError) in
            let node = try EtcdCommand.requireEtcdMember(on: host)
            let snapshot = SnapshotFile(host: host, path: file, skipsHashCheck: skipHashCheck)
            let restore = try await EtcdRestore(snapshot, on: node, attempt: attempt)
            if try restore.isComplete() {
                host.printLine("This snapshot is already restored on \(node.name). To restore it again, use --attempt.")
            } else {
                try await host.withScratchDirectory { scratch throws(NodeError) in
                    try await restore.rehearse(in: scratch, force: force)
                }
                host.printLine(
                    """
                    This command stops etcd on \(node.name) and replaces its data with the snapshot. All DCS changes \
                    since the snapshot are lost, including changes to the dynamic configuration.
                    Voting etcd members: \(restore.voterAddresses.joined(separator: ", "))
                    """)
                try await host.confirm(unless: yes)
                try await stopEtcdAndReplaceData(using: restore, on: host)
            }
            try await host.services.enableAndStart(Services.etcd)
            let others = restore.voterAddresses.filter { $0 != node.address }
            host.printLine(
                "Restore \(restore.id) is complete on \(node.name). "
                    + (await restore.waitForQuorum()
                        ? "The restored etcd cluster has quorum."
                        : """
                        The restored etcd cluster does not have quorum yet. If a majority of the nodes is already \
                        restored, check "journalctl -u patroni-etcd".
                        """))
            if others.isEmpty { return }
            host.printLine(
                """
                If you have not already done so, run the same command with the same file on \
                \(others.joinedAsList("and")). Every node must print the same restore ID. Do not restart any agent \
                until "patronictl list" shows a leader.
                """)
        }
    }

    private func stopEtcdAndReplaceData(using restore: EtcdRestore, on host: Host) async throws(NodeError) {
        try await host.services.stop(Services.etcd)
        do throws(NodeError) {
            if let kept = try await restore.replaceData() {
                host.printLine("The previous etcd data was moved to \"\(kept)\".")
            }
        } catch {
            // Try to start etcd again after the failed restore. This is safe because the systemd unit refuses to start
            // etcd unless the previous data is still in place.
            try? await host.services.enableAndStart(Services.etcd)
            throw error
        }
    }
}

struct EtcdStartCheckCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "check-start", abstract: "Check that etcd can be started safely. Used by patroni-etcd.service.",
        shouldDisplay: false)

    func execute() async throws(NodeError) {
        try await Self.requireSafeToStart(
            NodeLayout(), installedVersion: await EtcdUpgradePath.installedVersion(ToolRunner()))
    }

    static func requireSafeToStart(_ layout: NodeLayout, installedVersion: String?) async throws(NodeError) {
        if try RestoreJournal.read(layout).isReplacingData {
            throw NodeError(
                "cannot start etcd: a snapshot restore was interrupted\nHINT: Run \"patroni etcd restore\" again.")
        }
        // Refuse to start if the etcd data has been lost. With an empty data directory, etcd would bootstrap a second
        // cluster, or join a restored cluster under its old member ID.
        if EtcdUpgradePath.readSaved(in: layout) != nil, EtcdSettings(layout: layout).usesDefaultDirectories,
            OwnedFile.isEmptyOrMissing(layout.etcdDataDirectory.appending("member/wal"))
        {
            throw NodeError(
                """
                cannot start etcd: its data in "\(layout.etcdDataDirectory)" is missing
                HINT: If the other etcd members have quorum, remove this node from the cluster and join it again. \
                Otherwise, run "patroni etcd restore" on every node.
                """)
        }
        // Downgrades are not checked here, because etcd itself determines whether its data allows one.
        guard let installedVersion, var path = EtcdUpgradePath.readSaved(in: layout),
            !path.isDowngrade(to: installedVersion)
        else { return }
        path.mightReplayV2Requests = await EtcdUpgradePath.mightReplayV2Requests(
            starting: installedVersion, layout, ToolRunner())
        guard let obstacle = path.blocker(toStarting: installedVersion) else { return }
        throw NodeError(
            """
            cannot start etcd \(installedVersion) with data written by etcd \(path.localVersion)
            HINT: \(obstacle) If the versions in "\(EtcdUpgradePath.versionsFile(layout))" are out of date, delete \
            that file.
            """)
    }
}
