// `patroni_wale_restore`: creates a replica from a WAL-E backup if that is faster than a base backup of the leader.

import ArgumentParser
import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// The `patroni_wale_restore` command. Its options are the same as Patroni's (TOOL-015 to TOOL-024). Options that take
/// 0 or 1 also accept other Boolean spellings.
struct WALERestoreCommand: HelperCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni_wale_restore",
        abstract: "Create a replica from the latest WAL-E backup, unless there is too much WAL to replay.",
        discussion: """
            Exit status: 0 if the backup was restored, 1 if WAL-E failed and can be retried, 2 if another replica \
            creation method should be used. If "wal-e backup-fetch" fails, its exit status is returned.
            """)

    @Option(name: .customLong("scope"), help: "Cluster name (passed by the agent)") var scope: String
    @Option(name: .customLong("role"), help: "Ignored (passed by the agent)") var role: String?
    @Option(name: .customLong("datadir"), help: "Data directory to restore into (passed by the agent)") var datadir:
        String
    @Option(name: .customLong("connstring"), help: "Connection string of the leader, or empty if there is no leader")
    var connstring: String
    @Option(name: .customLong("retries"), help: "Number of retries if WAL-E or the query on the leader fails")
    var retries = 1
    @Option(name: .customLong("envdir"), help: "Directory with the WAL-E environment variables, in envdir format")
    var envdir: String

    @Option(
        name: .customLong("threshold_megabytes"),
        help: "Skip the restore if the WAL written since the backup reaches this size, in MB")
    var thresholdMegabytes = 10240

    @Option(
        name: .customLong("threshold_backup_size_percentage"),
        help: "Skip the restore if the WAL written since the backup reaches this percentage of the backup size")
    var thresholdPercentage = 30

    @Option(name: .customLong("use_iam"), help: "If 1, authenticate to S3 with the EC2 instance profile")
    var usesInstanceProfile =
        BooleanOption()
    @Option(name: .customLong("no_leader"), help: "If 1, restore even if the leader is unreachable")
    var worksWithoutLeader = BooleanOption()

    /// A Boolean option. It accepts 1 and 0, as in Patroni, and values such as `true` and `on` that come from YAML.
    struct BooleanOption: ExpressibleByArgument {
        var isOn = false
        init() {}
        init?(argument: String) {
            guard let value = Tags.parseBoolean(.string(argument)) else { return nil }
            isOn = value
        }
        var defaultValueDescription: String { isOn ? "1" : "0" }
    }

    func validate() throws {
        if retries < 0 { throw ValidationError("--retries must not be negative") }
    }

    func execute() async -> Int32 {
        let time = SystemClock()
        let restore = WALERestore(options: self, logger: Logger(label: "patroni_wale_restore"), time: time)
        var status = WALERestore.retryExitStatus
        // Only a failure of WAL-E itself is retried (TOOL-030).
        for attempt in 0...retries where status == WALERestore.retryExitStatus {
            if attempt > 0 { await time.sleep(until: time.now + .seconds(1)) }
            status = await restore.run()
        }
        return status
    }
}
