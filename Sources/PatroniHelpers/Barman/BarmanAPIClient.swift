// The client for pg-backup-api. It starts an operation and polls its status by ID.

import Logging
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// A client for pg-backup-api, Barman's HTTP API.
struct BarmanAPIClient: Sendable {
    enum Readiness { case ready, notReady(String), unreachable(String) }
    enum Outcome { case done, failed, noValidResponse }

    let baseURL: String
    let http: HTTPTransport
    /// The maximum number of attempts per request. `retryDelay` is the wait between two attempts (TOOL-036).
    let maximumAttempts: Int
    let retryDelay: Duration
    let logger: Logger
    private let time = SystemClock()

    /// The API is ready if its status is the string "OK".
    func readiness() async -> Readiness {
        do throws(HTTPFailure) {
            let response = try await http.send(HTTPRequest(.get, url("status")), by: time.now + .seconds(30))
            return response.json == "OK" ? .ready : .notReady(Self.summary(response))
        } catch { return .unreachable("\(error)") }
    }

    /// Starts an operation and waits for it to finish.
    func perform(_ operation: JSONObject, on server: String, pollingEvery pause: Duration) async -> Outcome {
        do throws(NoValidResponse) {
            let identifier = try await startOperation(operation, on: server)
            logger.info("started operation \(identifier) for Barman server \"\(server)\"")
            return try await waitForOutcome(of: identifier, on: server, pollingEvery: pause)
        } catch {
            logger.error("could not get a valid response from pg-backup-api: \(error)")
            return .noValidResponse
        }
    }

    private func startOperation(_ operation: JSONObject, on server: String) async throws(NoValidResponse) -> String {
        let request = HTTPRequest(
            .post, url("servers/\(server)/operations"), headers: [("Content-Type", "application/json")],
            body: Array(operation.text().utf8))
        return try await sendWithRetries(request) { $0["operation_id"]?.string }
    }

    private func waitForOutcome(
        of operation: String, on server: String, pollingEvery pause: Duration
    ) async throws(NoValidResponse) -> Outcome {
        let request = HTTPRequest(.get, url("servers/\(server)/operations/\(operation)"))
        while true {
            let status = try await sendWithRetries(request) { OperationStatus(rawValue: $0["status"]?.string ?? "") }
            switch status {
            case .done: return .done
            case .failed: return .failed
            case .inProgress: logger.info("operation \(operation) is still in progress")
            }
            await time.sleep(until: time.now + pause)
        }
    }

    private enum OperationStatus: String {
        case done = "DONE"
        case failed = "FAILED"
        case inProgress = "IN_PROGRESS"
    }

    /// Retries the request until `read` can extract a value from the response. A POST that was sent but got no response
    /// is not retried, because it might have started a restore, and two restores would corrupt the data directory.
    private func sendWithRetries<Value>(
        _ request: HTTPRequest, _ read: (JSON) -> Value?
    ) async throws(NoValidResponse) -> Value {
        var lastError = ""
        for attempt in 1...maximumAttempts {
            if attempt > 1 { await time.sleep(until: time.now + retryDelay) }
            do throws(HTTPFailure) {
                let response = try await http.send(request, by: time.now + .seconds(60))
                if let value = response.json.flatMap(read) { return value }
                lastError = "\(request.redactedURL) returned HTTP status \(Self.summary(response))"
            } catch {
                lastError = "\(error)"
                guard request.method == .get || error.wasNotSent else { break }
            }
            logger.warning("attempt \(attempt) of \(maximumAttempts) failed: \(lastError)")
        }
        throw NoValidResponse(description: lastError)
    }

    private func url(_ path: String) -> String {
        (baseURL.hasSuffix("/") ? String(baseURL.dropLast()) : baseURL) + "/" + path
    }

    private static func summary(_ response: HTTPClientResponse) -> String {
        "\(response.status) \(response.text.prefix(300).split(whereSeparator: \.isNewline).joined(separator: " "))"
    }
}

/// None of the allowed attempts returned a usable response.
private struct NoValidResponse: Error, CustomStringConvertible { let description: String }
