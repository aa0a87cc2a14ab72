// Encodes ZooKeeper requests and decodes their responses.

import PatroniConfiguration

enum ZooKeeperRequest: Sendable {
    /// If `watch` is true, this connection is notified once, of the next change.
    case state(String, watch: Bool = false)
    case value(String, watch: Bool = false)
    case children(String, watch: Bool = false)
    /// A transaction that applies all changes or none.
    case change([ZooKeeperChange])
    /// Ends the session and deletes its ephemeral nodes.
    case closeSession
}

enum ZooKeeperChange: Sendable, Hashable {
    case create(String, String, isEphemeral: Bool)
    /// Creates a sequential node. The server appends ten digits to the name: the number of nodes previously created in
    /// the directory.
    case createSequential(String)
    case set(String, String, version: Int32)
    case delete(String, version: Int32)
    case check(String, version: Int32)

    static let anyVersion: Int32 = -1
}

/// ZooKeeper's error codes.
enum ZooKeeperError: Int32, Sendable {
    case noNode = -101
    case denied = -102
    case wrongVersion = -103
    case exists = -110
    case notEmpty = -111
    case sessionExpired = -112
    case unknownLogin = -114
    case loginFailed = -115
    case sessionMoved = -118
}

struct ZooKeeperResponse: Sendable {
    /// The last transaction that the server has seen.
    var revision: Int64
    /// The error code, or zero on success.
    var error: Int32
    /// The state of the requested node, or nil if it does not exist.
    var state: NodeState?
    var value = ""
    var children: [String] = []
}

extension ZooKeeperRequest {
    func message(_ number: Int32, _ grants: [ZooKeeperSettings.ACLEntry]) -> [UInt8] {
        var writer = RecordWriter()
        writer.int(number)
        writer.int(opcode)
        switch self {
        case .state(let path, let watch), .value(let path, let watch), .children(let path, let watch):
            writer.text(path)
            writer.flag(watch)
        case .change(let changes):
            for change in changes {
                change.writeHead(&writer)
                change.write(&writer, grants)
            }
            Self.writeHead(&writer, -1, isLast: true)
        case .closeSession: break
        }
        return writer.bytes
    }

    private var opcode: Int32 {
        switch self {
        case .state: 3
        case .value: 4
        case .children: 12
        case .change: 14
        case .closeSession: -11
        }
    }

    fileprivate static func writeHead(_ writer: inout RecordWriter, _ kind: Int32, isLast: Bool) {
        writer.int(kind)
        writer.flag(isLast)
        writer.int(-1)
    }

    func read(_ message: [UInt8]) throws(RecordError) -> ZooKeeperResponse {
        var body = RecordReader(message)
        _ = try body.int()
        var response = ZooKeeperResponse(revision: try body.long(), error: try body.int())
        if response.error != 0 { return response }
        switch self {
        case .state: response.state = try NodeState(&body)
        case .value:
            response.value = try body.text()
            response.state = try NodeState(&body)
        case .children:
            response.children = try body.texts()
            response.state = try NodeState(&body)
        case .change: response.error = try Self.error(in: &body)
        case .closeSession: break
        }
        return response
    }

    /// Returns the error of a transaction. The response has one result per change. If one change failed, all results
    /// are errors, and those of the other changes only indicate that they were not applied.
    private static func error(in body: inout RecordReader) throws(RecordError) -> Int32 {
        while true {
            let (kind, isLast) = (try body.int(), try body.flag())
            _ = try body.int()
            guard kind == -1, !isLast else { return 0 }
            let error = try body.int()
            if error != 0, error != -2 { return error }
        }
    }
}

extension ZooKeeperChange {
    fileprivate func writeHead(_ writer: inout RecordWriter) {
        let kind: Int32 =
            switch self {
            case .create, .createSequential: 1
            case .delete: 2
            case .set: 5
            case .check: 13
            }
        ZooKeeperRequest.writeHead(&writer, kind, isLast: false)
    }

    fileprivate func write(_ writer: inout RecordWriter, _ grants: [ZooKeeperSettings.ACLEntry]) {
        switch self {
        case .create(let path, let value, let isEphemeral):
            Self.write(&writer, path, value, grants, flags: isEphemeral ? 1 : 0)
        case .createSequential(let path): Self.write(&writer, path, "", grants, flags: 2)
        case .set(let path, let value, let version):
            writer.text(path)
            writer.text(value)
            writer.int(version)
        case .delete(let path, let version), .check(let path, let version):
            writer.text(path)
            writer.int(version)
        }
    }

    private static func write(
        _ writer: inout RecordWriter, _ path: String, _ value: String, _ grants: [ZooKeeperSettings.ACLEntry],
        flags: Int32
    ) {
        writer.text(path)
        writer.text(value)
        writer.int(Int32(grants.count))
        for grant in grants {
            writer.int(grant.permissions)
            writer.text(grant.scheme)
            writer.text(grant.name)
        }
        writer.int(flags)
    }
}
