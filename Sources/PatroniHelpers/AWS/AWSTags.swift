// Writes EC2 tags with the AWS CLI, which supports all authentication methods.

import Logging
import PatroniPlatform
import PatroniSupport

struct AWSTags: Sendable {
    let instance: InstanceIdentity
    let role: String
    let cluster: String
    let logger: Logger
    /// The executable, which is looked up in PATH.
    var executable = "aws"

    func write() async {
        do throws(Failure) {
            try await tag([instance.id], ["Role": .string(role)])
            let volumes = try await ec2([
                "describe-volumes", "--filters", "Name=attachment.instance-id,Values=\(instance.id)",
                "--query", "Volumes[].VolumeId", "--output", "text",
            ]).split(whereSeparator: \.isWhitespace).map(String.init)
            if volumes.isEmpty { return }
            try await tag(
                volumes,
                [
                    "Name": .string("spilo_\(cluster)"), "Role": .string(role), "Instance": .string(instance.id),
                ])
        } catch { logger.warning("not all tags of \(instance.id) and its volumes are written: \(error)") }
    }

    private func tag(_ resources: [String], _ tags: JSONObject) async throws(Failure) {
        let list = tags.pairs.map { JSON.object(["Key": .string($0.key), "Value": $0.value]) }
        _ = try await ec2(["create-tags", "--resources"] + resources + ["--tags", JSON.array(list).text()])
    }

    private enum Failure: Error, CustomStringConvertible {
        case program(ProgramError)
        case refused(String)

        var description: String {
            switch self {
            case .program(.notStarted(_, let reason)):
                "\(reason): install Amazon's command line (Debian's package awscli)"
            case .program(let error): error.description
            case .refused(let problem): problem
            }
        }
    }

    /// Runs an EC2 command. AWS throttles frequent requests, so failures are retried for five minutes with growing
    /// delays (TOOL-013).
    private func ec2(_ arguments: [String]) async throws(Failure) -> String {
        let time = SystemTime()
        let end = time.now + .seconds(300)
        var pause = Duration.seconds(1)
        while true {
            let result: ProgramResult
            do throws(ProgramError) {
                result = try await ProgramRun([executable, "ec2", "--region", instance.region] + arguments).result(
                    by: end)
            } catch { throw .program(error) }
            if result.isSuccess { return result.output }
            // These statuses indicate invalid arguments or missing credentials, so a retry would fail in the same way.
            let isFinal = [.exited(252), .exited(253)].contains(result.termination) || time.now + pause >= end
            if isFinal { throw .refused(result.errorSummary) }
            logger.info("trying again in \(pause): \(result.errorSummary)")
            await time.sleep(until: time.now + pause)
            pause = min(pause * 2, .seconds(30))
        }
    }
}
