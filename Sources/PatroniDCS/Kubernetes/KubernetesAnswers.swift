// What the API server's answers mean (DCS-158, DCS-171, DCS-172). Pure.

import PatroniClusterModel
import PatroniHTTP
import PatroniSupport

/// The refusals that mean something to the store, by their HTTP status.
enum KubernetesRefusal: Int, Sendable {
    case unauthorized = 401
    case forbidden = 403
    case absent = 404
    /// The object exists already, or has another version.
    case conflict = 409
    /// The server's history does not reach back that far.
    case gone = 410
}

/// A result, or a refusal with its reason.
struct KubernetesAnswer: Sendable {
    var status: Int
    var json: JSON = .null
    var reason = ""

    var refusal: KubernetesRefusal? { KubernetesRefusal(rawValue: status) }
    var isDone: Bool { (200...205).contains(status) }

    /// The refusal as the store's contract reports it.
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

    /// `retriable` are the statuses worth another try; so is every answer that says when to come back.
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
        // A server that is too busy, or denies the request, has not begun to carry it out.
        throw [403, 429].contains(status) ? .notDone(failure, after: wait) : .unknown(failure, after: wait)
    }
}
