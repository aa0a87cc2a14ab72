// Wraps libpq's connection object and provides its error messages and query cancellation.

import CLibpq
import Glibc
import PatroniPlatform

/// Owns a `PGconn`. Releasing the handle closes the socket without any blocking exchange with the server.
final class LibpqHandle {
    let pgConn: OpaquePointer

    private init(_ pgConn: OpaquePointer) { self.pgConn = pgConn }

    deinit { PQfinish(pgConn) }

    /// Starts a non-blocking connection attempt.
    static func startConnecting(_ parameters: ConnectionString) -> LibpqHandle? {
        let pairs = parameters.parameters.filter { supportedKeywords.isEmpty || supportedKeywords.contains($0.key) }
            .sorted { $0.key < $1.key }
        let keys = pairs.map { strdup($0.key) } + [nil]
        let values = pairs.map { strdup($0.value) } + [nil]
        defer { for copy in keys + values { free(copy) } }
        let (keyPointers, valuePointers) = (
            keys.map { $0.map { UnsafePointer($0) } }, values.map { $0.map { UnsafePointer($0) } }
        )
        guard let pg = PQconnectStartParams(keyPointers, valuePointers, 0) else { return nil }
        // By default, libpq writes notices to standard error, bypassing the agent's log.
        PQsetNoticeReceiver(pg, { _, _ in }, nil)
        return LibpqHandle(pg)
    }

    /// Blocks until libpq has connected, or has tried every host for `connect_timeout`.
    static func connect(_ connectionString: String) throws(SQLError) -> LibpqHandle {
        guard let pg = PQconnectdb(connectionString) else { throw .cannotConnect(.other, message: "out of memory") }
        let handle = LibpqHandle(pg)
        guard PQstatus(pg) == CONNECTION_OK, PQsetnonblocking(pg, 1) == 0 else {
            throw .cannotConnect(.other, message: handle.verbatimErrorMessage)
        }
        return handle
    }

    /// The connection keywords that the installed libpq supports, or an empty set if libpq could not list them.
    /// Unsupported keywords are omitted from a connection attempt, because an older libpq would reject them. Omitting
    /// them does not change which server is reached.
    private static let supportedKeywords: Set<String> = {
        guard let options = PQconndefaults() else { return [] }
        defer { PQconninfoFree(options) }
        var (names, next) = (Set<String>(), options)
        while let keyword = next.pointee.keyword {
            names.insert(String(cString: keyword))
            next += 1
        }
        return names
    }()

    /// Whether the connection is still open. The check first consumes any pending input from the server, such as
    /// notices or a termination message followed by EOF.
    var isStillOpen: Bool {
        for _ in 0..<100 where PQstatus(pgConn) == CONNECTION_OK {
            var socket = pollfd(fd: PQsocket(pgConn), events: Int16(POLLIN), revents: 0)
            if poll(&socket, 1, 0) <= 0 { return true }
            if PQconsumeInput(pgConn) == 0 { return false }
        }
        return PQstatus(pgConn) == CONNECTION_OK
    }

    /// The last error message as libpq formats it, with its line breaks.
    var verbatimErrorMessage: String { PQerrorMessage(pgConn).map { String(cString: $0) } ?? "" }

    /// libpq's most recent error message as a single line.
    var lastErrorMessage: String {
        let lines = verbatimErrorMessage.split(whereSeparator: \.isNewline).map(\.trimmed)
        return lines.isEmpty ? "unknown libpq error" : lines.joined(separator: "; ")
    }

    var hostAndPort: String {
        let host = PQhost(pgConn).map { String(cString: $0) } ?? "PostgreSQL"
        let port = PQport(pgConn).map { String(cString: $0) } ?? ""
        return port.isEmpty ? host : "\(host):\(port)"
    }

    var serverAddress: ServerAddress? {
        guard let host = PQhost(pgConn), let port = PQport(pgConn) else { return nil }
        return ServerAddress(host: String(cString: host), port: String(cString: port))
    }

    /// The error of a failed connection attempt. In verbose mode, the SQLSTATE precedes the server's message.
    var connectError: SQLError {
        let text = lastErrorMessage
        if let (state, shown) = Self.sqlState(in: text) {
            return .cannotConnect(SQLError.ConnectFailure(sqlState: state), message: shown)
        }
        let hints: [(String, SQLError.ConnectFailure)] = [
            ("Connection refused", .noServerListening), ("No such file or directory", .noServerListening),
            ("password", .authenticationFailed), ("authentication", .authenticationFailed),
            ("timeout expired", .timedOut),
        ]
        return .cannotConnect(hints.first { text.contains($0.0) }?.1 ?? .other, message: text)
    }

    /// Parses `FATAL:  57P03: text` and returns the SQLSTATE, and the message without the code and source location.
    static func sqlState(in message: String) -> (state: String, message: String)? {
        let words = message.split(separator: " ", omittingEmptySubsequences: true)
        guard
            let index = words.firstIndex(where: { word in
                word.utf8.count == 6 && word.hasSuffix(":")
                    && word.dropLast().allSatisfy { $0.isASCII && ($0.isNumber || $0.isUppercase) }
                    && word.dropLast().contains(where: \.isNumber)
            })
        else { return nil }
        var rest = words[...]
        rest.remove(at: index)
        let text = rest.joined(separator: " ")
        let shown = text.firstRange(of: "; LOCATION:").map { String(text[..<$0.lowerBound]) } ?? text
        return (String(words[index].dropLast()), shown)
    }

    func error(_ result: OpaquePointer) -> SQLError {
        func field(_ code: Int32) -> String? { PQresultErrorField(result, code).map { String(cString: $0) } }
        // If the connection fails, libpq generates a result that has no SQLSTATE.
        guard let state = field(Int32(UInt8(ascii: "C"))) else { return .connectionLost(lastErrorMessage) }
        let text = field(Int32(UInt8(ascii: "M"))) ?? lastErrorMessage
        // The server closes the connection after these SQLSTATEs, which report a shutdown, a crash, a dropped database
        // or an idle session timeout.
        if ["57P01", "57P02", "57P03", "57P04", "57P05"].contains(state) { return .connectionLost(text) }
        return .server(
            ServerErrorResponse(
                sqlState: state, message: text, detail: field(Int32(UInt8(ascii: "D"))),
                hint: field(Int32(UInt8(ascii: "H")))))
    }

    /// Sends a cancel request for the running statement from a separate thread. PQcancel has no timeout and blocks
    /// indefinitely if the server is suspended.
    func cancelRunningStatement() {
        guard let request = PQgetCancel(pgConn) else { return }
        // Ownership of the pointer passes to the new thread.
        let address = UInt(bitPattern: request)
        let code = DedicatedThread.start(name: "sql cancel", stackBytes: 256 * 1024) {
            guard let request = OpaquePointer(bitPattern: address) else { return }
            var reason = [CChar](repeating: 0, count: 256)
            _ = PQcancel(request, &reason, Int32(reason.count))
            PQfreeCancel(request)
        }
        if code != 0 { PQfreeCancel(request) }
    }
}
