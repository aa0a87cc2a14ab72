// A connection to one ZooKeeper server, with its session. Responses arrive in request order.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// A ZooKeeper session. It can be resumed on another connection.
struct ZooKeeperSession: Sendable, Hashable {
    var number: Int64
    var password: [UInt8]
    var grantedTTL: Duration

    /// The session ID as used in `StoredKey`.
    var id: String { Self.id(number) }
    static func id(_ number: Int64) -> String { "0x" + String(UInt64(bitPattern: number), radix: 16) }
}

final class ZooKeeperConnection: Sendable {
    let session: ZooKeeperSession
    private let channel: ZooKeeperChannel
    private let settings: ZooKeeperSettings

    private init(_ channel: ZooKeeperChannel, _ session: ZooKeeperSession, _ settings: ZooKeeperSettings) {
        self.channel = channel
        self.session = session
        self.settings = settings
    }

    /// Resumes `session`, or creates a session with the given `ttl` if `session` is nil. Returns nil if the session has
    /// expired.
    ///
    /// Before the server responds, it reports the session to the leader of the ZooKeeper ensemble, which restarts the
    /// session's TTL.
    static func open(
        _ line: ZooKeeperChannel, _ session: ZooKeeperSession?, ttl: Duration, _ settings: ZooKeeperSettings,
        by deadline: Moment
    ) async throws(RequestFailure) -> ZooKeeperConnection? {
        var hello = ZooKeeperWireWriter()
        // Write the protocol version and the last seen transaction ID. The transaction ID is always zero, because
        // `SessionKeyBackend` detects stale responses itself.
        hello.writeInt32(0)
        hello.writeInt64(0)
        hello.writeInt32(Int32(clamping: ttl.inNanoseconds / 1_000_000))
        hello.writeInt64(session?.number ?? 0)
        hello.writeBytes(session?.password ?? [UInt8](repeating: 0, count: 16))
        // Disable read-only mode, because a server that has lost quorum is of no use.
        hello.writeBool(false)
        let message = try await line.exchange([hello.bytes], by: deadline)[0]
        let granted: ZooKeeperSession
        do throws(ZooKeeperDecodingError) {
            var response = ZooKeeperWireReader(message)
            _ = try response.readInt32()
            let validity = Duration.milliseconds(Int64(try response.readInt32()))
            granted = ZooKeeperSession(
                number: try response.readInt64(), password: try response.readBytes(), grantedTTL: validity)
        } catch { throw line.malformedResponseError }
        if granted.grantedTTL <= .zero {
            line.close()
            return nil
        }
        let connection = ZooKeeperConnection(line, granted, settings)
        try await connection.authenticate(by: deadline)
        return connection
    }

    private func authenticate(by deadline: Moment) async throws(RequestFailure) {
        for login in settings.authData {
            var request = ZooKeeperWireWriter()
            // The fixed request ID and the opcode of an authentication request.
            request.writeInt32(-4)
            request.writeInt32(100)
            request.writeInt32(0)
            request.writeString(login.scheme)
            request.writeString(login.secret)
            let message = try await channel.exchange([request.bytes], by: deadline)[0]
            let error: Int32
            do throws(ZooKeeperDecodingError) {
                error = try ZooKeeperRequest.closeSession.decodeResponse(message).errorCode
            } catch { throw channel.malformedResponseError }
            if error != 0 {
                throw .permanentlyRejected(
                    DCSError(
                        .denied,
                        """
                        zookeeper \(channel.server): authentication failed for scheme "\(login.scheme)" (check \
                        zookeeper.auth_data)
                        """
                    ))
            }
        }
    }

    var isClosed: Bool { channel.isClosed }
    var isIdle: Bool { channel.isIdle }
    /// Yields when a watched node changes. The stream ends with the connection.
    var watchEvents: AsyncStream<Void> { channel.events }

    /// Sends the requests and returns their responses. Errors about a node's existence or version are returned in the
    /// responses. All other errors are thrown.
    func send(_ requests: [ZooKeeperRequest], by deadline: Moment) async throws(RequestFailure) -> [ZooKeeperResponse] {
        let messages = requests.enumerated().map { $1.encoded(requestID: Int32($0 + 1), acl: settings.aclEntries) }
        var responses: [ZooKeeperResponse] = []
        for (request, message) in zip(requests, try await channel.exchange(messages, by: deadline)) {
            do throws(ZooKeeperDecodingError) { responses.append(try request.decodeResponse(message)) } catch {
                throw channel.malformedResponseError
            }
        }
        for response in responses where response.errorCode != 0 {
            switch ZooKeeperError(rawValue: response.errorCode) {
            case .noNode, .wrongVersion, .exists, .notEmpty: break
            case .denied, .unknownLogin:
                throw .permanentlyRejected(
                    DCSError(
                        .denied,
                        """
                        zookeeper \(channel.server): access denied (check the settings "auth_data", "cert" and \
                        "set_acls")
                        """
                    ))
            // Close the connection. The next connection attempt shows whether the session is still valid.
            case .sessionExpired, .sessionMoved, .loginFailed, nil:
                channel.close()
                throw .notApplied(
                    DCSError(
                        .unavailable,
                        "zookeeper \(channel.server): request failed with error code \(response.errorCode)"))
            }
        }
        return responses
    }

    /// Closes the connection and leaves the session open.
    func close() { channel.close() }

    /// Ends the session and closes the connection.
    func closeSession(by deadline: Moment) async {
        _ = try? await send([.closeSession], by: deadline)
        channel.close()
    }
}
