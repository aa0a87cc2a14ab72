// A session on PgBouncer's administration console.

import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

enum ConsoleError: Error, Equatable, CustomStringConvertible {
    case connection(SocketError)
    case rejected(String)

    var isNotRunning: Bool { if case .connection(.notListening) = self { true } else { false } }

    var description: String {
        switch self {
        case .connection(let error): "\(error)"
        case .rejected(let message): "PgBouncer returned an error: \(message)"
        }
    }
}

/// The console admits PgBouncer's own user on the Unix socket without a password.
///
/// libpq is unsuitable, because it cannot abandon a `PAUSE`: PgBouncer resumes if that command is cancelled.
final class Console {
    typealias Row = [String: String]

    private let stream: SocketStream

    private init(_ stream: SocketStream) { self.stream = stream }

    static func session<Value>(
        at socket: FilePath, lifetime: Duration = .seconds(5), isolation: isolated (any Actor)? = #isolation,
        _ body: (Console) async throws(ConsoleError) -> Value
    ) async throws(ConsoleError) -> Value {
        let console: Console
        do throws(SocketError) {
            console = Console(try await SocketStream.connect(to: socket, lifetime: lifetime))
        } catch { throw .connection(error) }
        defer { console.stream.close() }
        try await console.send(nil, "\0\u{3}\0\0user\0pgbouncer\0database\0pgbouncer\0\0")
        _ = try await console.readRows()
        let value = try await body(console)
        try? await console.send("X", "")
        return value
    }

    @discardableResult
    func run(_ command: String, isolation: isolated (any Actor)? = #isolation) async throws(ConsoleError) -> [Row] {
        try await begin(command)
        return try await readRows()
    }

    /// Sends the last command of the session. PgBouncer processes it before any command of a later session.
    func begin(_ command: String, isolation: isolated (any Actor)? = #isolation) async throws(ConsoleError) {
        try await send("Q", command + "\0")
    }

    private func send(_ type: Unicode.Scalar?, _ body: String, isolation: isolated (any Actor)? = #isolation)
        async throws(ConsoleError)
    {
        let length = withUnsafeBytes(of: UInt32(body.utf8.count + 4).bigEndian, Array.init)
        let head = (type.map { [UInt8(ascii: $0)] } ?? []) + length
        do throws(SocketError) { try await stream.write(head + body.utf8) } catch { throw .connection(error) }
    }

    private func readRows(isolation: isolated (any Actor)? = #isolation) async throws(ConsoleError) -> [Row] {
        var (columns, rows, refusal) = ([String](), [Row](), String?.none)
        while true {
            let type: UInt8
            var body: ArraySlice<UInt8>
            do throws(SocketError) {
                let head = try await stream.read(5)
                (type, body) = (head[0], try await stream.read(max(0, Self.integer(head[1...]) - 4))[...])
            } catch { throw refusal.map(ConsoleError.rejected) ?? .connection(error) }
            switch Unicode.Scalar(type) {
            case "T":
                body = body.dropFirst(2)
                while !body.isEmpty {
                    // 18 bytes describe the column after its name.
                    let name = body.prefix { $0 != 0 }
                    columns.append(String(decoding: name, as: UTF8.self))
                    body = body.dropFirst(name.count + 19)
                }
            case "D": rows.append(Row(zip(columns, Self.fields(body.dropFirst(2)))) { $1 })
            case "E":
                let message = body.split(separator: 0).first { $0.first == UInt8(ascii: "M") }?.dropFirst()
                refusal = String(decoding: message ?? [], as: UTF8.self)
            case "R" where body.contains { $0 != 0 }:
                throw .rejected("a password is required, because PgBouncer runs as another user")
            case "Z":
                if let refusal { throw .rejected(refusal) }
                return rows
            default: break
            }
        }
    }

    /// NULL is an empty string.
    private static func fields(_ bytes: ArraySlice<UInt8>) -> [String] {
        var (fields, rest) = ([String](), bytes)
        while rest.count >= 4 {
            let length = max(0, integer(rest.prefix(4)))
            fields.append(String(decoding: rest.dropFirst(4).prefix(length), as: UTF8.self))
            rest = rest.dropFirst(4 + length)
        }
        return fields
    }

    private static func integer(_ bytes: ArraySlice<UInt8>) -> Int {
        Int(Int32(bitPattern: bytes.reduce(0) { $0 << 8 | UInt32($1) }))
    }
}
