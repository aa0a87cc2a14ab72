// The requests, responses and failures of the HTTP client.

import PatroniSupport

/// One HTTP request.
package struct HTTPRequest: Sendable {
    package enum Method: String, Sendable {
        case get = "GET"
        case head = "HEAD"
        case options = "OPTIONS"
        case post = "POST"
        case put = "PUT"
        case patch = "PATCH"
        case delete = "DELETE"
    }

    package var method: Method
    /// An absolute `http://` or `https://` URL.
    package var url: String
    package var headers: [(name: String, value: String)]
    package var body: [UInt8]?
    /// Whether the request is sent again on a new connection if a reused connection breaks (RFC 9112, 9.3.1). The
    /// default is false for PUT and DELETE, because a DCS uses these methods for compare-and-swap.
    package var isIdempotent: Bool
    /// The maximum time by which the request's deadline is extended to make up for a slow DNS lookup.
    package var maximumDeadlineExtensionForDNS = Duration.zero

    package init(
        _ method: Method = .get, _ url: String, headers: [(name: String, value: String)] = [], body: [UInt8]? = nil
    ) {
        self.method = method
        isIdempotent = method == .get || method == .head || method == .options
        self.url = url
        self.headers = headers
        self.body = body
    }

    /// Adds a basic authentication header.
    package mutating func addBasicAuthentication(username: String, password: String) {
        headers.append(("Authorization", "Basic " + Base64.encode("\(username):\(password)")))
    }
}

/// A complete response with any status.
package struct HTTPClientResponse: Sendable {
    package var status: Int
    package var headers: [(name: String, value: String)]
    package var body: [UInt8]

    package init(status: Int, headers: [(name: String, value: String)] = [], body: [UInt8] = []) {
        self.status = status
        self.headers = headers
        self.body = body
    }

    /// The body as text. Invalid UTF-8 sequences are replaced.
    package var text: String { String(decoding: body, as: UTF8.self) }
    /// The parsed body, or nil if it is not valid JSON.
    package var json: JSON? { try? JSON.parse(body) }

    package var isSuccess: Bool { (200..<300).contains(status) }

    package func header(_ name: String) -> String? {
        headers.first { $0.name.lowercased() == name.lowercased() }?.value
    }
}

/// The reason why a request received no response. Each message is one line with the address and the cause.
package enum HTTPFailure: Error, Sendable, Hashable, CustomStringConvertible {
    /// No connection was established, so the request was not sent.
    case cannotConnect(String)
    /// The deadline passed. The request might have been sent.
    case timedOut(String)
    /// A certificate was rejected or the TLS handshake failed.
    case tlsFailed(String)
    /// The connection broke before the response was complete, or the response is not valid HTTP. The request might have
    /// been sent.
    case connectionBroken(String)
    case responseTooLarge(limit: Int)

    package var description: String {
        switch self {
        case .cannotConnect(let text), .timedOut(let text), .tlsFailed(let text), .connectionBroken(let text): text
        case .responseTooLarge(let limit): "the response exceeds the limit of \(limit) bytes"
        }
    }

    /// True when the server cannot have acted on the request.
    package var wasNotSent: Bool {
        switch self {
        case .cannotConnect, .tlsFailed: true
        case .timedOut, .connectionBroken, .responseTooLarge: false
        }
    }
}
