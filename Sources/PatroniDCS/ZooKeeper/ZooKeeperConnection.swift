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
    var validity: Duration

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

    /// Resumes `session`, or creates a session that lasts for `ttl`. Returns nil if the session has expired.
    ///
    /// The server informs the leader of the ZooKeeper ensemble before it responds, and that leader measures the TTL
    /// from then on.
    static func open(
        _ line: ZooKeeperChannel, _ session: ZooKeeperSession?, ttl: Duration, _ settings: ZooKeeperSettings,
        by deadline: Moment
    ) async throws(RequestFailure) -> ZooKeeperConnection? {
        var hello = RecordWriter()
        // The protocol version and the last seen transaction ID. The latter is always zero, because stale responses are
        // detected elsewhere.
        hello.int(0)
        hello.long(0)
        hello.int(Int32(clamping: ttl.inNanoseconds / 1_000_000))
        hello.long(session?.number ?? 0)
        hello.data(session?.password ?? [UInt8](repeating: 0, count: 16))
        // Disable read-only mode, because a server that has lost quorum is of no use.
        hello.flag(false)
        let message = try await line.exchange([hello.bytes], by: deadline)[0]
        let granted: ZooKeeperSession
        do throws(RecordError) {
            var response = RecordReader(message)
            _ = try response.int()
            let validity = Duration.milliseconds(Int64(try response.int()))
            granted = ZooKeeperSession(number: try response.long(), password: try response.data(), validity: validity)
        } catch { throw line.malformedResponse }
        if granted.validity <= .zero {
            line.close()
            return nil
        }
        let connection = ZooKeeperConnection(line, granted, settings)
        try await connection.authenticate(by: deadline)
        return connection
    }

    private func authenticate(by deadline: Moment) async throws(RequestFailure) {
        for login in settings.authData {
            var request = RecordWriter()
            // The fixed request ID and the opcode of an authentication request.
            request.int(-4)
            request.int(100)
            request.int(0)
            request.text(login.scheme)
            request.text(login.secret)
            let message = try await channel.exchange([request.bytes], by: deadline)[0]
            let error: Int32
            do throws(RecordError) {
                error = try ZooKeeperRequest.closeSession.read(message).error
            } catch { throw channel.malformedResponse }
            if error != 0 {
                throw .refused(
                    DCSError(.denied, "zookeeper \(channel.server): it refuses auth_data of '\(login.scheme)'"))
            }
        }
    }

    var hasEnded: Bool { channel.hasEnded }
    var isIdle: Bool { channel.isIdle }
    /// Yields when a watched node changes. The stream ends with the connection.
    var events: AsyncStream<Void> { channel.events }

    /// Sends the requests and returns their responses, including errors about a node's existence or version. Throws for
    /// all other errors.
    func send(_ requests: [ZooKeeperRequest], by deadline: Moment) async throws(RequestFailure) -> [ZooKeeperResponse] {
        let messages = requests.enumerated().map { $1.message(Int32($0 + 1), settings.aclEntries) }
        var responses: [ZooKeeperResponse] = []
        for (request, message) in zip(requests, try await channel.exchange(messages, by: deadline)) {
            do throws(RecordError) { responses.append(try request.read(message)) } catch {
                throw channel.malformedResponse
            }
        }
        for response in responses where response.error != 0 {
            switch ZooKeeperError(rawValue: response.error) {
            case .noNode, .wrongVersion, .exists, .notEmpty: break
            case .denied, .unknownLogin:
                throw .refused(
                    DCSError(
                        .denied, "zookeeper \(channel.server): it refuses us: check auth_data, cert and set_acls"))
            // Close the connection. The next connection attempt shows whether the session is still valid.
            case .sessionExpired, .sessionMoved, .loginFailed, nil:
                channel.close()
                throw .notApplied(DCSError(.unavailable, "zookeeper \(channel.server): error \(response.error)"))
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
