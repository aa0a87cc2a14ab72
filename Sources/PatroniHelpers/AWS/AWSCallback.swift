// `patroni_aws`: a callback that writes a member's role into the tags of its EC2 instance and volumes.

import Logging
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres

/// `patroni_aws ACTION ROLE CLUSTER` (TOOL-008 to TOOL-014).
enum AWSCallback {
    private static let supportedCallbackActions: Set = ["on_start", "on_stop", "on_role_change"]

    /// Runs the callback and returns the exit status. Invalid arguments return 1. A failure to write the tags is only
    /// logged and returns 0 (TOOL-079).
    static func run(arguments: [String]) async -> Int32 {
        guard arguments.count == 3, supportedCallbackActions.contains(arguments[0]) else {
            Output.printError(
                "Usage: patroni_aws \(supportedCallbackActions.sorted().joined(separator: "|")) ROLE CLUSTER")
            return 1
        }
        let logger = Logger(label: "patroni_aws")
        do throws(EC2InstanceIdentity.LookupError) {
            let instance = try await EC2InstanceIdentity.fetch()
            await EC2TagWriter(instance: instance, role: arguments[1], cluster: arguments[2], logger: logger).write()
        } catch { logger.error("\(error)") }
        return 0
    }
}
