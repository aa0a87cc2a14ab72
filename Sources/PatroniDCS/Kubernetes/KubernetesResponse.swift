// Classifies the responses of the API server (DCS-158, DCS-171, DCS-172). Performs no I/O.

import PatroniClusterModel
import PatroniHTTP
import PatroniSupport

/// The HTTP error statuses that the DCS client handles.
enum KubernetesErrorStatus: Int, Sendable {
    case unauthorized = 401
    case forbidden = 403
    case notFound = 404
    /// The object already exists or has a different version.
    case conflict = 409
    /// The server's history no longer includes the requested version.
    case gone = 410
}

/// A response from the API server: either a JSON result, or an error status with its reason.
struct KubernetesResponse: Sendable {
    var status: Int
    var json: JSON = .null
    var reason = ""

    var errorStatus: KubernetesErrorStatus? { KubernetesErrorStatus(rawValue: status) }
    var isSuccess: Bool { (200...205).contains(status) }

    /// The error, converted to a `DCSError`.
    var failure: DCSError {
        switch errorStatus {
        case .forbidden: DCSError(.denied, "kubernetes: Permission denied: \(reason)")
        case .unauthorized:
            DCSError(
                .denied, "kubernetes: authentication failed, the token or client certificate was rejected: \(reason)")
        default: DCSError(.protocolViolation, "kubernetes: HTTP \(status): \(reason)")
        }
    }
}

extension KubernetesResponse {
    /// The delay for a `Retry-After` value. It is capped, so that a misconfigured proxy cannot disable watches for days.
    static func retryDelay(seconds: Int64?) -> Duration { .seconds(min(max(0, seconds ?? 0), 600)) }

    /// Throws a retryable failure if the status is in `retriable` or the response has a `Retry-After` header.
    init(_ response: HTTPClientResponse, from server: KubernetesServer, retriable: Set<Int>) throws(RequestFailure) {
        let json = response.json
        self.init(status: response.status, json: json ?? .null)
        if isSuccess {
            if json != nil { return }
            throw .outcomeUnknown(
                DCSError(.protocolViolation, "kubernetes \(server.displayAddress): the response is not valid JSON"))
        }
        let text = json?["message"]?.string ?? response.text
        reason = String(text.prefix(300).split(separator: "\n").first ?? "HTTP \(status)")
        let wait = response.header("retry-after").map { Self.retryDelay(seconds: Int64($0)) }
        if wait == nil, !retriable.contains(status) { return }
        let failure = DCSError(
            errorStatus == .forbidden ? .denied : .unavailable,
            "kubernetes \(server.displayAddress): HTTP \(status): \(reason)")
        // Status 403 (forbidden) and 429 (too many requests) guarantee that the request was not applied.
        throw [403, 429].contains(status)
            ? .notApplied(failure, retryAfter: wait) : .outcomeUnknown(failure, retryAfter: wait)
    }
}
