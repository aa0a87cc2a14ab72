// The upgrade checks that run before the new cluster is created: paths, disk space, and role and database settings.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

extension UpgradeContext {
    /// The free space in bytes that the new catalogs and their WAL need. Tables need no space, because their files are
    /// hard-linked from the old cluster.
    private static let requiredSpace: UInt64 = 1 << 30

    func checkPreconditions(_ report: inout PrecheckReport, by deadline: Moment) async throws(JobFailure) {
        let layout = configuration.layout
        report.findings += await offPool { layout.blockers(version: newVersion) }
        report.findings += facts.blockers.map { Finding(.blocking, $0) }
        report.findings += [oldBinaries, newBinaries].flatMap { UpgradeLayout.blockers(inShellPath: $0.binDirectory) }
        await checkPgBackRest(&report, by: deadline)
        let upgrade = newBinaries.path(.upgrade)
        if await offPool({ !FileReading.exists(FilePath(upgrade)) }) {
            report.addFinding(.blocking, "could not find executable \"\(upgrade)\"")
        }
        for name in try await newBinaries.unknownSettings(among: facts.roleAndDatabaseSettings, by: deadline).sorted() {
            report.addFinding(
                .blocking,
                "parameter \"\(name)\" is set for a role or database, but does not exist in PostgreSQL \(newVersion)",
                hint: "Remove it with \"ALTER ROLE … RESET\" or \"ALTER DATABASE … RESET\".")
        }
        let free = try await runFileOperation { () throws(FileError) in
            try FileSystemSpace.at(layout.dataDirectory).availableBytes
        }
        if free < Self.requiredSpace {
            report.addFinding(
                .blocking,
                "not enough disk space for the upgrade (\(Self.requiredSpace >> 20) MB required, \(free >> 20) MB free)"
            )
        } else {
            report.addFinding(.ok, "\(free >> 20) MB of disk space is free")
        }
        if !facts.isPrimary { try await checkReplica(&report) }
        if let warning = await debianRegistrationWarning() { report.addFinding(.notice, warning) }
    }

    private func checkReplica(_ report: inout PrecheckReport) async throws(JobFailure) {
        let (shortage, isDelayed) = try await runFileOperation { () throws(FileError) in
            (try StagingSpace(in: configuration.layout).shortage()?.message, configuration.isDelayedReplica)
        }
        report.hasSpaceForBothClusters = shortage == nil
        switch (shortage, isDelayed) {
        case (nil, false):
            report.addFinding(
                .ok, "this replica has enough disk space for a base backup next to its old data directory")
        case (nil, true):
            report.addFinding(
                .notice, "this is a delayed replica, so its old data directory will be kept until you delete it")
        case (let shortage?, false):
            report.addFinding(
                .notice,
                "\(shortage): if this replica needs a base backup, it will stay stopped until another replica has been upgraded"
            )
        case (let shortage?, true):
            report.addFinding(
                .notice,
                """
                \(shortage): this delayed replica will stay stopped and keep its old data until you run "patronictl \
                reinit"
                """
            )
        }
    }

    /// Returns a warning if the cluster is registered with Debian's packages, which delete its data directory when they
    /// are purged.
    func debianRegistrationWarning() async -> String? {
        await DebianCluster.clusters(containing: configuration.layout.dataDirectory).first.map { cluster in
            """
            WARNING: purging the package postgresql-\(cluster.version) would delete the UPGRADED data, because \
            Debian's cluster configuration in "\(cluster.configurationDirectory)" points to this data directory. HINT: \
            Follow "Removing the old version" in major-upgrade.md.
            """
        }
    }
}
