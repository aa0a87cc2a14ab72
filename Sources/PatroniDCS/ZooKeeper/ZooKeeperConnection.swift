// One connection to one server, with its session. Answers come in the order of the requests.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// A session by which the servers know us; another connection can continue it.
struct ZooKeeperSession: Sendable, Hashable {
    var number: Int64
    var password: [UInt8]
    var validity: Duration

    /// The session's name in `StoredKey`.
    var id: String { Self.id(number) }
    static func id(_ number: Int64) -> String { "0x" + String(UInt64(bitPattern: number), radix: 16) }
}

final class ZooKeeperConnection: Sendable {
    let session: ZooKeeperSession
    private let line: ZooKeeperLine
    private let settings: ZooKeeperSettings

    private init(_ line: ZooKeeperLine, _ session: ZooKeeperSession, _ settings: ZooKeeperSettings) {
        self.line = line
        self.session = session
        self.settings = settings
    }

    /// Continues `session`, or makes one that lasts for `ttl`. Nil: the session has ended.
    ///
    /// The leading server hears of it before we have the answer, and counts the ttl from then on.
    static func open(
        _ line: ZooKeeperLine, _ session: ZooKeeperSession?, ttl: Duration, _ settings: ZooKeeperSettings,
        by deadline: Moment
    ) async throws(RequestFailure) -> ZooKeeperConnection? {
        var hello = RecordWriter()
        // The protocol's version, and the last transaction seen, which stays zero: outdated answers are detected elsewhere.
        hello.int(0)
        hello.long(0)
        hello.int(Int32(clamping: ttl.inNanoseconds / 1_000_000))
        hello.long(session?.number ?? 0)
        hello.data(session?.password ?? [UInt8](repeating: 0, count: 16))
        // No read-only mode: a server that has lost the others is of no use.
        hello.flag(false)
        let message = try await line.ask([hello.bytes], by: deadline)[0]
        let granted: ZooKeeperSession
        do throws(RecordError) {
            var answer = RecordReader(message)
            _ = try answer.int()
            let validity = Duration.milliseconds(Int64(try answer.int()))
            granted = ZooKeeperSession(number: try answer.long(), password: try answer.data(), validity: validity)
        } catch { throw line.nonsense }
        if granted.validity <= .zero {
            line.close()
            return nil
        }
        let connection = ZooKeeperConnection(line, granted, settings)
        try await connection.logIn(by: deadline)
        return connection
    }

    private func logIn(by deadline: Moment) async throws(RequestFailure) {
        for login in settings.logins {
            var request = RecordWriter()
            // The fixed number of a login's request, and its type.
            request.int(-4)
            request.int(100)
            request.int(0)
            request.text(login.scheme)
            request.text(login.secret)
            let message = try await line.ask([request.bytes], by: deadline)[0]
            let error: Int32
            do throws(RecordError) {
                error = try ZooKeeperRequest.leave.read(message).error
            } catch { throw line.nonsense }
            if error != 0 {
                throw .refused(
                    StoreFailure(.denied, "zookeeper \(line.server): it refuses auth_data of '\(login.scheme)'"))
            }
        }
    }

    var hasEnded: Bool { line.hasEnded }
    var isQuiet: Bool { line.isQuiet }
    /// A watched node has changed. Ends with the connection.
    var events: AsyncStream<Void> { line.events }

    /// Returns successes, and refusals about a node's existence or version; throws everything else.
    func ask(_ requests: [ZooKeeperRequest], by deadline: Moment) async throws(RequestFailure) -> [ZooKeeperAnswer] {
        let messages = requests.enumerated().map { $1.message(Int32($0 + 1), settings.grants) }
        var answers: [ZooKeeperAnswer] = []
        for (request, message) in zip(requests, try await line.ask(messages, by: deadline)) {
            do throws(RecordError) { answers.append(try request.read(message)) } catch { throw line.nonsense }
        }
        for answer in answers where answer.error != 0 {
            switch ZooKeeperError(rawValue: answer.error) {
            case .noNode, .wrongVersion, .exists, .notEmpty: break
            case .denied, .unknownLogin:
                throw .refused(
                    StoreFailure(
                        .denied, "zookeeper \(line.server): it refuses us: check auth_data, cert and set_acls"))
            // A new connection shows what has become of the session.
            case .sessionExpired, .sessionMoved, .loginFailed, nil:
                line.close()
                throw .notDone(StoreFailure(.unavailable, "zookeeper \(line.server): error \(answer.error)"))
            }
        }
        return answers
    }

    /// Closes the connection; the session stays.
    func close() { line.close() }

    /// Ends the session, and the connection with it.
    func leave(by deadline: Moment) async {
        _ = try? await ask([.leave], by: deadline)
        line.close()
    }
}
