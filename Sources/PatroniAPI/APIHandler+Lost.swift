// Handles `GET /lost`, which lists the transactions that this member discarded after its timeline diverged.

import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension APIHandler {
    /// Handles `GET /lost`. The parameters `?changes` and `?stream=ID` return row values, so they are rejected with 403
    /// unless REST API authentication is configured.
    func lostTransactionsPage(_ request: ServerRequest) async -> ServerResponse {
        let (id, wantsChanges) = (request.queryValue("stream"), request.valuelessQueryParameters.contains("changes"))
        if id != nil || wantsChanges, !authenticatesClients {
            return .text(
                403,
                """
                the rows of lost transactions can contain sensitive data, so they are shown only if \
                restapi.authentication or restapi.verify_client is set
                """)
        }
        if let id {
            guard let tail = await backend.divergedWALRecords().first(where: { $0.id == id }) else {
                return .text(404, "there is no record of lost transactions with this ID")
            }
            var response = ServerResponse(
                status: 200, contentType: "text/plain; charset=utf-8", headers: [("Cache-Control", "no-store")])
            (response.stream, response.pausesStreamForSlowClient) = (LossDecoderProcess.stream(tail), true)
            return response
        }
        let lost =
            wantsChanges ? await backend.lostTransactions().map(\.json) : await backend.divergedWALRecords().map(\.json)
        return .json(
            200,
            [
                "member": .string(publishedStatus.current.name.text), "lost": .array(lost.map(JSON.object)),
                "streams": true,
            ])
    }
}
