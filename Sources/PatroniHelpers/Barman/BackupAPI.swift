// The client for pg-backup-api. It starts an operation and polls its status by ID.

import Logging
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// Barman's HTTP interface.
struct BackupAPI: Sendable {
    enum Readiness { case ready, notReady(String), unreachable(String) }
    enum Outcome { case done, failed, noUsefulAnswer }

    let address: String
    let http: HTTPTransport
    /// The maximum number of attempts per request. `retryDelay` is the wait between two attempts (TOOL-036).
    let attempts: Int
    let pause: Duration
    let logger: Logger
    private let time = SystemTime()

    /// The API is ready if its status is the string "OK".
    func readiness() async -> Readiness {
        do throws(HTTPFailure) {
            let answer = try await http.send(HTTPRequest(.get, url("status")), by: time.now + .seconds(30))
            return answer.json == "OK" ? .ready : .notReady(Self.shown(answer))
        } catch { return .unreachable("\(error)") }
    }

    /// Starts an operation and waits for it to finish.
    func perform(_ operation: JSONObject, on server: String, lookingEvery pause: Duration) async -> Outcome {
        do throws(NoUsefulAnswer) {
            let identifier = try await begin(operation, on: server)
            logger.info("operation \(identifier) of \(server) has begun")
            return try await outcome(of: identifier, on: server, lookingEvery: pause)
        } catch {
            logger.error("pg-backup-api gives no useful answer: \(error)")
            return .noUsefulAnswer
        }
    }

    private func begin(_ operation: JSONObject, on server: String) async throws(NoUsefulAnswer) -> String {
        let request = HTTPRequest(
            .post, url("servers/\(server)/operations"), headers: [("Content-Type", "application/json")],
            body: Array(operation.text().utf8))
        return try await answer(to: request) { $0["operation_id"]?.string }
    }

    private func outcome(
        of operation: String, on server: String, lookingEvery pause: Duration
    ) async throws(NoUsefulAnswer) -> Outcome {
        let request = HTTPRequest(.get, url("servers/\(server)/operations/\(operation)"))
        while true {
            let status = try await answer(to: request) { Status(rawValue: $0["status"]?.string ?? "") }
            switch status {
            case .done: return .done
            case .failed: return .failed
            case .inProgress: logger.info("operation \(operation) is still in progress")
            }
            await time.sleep(until: time.now + pause)
        }
    }

    private enum Status: String {
        case done = "DONE"
        case failed = "FAILED"
        case inProgress = "IN_PROGRESS"
    }

    /// Repeats the request until `read` extracts a value from the response. A request that might have started an
    /// operation is not repeated, because two restores into one directory would corrupt it.
    private func answer<Value>(
        to request: HTTPRequest, _ read: (JSON) -> Value?
    ) async throws(NoUsefulAnswer) -> Value {
        var complaint = ""
        for attempt in 1...attempts {
            if attempt > 1 { await time.sleep(until: time.now + pause) }
            do throws(HTTPFailure) {
                let answer = try await http.send(request, by: time.now + .seconds(60))
                if let value = answer.json.flatMap(read) { return value }
                complaint = "\(request.url) answered \(Self.shown(answer))"
            } catch {
                complaint = "\(error)"
                guard request.method == .get || error.wasNotSent else { break }
            }
            logger.warning("attempt \(attempt) of \(attempts): \(complaint)")
        }
        throw NoUsefulAnswer(description: complaint)
    }

    private func url(_ path: String) -> String {
        (address.hasSuffix("/") ? String(address.dropLast()) : address) + "/" + path
    }

    private static func shown(_ answer: HTTPAnswer) -> String {
        "\(answer.status) \(answer.text.prefix(300).split(whereSeparator: \.isNewline).joined(separator: " "))"
    }
}

/// None of the allowed attempts returned a usable response.
private struct NoUsefulAnswer: Error, CustomStringConvertible { let description: String }
