// The outcomes of a request that every DCS type shares: the server responded, the request was not applied, or the
// outcome is unknown.

import PatroniClusterModel
import PatroniHTTP

/// A DCS server's response after any retries. The server either applied the request or reported a failed condition.
@dynamicMemberLookup
struct RetriedResponse<Response: Sendable>: Sendable {
    var value: Response
    /// Whether the request was retried after an attempt with an unknown outcome. If so, that attempt might have been
    /// applied and caused the retry's condition to fail.
    var wasRepeated: Bool

    subscript<Part>(dynamicMember part: KeyPath<Response, Part>) -> Part { value[keyPath: part] }
}

/// The reason why one attempt at one server failed.
enum RequestFailure: Error, Sendable {
    /// The request was not applied and retrying is useless, as with a wrong password, a missing permission or an
    /// invalid request.
    case permanentlyRejected(DCSError)
    /// The request was not applied. Another server or a later attempt might succeed. `retryAfter` is the delay that the
    /// server requested.
    case notApplied(DCSError, retryAfter: Duration? = nil)
    /// The request might have been applied. The response was lost or inconclusive.
    case outcomeUnknown(DCSError, retryAfter: Duration? = nil)

    /// Converts a network failure. `prefix` starts the error message. It contains the DCS name, and also the server
    /// address if `failure` lacks it.
    init(_ prefix: String, _ failure: HTTPFailure) {
        let converted = DCSError(.unreachable, "\(prefix) \(failure)")
        self = failure.wasNotSent ? .notApplied(converted) : .outcomeUnknown(converted)
    }

    var failure: DCSError {
        switch self {
        case .permanentlyRejected(let failure), .notApplied(let failure, _), .outcomeUnknown(let failure, _): failure
        }
    }
}
