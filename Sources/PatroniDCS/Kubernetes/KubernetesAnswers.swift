// Classifies the responses of the API server (DCS-158, DCS-171, DCS-172). Performs no I/O.

import PatroniClusterModel
import PatroniHTTP
import PatroniSupport

/// The HTTP error statuses that the DCS client handles.
enum KubernetesRefusal: Int, Sendable {
    case unauthorized = 401
    case forbidden = 403
    case absent = 404
    /// The object already exists or has a different version.
    case conflict = 409
    /// The server's history no longer includes the requested version.
    case gone = 410
}

/// A result, or an error status with its reason.
struct KubernetesAnswer: Sendable {
    var status: Int
    var json: JSON = .null
    var reason = ""

    var refusal: KubernetesRefusal? { KubernetesRefusal(rawValue: status) }
    var isDone: Bool { (200...205).contains(status) }

    /// The error, converted to a `StoreFailure`.
    var failure: StoreFailure {
        switch refusal {
        case .forbidden: StoreFailure(.denied, "kubernetes: Permission denied: \(reason)")
        case .unauthorized: StoreFailure(.denied, "kubernetes: the token or certificate is not accepted: \(reason)")
        default: StoreFailure(.protocolViolation, "kubernetes answered \(status): \(reason)")
        }
    }
}

extension KubernetesAnswer {
    /// The delay for a `Retry-After` value. It is capped, so that a misconfigured proxy cannot disable watches for days.
    static func retryDelay(seconds: Int64?) -> Duration { .seconds(min(max(0, seconds ?? 0), 600)) }

    /// Throws a retryable failure if the status is in `retriable` or the response has a `Retry-After` header.
    init(_ answer: HTTPAnswer, from server: KubernetesServer, retriable: Set<Int>) throws(RequestFailure) {
        let json = answer.json
        self.init(status: answer.status, json: json ?? .null)
        if isDone {
            if json != nil { return }
            throw .unknown(StoreFailure(.protocolViolation, "kubernetes \(server.shown): the answer is no JSON"))
        }
        let text = json?["message"]?.string ?? answer.text
        reason = String(text.prefix(300).split(separator: "\n").first ?? "status \(status)")
        let wait = answer.header("retry-after").map { Self.retryDelay(seconds: Int64($0)) }
        if wait == nil, !retriable.contains(status) { return }
        let failure = StoreFailure(
            refusal == .forbidden ? .denied : .unavailable,
            "kubernetes \(server.shown): status \(status): \(reason)")
        // A server that is overloaded or denies access has not started to process the request.
        throw [403, 429].contains(status) ? .notDone(failure, after: wait) : .unknown(failure, after: wait)
    }
}
