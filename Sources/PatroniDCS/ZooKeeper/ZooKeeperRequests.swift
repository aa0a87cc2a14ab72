// Encodes ZooKeeper requests and decodes their responses.

import PatroniConfiguration

enum ZooKeeperRequest: Sendable {
    /// Reads a node's metadata. If `watch` is true, the server sends one notification on this connection when the node
    /// next changes.
    case getMetadata(String, watch: Bool = false)
    case getValue(String, watch: Bool = false)
    case getChildren(String, watch: Bool = false)
    /// A transaction that applies all changes or none.
    case transaction([ZooKeeperChange])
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
    case checkVersion(String, version: Int32)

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
    var errorCode: Int32
    /// The state of the requested node, or nil if it does not exist.
    var nodeMetadata: ZNodeMetadata?
    var value = ""
    var children: [String] = []
}

extension ZooKeeperRequest {
    func encoded(requestID number: Int32, acl grants: [ZooKeeperSettings.ACLEntry]) -> [UInt8] {
        var writer = ZooKeeperWireWriter()
        writer.writeInt32(number)
        writer.writeInt32(opcode)
        switch self {
        case .getMetadata(let path, let watch), .getValue(let path, let watch), .getChildren(let path, let watch):
            writer.writeString(path)
            writer.writeBool(watch)
        case .transaction(let changes):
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
        case .getMetadata: 3
        case .getValue: 4
        case .getChildren: 12
        case .transaction: 14
        case .closeSession: -11
        }
    }

    fileprivate static func writeHead(_ writer: inout ZooKeeperWireWriter, _ kind: Int32, isLast: Bool) {
        writer.writeInt32(kind)
        writer.writeBool(isLast)
        writer.writeInt32(-1)
    }

    func decodeResponse(_ message: [UInt8]) throws(ZooKeeperDecodingError) -> ZooKeeperResponse {
        var body = ZooKeeperWireReader(message)
        _ = try body.readInt32()
        var response = ZooKeeperResponse(revision: try body.readInt64(), errorCode: try body.readInt32())
        if response.errorCode != 0 { return response }
        switch self {
        case .getMetadata: response.nodeMetadata = try ZNodeMetadata(&body)
        case .getValue:
            response.value = try body.readString()
            response.nodeMetadata = try ZNodeMetadata(&body)
        case .getChildren:
            response.children = try body.readStringList()
            response.nodeMetadata = try ZNodeMetadata(&body)
        case .transaction: response.errorCode = try Self.transactionErrorCode(in: &body)
        case .closeSession: break
        }
        return response
    }

    /// Returns the error code of a failed transaction, or zero on success. The response has one result per operation.
    /// If one operation fails, the others report a generic "not applied" error, which is skipped.
    private static func transactionErrorCode(in body: inout ZooKeeperWireReader) throws(ZooKeeperDecodingError) -> Int32
    {
        while true {
            let (kind, isLast) = (try body.readInt32(), try body.readBool())
            _ = try body.readInt32()
            guard kind == -1, !isLast else { return 0 }
            let error = try body.readInt32()
            if error != 0, error != -2 { return error }
        }
    }
}

extension ZooKeeperChange {
    fileprivate func writeHead(_ writer: inout ZooKeeperWireWriter) {
        let kind: Int32 =
            switch self {
            case .create, .createSequential: 1
            case .delete: 2
            case .set: 5
            case .checkVersion: 13
            }
        ZooKeeperRequest.writeHead(&writer, kind, isLast: false)
    }

    fileprivate func write(_ writer: inout ZooKeeperWireWriter, _ grants: [ZooKeeperSettings.ACLEntry]) {
        switch self {
        case .create(let path, let value, let isEphemeral):
            Self.writeCreateOperation(to: &writer, path: path, value: value, acl: grants, flags: isEphemeral ? 1 : 0)
        case .createSequential(let path):
            Self.writeCreateOperation(to: &writer, path: path, value: "", acl: grants, flags: 2)
        case .set(let path, let value, let version):
            writer.writeString(path)
            writer.writeString(value)
            writer.writeInt32(version)
        case .delete(let path, let version), .checkVersion(let path, let version):
            writer.writeString(path)
            writer.writeInt32(version)
        }
    }

    private static func writeCreateOperation(
        to writer: inout ZooKeeperWireWriter, path: String, value: String, acl grants: [ZooKeeperSettings.ACLEntry],
        flags: Int32
    ) {
        writer.writeString(path)
        writer.writeString(value)
        writer.writeInt32(Int32(grants.count))
        for grant in grants {
            writer.writeInt32(grant.permissions)
            writer.writeString(grant.scheme)
            writer.writeString(grant.name)
        }
        writer.writeInt32(flags)
    }
}
