// Identifies this EC2 instance through the instance metadata service.

import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct EC2InstanceIdentity: Equatable {
    var id: String
    var region: String

    struct LookupError: Error, CustomStringConvertible {
        var reason: String
        var description: String {
            "could not write EC2 tags: could not get the instance ID from the instance metadata service: \(reason)"
        }
    }

    /// Fetches the instance ID and region from the EC2 instance metadata service. The default address is valid in all
    /// AWS regions. As with the AWS tools, `AWS_EC2_METADATA_SERVICE_ENDPOINT` overrides it.
    static func fetch(
        _ address: String = ProcessEnvironment.read()["AWS_EC2_METADATA_SERVICE_ENDPOINT"] ?? "http://169.254.169.254"
    ) async throws(LookupError) -> Self {
        let base = address.hasSuffix("/") ? String(address.dropLast()) : address
        let time = SystemClock()
        let timeout = Duration.seconds(2.1)
        do throws(HTTPFailure) {
            let http = try HTTPTransport()
            // Request an IMDSv2 session token. If that fails, continue without a token, because IMDSv1 does not require
            // one.
            let token = try? await http.send(
                HTTPRequest(
                    .put, base + "/latest/api/token", headers: [("X-aws-ec2-metadata-token-ttl-seconds", "60")],
                    body: []),
                by: time.now + timeout)
            let headers = token.flatMap { $0.isSuccess ? [("X-aws-ec2-metadata-token", $0.text)] : nil } ?? []
            let response = try await http.send(
                HTTPRequest(.get, base + "/latest/dynamic/instance-identity/document", headers: headers),
                by: time.now + timeout)
            await http.shutdown()
            let document = response.json
            guard response.isSuccess, let id = document?["instanceId"]?.string, let region = document?["region"]?.string
            else {
                throw .connectionBroken("HTTP status \(response.status)")
            }
            return Self(id: id, region: region)
        } catch { throw LookupError(reason: "\(error)") }
    }
}
