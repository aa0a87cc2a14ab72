// `patroni_barman`: uses pg-backup-api on the Barman host to restore a backup to this host or to change Barman's
// configuration.

import ArgumentParser
import Glibc
import Logging
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The options that precede the subcommand (TOOL-031).
struct BarmanCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni_barman",
        abstract: "Restore a Barman backup or switch the Barman configuration, using pg-backup-api.",
        subcommands: [BarmanRecover.self, BarmanConfigSwitch.self])

    @Option(name: .customLong("api-url"), help: "URL of pg-backup-api, such as http://barman:7480")
    var apiURL: String

    @Option(name: .customLong("cert-file"), help: "TLS client certificate file, if the API requires one")
    var certFile: String?

    @Option(name: .customLong("key-file"), help: "Private key file of the client certificate")
    var keyFile: String?

    @Option(name: .customLong("retry-wait"), help: "Seconds to wait before retrying a failed request")
    var retryWait = 2

    @Option(name: .customLong("max-retries"), help: "Maximum number of attempts for each request")
    var maxRetries = 5

    @Option(name: .customLong("log-file"), help: "Log to this file instead of standard error")
    var logFile: String?

    func validate() throws {
        if (certFile == nil) != (keyFile == nil) {
            throw ValidationError("--cert-file and --key-file must be specified together")
        }
    }

    /// Opens the log file, checks that the API is ready, and runs `body`. The exit statuses are the same as Patroni's
    /// (TOOL-034, TOOL-035).
    func withAPI(_ body: (BarmanAPIClient) async -> Int32) async -> Int32 {
        let logger = Logger(label: "patroni_barman")
        do throws(FileError) { try redirectStandardErrorToLogFile() } catch {
            logger.error("\(error)")
            return 1
        }
        var tls = ClientTLSSettings()
        if let certFile, let keyFile {
            tls.identity = TLSIdentity(certificateFile: FilePath(certFile), keyFile: FilePath(keyFile))
        }
        let http: HTTPTransport
        do throws(HTTPFailure) { http = try HTTPTransport(tls: tls) } catch {
            logger.error("\(error)")
            return 1
        }
        let api = BarmanAPIClient(
            baseURL: apiURL, http: http, maximumAttempts: max(1, maxRetries), retryDelay: .seconds(max(0, retryWait)),
            logger: logger)
        let status: Int32
        switch await api.readiness() {
        case .ready: status = await body(api)
        case .notReady(let response):
            logger.error("pg-backup-api at \(Redaction.redactURL(apiURL)) is not working: \(response)")
            status = 254
        case .unreachable(let reason):
            logger.error("could not connect to pg-backup-api: \(reason)")
            status = 1
        }
        await http.shutdown()
        return status
    }

    /// Redirects standard error to the log file, so that the file also captures crash messages.
    private func redirectStandardErrorToLogFile() throws(FileError) {
        guard let logFile else { return }
        let file = open(logFile, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw FileError("open log file", FilePath(logFile), .last) }
        dup2(file, STDERR_FILENO)
        close(file)
    }
}
