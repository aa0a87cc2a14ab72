// What becomes of a request to a store's servers, in the words that all stores share: it was answered, it was not carried
// out, or its outcome is unknown.

import PatroniClusterModel
import PatroniHTTP

/// The server's decision: it has carried out the request, or says which condition did not hold.
@dynamicMemberLookup
struct Answered<Answer: Sendable>: Sendable {
    var value: Answer
    /// An earlier attempt of the same request may have been carried out, and be the reason for what the server says now.
    var wasRepeated: Bool

    subscript<Part>(dynamicMember part: KeyPath<Answer, Part>) -> Part { value[keyPath: part] }
}

/// Why one attempt at one server has no answer.
enum RequestFailure: Error, Sendable {
    /// The request was not carried out, and asking again is of no use: wrong password, missing right, senseless request.
    case refused(StoreFailure)
    /// The request was not carried out. Another server, or the same one later, may do it; `after`: it asked for this wait.
    case notDone(StoreFailure, after: Duration? = nil)
    /// The request may have been carried out: its answer was lost, or leaves that open.
    case unknown(StoreFailure, after: Duration? = nil)

    /// The network's failure. `prefix` names the store, and the server if the failure doesn't.
    init(_ prefix: String, _ failure: HTTPFailure) {
        let told = StoreFailure(.unreachable, "\(prefix) \(failure)")
        self = failure.wasNotSent ? .notDone(told) : .unknown(told)
    }

    var failure: StoreFailure {
        switch self {
        case .refused(let failure), .notDone(let failure, _), .unknown(let failure, _): failure
        }
    }
}
