// Writes EC2 tags with the AWS CLI, which supports all authentication methods.

import Logging
import PatroniPlatform
import PatroniSupport

struct EC2TagWriter: Sendable {
    let instance: EC2InstanceIdentity
    let role: String
    let cluster: String
    let logger: Logger
    /// The name of the AWS CLI executable, which is looked up in PATH.
    var awsCLIExecutable = "aws"

    func write() async {
        do throws(Failure) {
            try await createTags(on: [instance.id], tags: ["Role": .string(role)])
            let volumes = try await runEC2CommandWithRetries([
                "describe-volumes", "--filters", "Name=attachment.instance-id,Values=\(instance.id)",
                "--query", "Volumes[].VolumeId", "--output", "text",
            ]).split(whereSeparator: \.isWhitespace).map(String.init)
            if volumes.isEmpty { return }
            try await createTags(
                on: volumes,
                tags: [
                    "Name": .string("spilo_\(cluster)"), "Role": .string(role), "Instance": .string(instance.id),
                ])
        } catch { logger.warning("could not write all tags of EC2 instance \(instance.id) and its volumes: \(error)") }
    }

    private func createTags(on resources: [String], tags: JSONObject) async throws(Failure) {
        let list = tags.pairs.map { JSON.object(["Key": .string($0.key), "Value": $0.value]) }
        _ = try await runEC2CommandWithRetries(
            ["create-tags", "--resources"] + resources + ["--tags", JSON.array(list).text()])
    }

    private enum Failure: Error, CustomStringConvertible {
        case couldNotRunCLI(ProgramError)
        case cliReturnedError(String)

        var description: String {
            switch self {
            case .couldNotRunCLI(.notStarted(_, let reason)):
                "\(reason). HINT: Install the AWS CLI (Debian package \"awscli\")."
            case .couldNotRunCLI(let error): error.description
            case .cliReturnedError(let problem): problem
            }
        }
    }

    /// Runs an EC2 command. AWS throttles frequent requests, so failures are retried for five minutes with growing
    /// delays (TOOL-013).
    private func runEC2CommandWithRetries(_ arguments: [String]) async throws(Failure) -> String {
        let time = SystemClock()
        let end = time.now + .seconds(300)
        var pause = Duration.seconds(1)
        while true {
            let result: ProgramResult
            do throws(ProgramError) {
                result = try await ProgramRun([awsCLIExecutable, "ec2", "--region", instance.region] + arguments)
                    .result(
                        by: end)
            } catch { throw .couldNotRunCLI(error) }
            if result.isSuccess { return result.output }
            // These statuses indicate invalid arguments or missing credentials, so a retry would fail in the same way.
            let isFinal = [.exited(252), .exited(253)].contains(result.termination) || time.now + pause >= end
            if isFinal { throw .cliReturnedError(result.errorSummary) }
            logger.info("AWS CLI command failed, retrying in \(pause): \(result.errorSummary)")
            await time.sleep(until: time.now + pause)
            pause = min(pause * 2, .seconds(30))
        }
    }
}
