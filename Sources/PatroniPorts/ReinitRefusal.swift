// Why a member has refused `POST /reinitialize`.

import PatroniDiagnostics

/// The reason why a member refused to reinitialize. The response body is Patroni's plain text, so the machine-readable
/// cause is sent in a header.
package struct ReinitRefusal: Sendable, Hashable {
    package static let headerName = "X-Patroni-Refusal"
    private static let jobInProgressHeaderValue = "job_in_progress"

    package let message: String
    /// Whether another job is running, which a forced request would cancel.
    package let isJobInProgress: Bool

    package init(_ message: String, isJobInProgress: Bool = false) {
        self.message = message
        self.isJobInProgress = isJobInProgress
    }

    /// Creates the refusal from an HTTP response. `headerValue` is nil if the response comes from Patroni or from an
    /// earlier release of patroni-swift.
    package init(body: String, headerValue: String?) {
        self.init(
            body,
            isJobInProgress: headerValue.map { $0 == Self.jobInProgressHeaderValue }
                ?? LegacyPhrases.isJobInProgress(body))
    }

    package var headerValue: String { isJobInProgress ? Self.jobInProgressHeaderValue : "other" }
}
