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
        abstract: "Creates a replica from the latest WAL-E backup, unless the leader has written too much since.",
        discussion: """
            Exit status: 0 restored, 1 WAL-E does not answer: try again later, 2 another way is better, else WAL-E's own.
            """)

    @Option(name: .customLong("scope"), help: "The cluster; the agent says so") var scope: String
    @Option(name: .customLong("role"), help: "The agent says so; not needed") var role: String?
    @Option(name: .customLong("datadir"), help: "Where the replica goes; the agent says so") var datadir: String
    @Option(name: .customLong("connstring"), help: "How to reach the leader; empty: there is none") var connstring:
        String
    @Option(name: .customLong("retries"), help: "How often WAL-E and the leader are asked again") var retries = 1
    @Option(name: .customLong("envdir"), help: "The folder with WAL-E's variables, for envdir") var envdir: String

    @Option(
        name: .customLong("threshold_megabytes"), help: "Copy the leader when it has written as much since the backup")
    var thresholdMegabytes = 10240

    @Option(
        name: .customLong("threshold_backup_size_percentage"),
        help: "The same, in percent of the backup's size")
    var thresholdPercentage = 30

    @Option(name: .customLong("use_iam"), help: "1: log in to S3 as the EC2 instance") var usesInstanceProfile =
        BooleanOption()
    @Option(name: .customLong("no_leader"), help: "1: restore although the leader can't be reached")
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
        if retries < 0 { throw ValidationError("--retries can't be less than 0") }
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
