// libpq, loaded only when `query` needs it: linked in, it and its dependencies would slow every start of patronictl.

import Glibc
import PatroniSupport

/// One connection to one server, used by one thread.
struct LoadedLibpq {
    enum Failure: Error, Sendable {
        /// The server can't be reached, or refuses the login.
        case noConnection(String)
        /// The server's SQLSTATE, if it sent one, and its message.
        case refused(code: String, says: String)
    }

    struct Result: Sendable {
        var columns: [String]
        var rows: [[JSON]]
    }

    private typealias Text = UnsafePointer<CChar>
    private let connection: OpaquePointer
    private let library: Library

    /// The functions in use, as libpq's header declares them. The library stays loaded until the process ends.
    private struct Library {
        let connect: @convention(c) (Text) -> OpaquePointer?
        let status: @convention(c) (OpaquePointer) -> Int32
        let message: @convention(c) (OpaquePointer) -> Text?
        let finish: @convention(c) (OpaquePointer) -> Void
        let execute: @convention(c) (OpaquePointer, Text) -> OpaquePointer?
        let outcome: @convention(c) (OpaquePointer) -> Int32
        let errorField: @convention(c) (OpaquePointer, Int32) -> Text?
        let rows: @convention(c) (OpaquePointer) -> Int32
        let columns: @convention(c) (OpaquePointer) -> Int32
        let name: @convention(c) (OpaquePointer, Int32) -> Text?
        let type: @convention(c) (OpaquePointer, Int32) -> UInt32
        let isNull: @convention(c) (OpaquePointer, Int32, Int32) -> Int32
        let value: @convention(c) (OpaquePointer, Int32, Int32) -> Text?
        let clear: @convention(c) (OpaquePointer) -> Void

        init() throws(Failure) {
            guard let library = dlopen("libpq.so.5", RTLD_NOW) else {
                throw .noConnection("libpq is missing on this machine: install the package libpq5")
            }
            func find<Function>(_ name: String) throws(Failure) -> Function {
                guard let function = dlsym(library, name) else { throw .noConnection("this libpq has no \(name)") }
                return unsafeBitCast(function, to: Function.self)
            }
            connect = try find("PQconnectdb")
            status = try find("PQstatus")
            message = try find("PQerrorMessage")
            finish = try find("PQfinish")
            execute = try find("PQexec")
            outcome = try find("PQresultStatus")
            errorField = try find("PQresultErrorField")
            rows = try find("PQntuples")
            columns = try find("PQnfields")
            name = try find("PQfname")
            type = try find("PQftype")
            isNull = try find("PQgetisnull")
            value = try find("PQgetvalue")
            clear = try find("PQclear")
        }
    }

    /// `settings`: as in a connection string. libpq takes missing ones from PGUSER, `.pgpass` and its other sources.
    init(_ settings: [(name: String, value: String)]) throws(Failure) {
        try self.init(conninfo: Self.conninfo(settings))
    }

    static func conninfo(_ settings: [(name: String, value: String)]) -> String {
        settings.map { "\($0.name)='\($0.value.escaping(["'": "\\'", "\\": "\\\\"]))'" }.joined(separator: " ")
    }

    /// A connection string in either of libpq's forms.
    init(conninfo text: String) throws(Failure) {
        let library = try Library()
        guard let connection = library.connect(text) else { throw .noConnection("no memory left") }
        guard library.status(connection) == 0 else {
            defer { library.finish(connection) }
            throw .noConnection(Self.text(library.message(connection)))
        }
        (self.library, self.connection) = (library, connection)
    }

    func close() { library.finish(connection) }

    private static func text(_ pointer: Text?) -> String { pointer.map { String(cString: $0) } ?? "" }

    /// The last statement's rows; none when it has no result.
    func run(_ statements: String) throws(Failure) -> Result {
        guard let result = library.execute(connection, statements) else {
            throw .refused(code: "", says: Self.text(library.message(connection)))
        }
        defer { library.clear(result) }
        // PGRES_COMMAND_OK is 1, PGRES_TUPLES_OK 2, an empty query 0.
        guard (0...2).contains(library.outcome(result)) else {
            let code = Self.text(library.errorField(result, Int32(UInt8(ascii: "C"))))
            throw .refused(code: code, says: Self.text(library.message(connection)))
        }
        let columns = 0..<library.columns(result)
        return Result(
            columns: columns.map { Self.text(library.name(result, $0)) },
            rows: (0..<library.rows(result)).map { row in
                columns.map { column in
                    library.isNull(result, row, column) != 0
                        ? .null
                        : Self.value(Self.text(library.value(result, row, column)), type: library.type(result, column))
                }
            })
    }

    /// By the type OIDs of `pg_type`, which never change.
    static func value(_ text: String, type: UInt32) -> JSON {
        switch type {
        case 16: .bool(text == "t")
        case 20, 21, 23, 26: Int64(text).map(JSON.int) ?? .string(text)
        // JSON has no infinity.
        case 700, 701: Double(text).flatMap { $0.isFinite ? .double($0) : nil } ?? .string(text)
        case 114, 3802: (try? JSON.parse(Array(text.utf8))) ?? .string(text)
        default: .string(text)
        }
    }
}
