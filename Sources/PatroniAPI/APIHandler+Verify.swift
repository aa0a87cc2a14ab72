// Handles `/verify`, which tests the backups by recovering one into a scratch directory.

import PatroniClusterModel
import PatroniHTTP
import PatroniPorts
import PatroniSupport

package protocol RestoreVerifying: Sendable {
    /// Starts a verification and returns its status. Returns nil if one with another target is running. With
    /// `keepsCopy`, the result keeps running, and a nil `request` stands for the existing copy.
    func startVerification(_ request: RestoreRequest?, keepsCopy: Bool) async -> JSON?
    /// Returns the directory that was deleted, or nil if there was no copy.
    func deleteRestoredCopy() async throws(JobFailure) -> String?
    /// Returns the status of the latest verification, or nil if there has been none.
    func verificationStatus() async -> JSON?
}

extension APIHandler {
    func startVerification(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        guard let restoreVerifier else { throw .errorPage(501) }
        let body = try self.body(of: request)
        let timeline = body["timeline"]?.int.flatMap(Timeline.init(number:))
        let (target, keepsCopy) = (body["target"]?.string.flatMap(RestoreTarget.init(text:)), body["copy"] == true)
        guard target != nil || keepsCopy && body.keys.count == 1,
            body["backup"]?.string != nil || body["backup"] == nil,
            timeline != nil || body["timeline"] == nil
        else {
            return .text(
                400,
                """
                invalid request body: expected a recovery target, such as {"target": "latest"}, and optionally a \
                number in "timeline"
                """)
        }
        let restore = target.map { RestoreRequest(to: $0, on: timeline, from: body["backup"]?.string) }
        guard let status = await restoreVerifier.startVerification(restore, keepsCopy: keepsCopy) else {
            return .text(409, "a verification with another target is running")
        }
        return .json(202, status)
    }

    func deleteRestoredCopy(_ request: ServerRequest) async throws(APIError) -> ServerResponse {
        guard let restoreVerifier else { throw .errorPage(501) }
        do throws(JobFailure) {
            return .json(200, ["deleted": JSON(try await restoreVerifier.deleteRestoredCopy())])
        } catch { return .text(409, "\(error)") }
    }

    func verificationPage(_ request: ServerRequest) async -> ServerResponse {
        guard let status = await restoreVerifier?.verificationStatus() else {
            return .text(404, "no verification has run since the agent started")
        }
        return .json(200, status)
    }
}
