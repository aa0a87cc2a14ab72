// The responses of the HTTP server and their serialization.

import PatroniSupport
import Synchronization

/// A response in one of the three formats that Patroni's clients expect.
package struct ServerResponse: Sendable {
    package enum Shape: Sendable {
        /// Headers and a body.
        case headersAndBody
        /// A status line without headers or body, after which the connection is closed (API-193). A persistent
        /// connection instead stays open and gets `Content-Length: 0`.
        case bareStatus
        /// A small HTML page for a protocol error. The configured extra HTTP headers are not added to it (API-007,
        /// API-211).
        case errorPage
    }

    package var status: Int
    /// Replaces the reason phrase in the status line.
    package var reasonPhraseOverride: String?
    package var shape: Shape
    package var contentType: String
    package var headers: [(name: String, value: String)]
    package var body: [UInt8]
    /// Data that is sent after the body, until the stream or the connection ends.
    package var stream: AsyncStream<[UInt8]>?
    /// If true, a client that reads slowly pauses the stream. Otherwise its connection is closed.
    package var pausesStreamForSlowClient = false

    package init(
        status: Int, shape: Shape = .headersAndBody, contentType: String = "text/html",
        headers: [(name: String, value: String)] = [], body: [UInt8] = []
    ) {
        self.status = status
        self.shape = shape
        self.contentType = contentType
        self.headers = headers
        self.body = body
    }

    /// A plain-text response with the content type that Patroni uses.
    package static func text(_ status: Int, _ text: String, headers: [(name: String, value: String)] = []) -> Self {
        Self(status: status, headers: headers, body: Array(text.utf8))
    }

    /// JSON as the REST API writes it (API-018).
    package static func json(_ status: Int, _ value: JSON) -> Self {
        .page(status, "application/json", Array(value.text(.spaceAfterSeparators).utf8))
    }

    /// A response whose body is already encoded.
    package static func page(_ status: Int, _ contentType: String, _ body: [UInt8]) -> Self {
        Self(status: status, contentType: contentType, body: body)
    }

    package static func bareStatus(_ status: Int) -> Self { Self(status: status, shape: .bareStatus) }

    /// An HTML page for a protocol error. `message` replaces the reason phrase.
    package static func errorPage(_ status: Int, message: String? = nil) -> Self {
        let reason = ReasonPhrase.of(status)
        // patronictl matches this text to detect an agent without `/switchover` (API-013).
        let explanation = status == 501 ? "Server does not support this operation" : reason
        let page = """
            <!DOCTYPE HTML>
            <html lang="en">
            <head><meta charset="utf-8"><title>Error response</title></head>
            <body>
            <h1>Error response</h1>
            <p>Error code: \(status)</p>
            <p>Message: \(escaped(message ?? reason)).</p>
            <p>Error code explanation: \(status) - \(explanation).</p>
            </body>
            </html>

            """
        var response = Self(
            status: status, shape: .errorPage, contentType: "text/html;charset=utf-8", body: Array(page.utf8))
        response.reasonPhraseOverride = message
        return response
    }

    private static func escaped(_ text: String) -> String {
        text.escaping(["&": "&amp;", "<": "&lt;", ">": "&gt;"])
    }
}

/// The reason phrases of the statuses that the server sends.
enum ReasonPhrase {
    static func of(_ status: Int) -> String {
        switch status {
        case 200: "OK"
        case 202: "Accepted"
        case 400: "Bad Request"
        case 401: "Unauthorized"
        case 403: "Forbidden"
        case 404: "Not Found"
        case 408: "Request Timeout"
        case 409: "Conflict"
        case 411: "Length Required"
        case 412: "Precondition Failed"
        case 413: "Request Entity Too Large"
        case 422: "Unprocessable Entity"
        case 431: "Request Header Fields Too Large"
        case 500: "Internal Server Error"
        case 501: "Not Implemented"
        case 502: "Bad Gateway"
        case 503: "Service Unavailable"
        default: status < 400 ? "OK" : "Error"
        }
    }
}

/// Serializes responses. Constant headers are encoded only once, because health checks are frequent.
struct ResponseWriter: Sendable {
    /// The `Server` header (API-008).
    private let serverHeaderLine: [UInt8]
    private let extraHeaders: [UInt8]
    private let dateHeaderCache = DateHeaderCache()

    init(serverToken: String, extraHeaders: [(name: String, value: String)]) {
        serverHeaderLine = Self.headerLine(name: "Server", value: serverToken)
        self.extraHeaders = extraHeaders.flatMap { Self.headerLine(name: $0.name, value: $0.value) }
    }

    func bytes(_ response: ServerResponse, isHTTP11: Bool, closes: Bool, date: WallTime) -> [UInt8] {
        let status =
            "\(response.status) \(response.reasonPhraseOverride.map(Self.replacingControlCharacters) ?? ReasonPhrase.of(response.status))\r\n"
        if response.shape == .bareStatus {
            let isKept = isHTTP11 && !closes
            return Array((isKept ? "HTTP/1.1 \(status)Content-Length: 0\r\n\r\n" : "HTTP/1.0 \(status)\r\n").utf8)
        }
        var out: [UInt8] = []
        out.reserveCapacity(response.body.count + extraHeaders.count + 256)
        out += (isHTTP11 ? "HTTP/1.1 " : "HTTP/1.0 ").utf8
        out += status.utf8
        out += serverHeaderLine
        out += dateHeaderCache.bytes(date)
        if closes { out += "Connection: close\r\n".utf8 }
        out += Self.headerLine(name: "Content-Type", value: response.contentType)
        for (name, value) in response.headers { out += Self.headerLine(name: name, value: value) }
        if response.shape == .headersAndBody { out += extraHeaders }
        // A stream has no content length. It ends when the connection closes.
        if response.stream == nil { out += "Content-Length: \(response.body.count)\r\n".utf8 }
        out += "\r\n".utf8
        out += response.body
        return out
    }

    private static func headerLine(name: String, value: String) -> [UInt8] {
        Array((replacingControlCharacters("\(name): \(value)") + "\r\n").utf8)
    }

    /// Replaces control characters, so that a newline in a configured name or value cannot inject a header.
    private static func replacingControlCharacters(_ value: String) -> String {
        String(decoding: value.utf8.map { $0 < 0x20 ? 0x20 : $0 }, as: UTF8.self)
    }
}

/// Caches the `Date` header for one second.
final class DateHeaderCache: Sendable {
    private let last = Mutex<(second: Int64, line: [UInt8])>((.min, []))

    func bytes(_ time: WallTime) -> [UInt8] {
        last.withLock { last in
            if last.second != time.secondsSince1970 {
                last = (time.secondsSince1970, Array("Date: \(Self.httpDate(time))\r\n".utf8))
            }
            return last.line
        }
    }

    private static let weekdays = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"]
    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    /// Formats a time such as `Sat, 21 Nov 2026 04:56:33 GMT`.
    static func httpDate(_ time: WallTime) -> String {
        let parts = time.calendarParts()
        let days = Int(time.secondsSince1970 / 86400) % 7
        let clock = [parts.hour, parts.minute, parts.second].map { $0.zeroPadded(2) }.joined(separator: ":")
        return
            "\(weekdays[(days + 7) % 7]), \(parts.day.zeroPadded(2)) \(months[parts.month - 1]) \(parts.year) \(clock) GMT"
    }
}
