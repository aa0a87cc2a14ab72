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
            "no tags written: the metadata service of EC2 doesn't say which instance this is: \(reason)"
        }
    }

    /// Queries the EC2 instance metadata service. Its default address is the same in all AWS regions. The AWS tools use
    /// the same environment variable to override that address.
    static func fetch(
        _ address: String = ProcessEnvironment.read()["AWS_EC2_METADATA_SERVICE_ENDPOINT"] ?? "http://169.254.169.254"
    ) async throws(LookupError) -> Self {
        let base = address.hasSuffix("/") ? String(address.dropLast()) : address
        let time = SystemTime()
        let timeout = Duration.seconds(2.1)
        do throws(HTTPFailure) {
            let http = try HTTPTransport()
            // Continue without a token if this request fails, because the older version of the metadata service needs
            // none.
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
                throw .connectionBroken("status \(response.status)")
            }
            return Self(id: id, region: region)
        } catch { throw LookupError(reason: "\(error)") }
    }
}
