// Delivers notifications to a URL or a command. The HA loop never waits for either.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import Synchronization

final class NotificationSender: Notifier {
    private struct State {
        var settings: NotificationSettings
        /// The task that delivers the newest notification. Each delivery task waits for the previous task, so
        /// notifications are delivered in order.
        var lastDelivery: Task<Void, Never>?
        var pendingCount = 0
    }

    /// The maximum number of notifications that are queued while the receiver is unresponsive.
    private static let maximumQueuedNotifications = 50
    private static let maximumDeliveryAttempts = 5

    private let state: Mutex<State>
    private let scope: String
    private let memberName: MemberName
    private let time: any TimeSource
    private let log: Logger

    init(
        _ settings: NotificationSettings, scope: String, memberName: MemberName, time: any TimeSource = SystemClock(),
        logger: Logger
    ) {
        state = Mutex(State(settings: settings))
        self.scope = scope
        self.memberName = memberName
        self.time = time
        log = logger
    }

    func apply(_ settings: NotificationSettings) { state.withLock { $0.settings = settings } }

    func send(_ notice: OperatorNotification) {
        let at = time.wallTime
        let isAccepted = state.withLock { state in
            let settings = state.settings
            if settings.url == nil, settings.command == nil { return true }
            guard state.pendingCount < Self.maximumQueuedNotifications else { return false }
            state.pendingCount += 1
            let before = state.lastDelivery
            state.lastDelivery = Task {
                await before?.value
                await self.deliver(notice, settings, at: at)
                self.state.withLock { $0.pendingCount -= 1 }
            }
            return true
        }
        if !isAccepted { log.error("notification dropped because the delivery queue is full: \(notice.text)") }
    }

    /// Waits until every notification has been delivered or abandoned. Used by tests.
    func drain() async { await state.withLock { $0.lastDelivery }?.value }

    private func deliver(_ notice: OperatorNotification, _ settings: NotificationSettings, at: WallTime) async {
        if let url = settings.url {
            await deliverWithRetries("notifications.url", notice) { await self.post(notice, to: url, at: at) }
        }
        if let command = settings.command {
            await deliverWithRetries("notifications.command", notice) { await self.run(command, notice) }
        }
    }

    enum DeliveryResult: Equatable {
        case delivered
        case retryableFailure(String)
        /// A failure that is not retried, because another attempt would fail in the same way.
        case permanentFailure(String)
    }

    private func deliverWithRetries(
        _ what: String, _ notice: OperatorNotification, _ attempt: () async -> DeliveryResult
    ) async {
        var pause = Duration.seconds(1)
        for number in 1...Self.maximumDeliveryAttempts {
            switch await attempt() {
            case .delivered: return
            case .permanentFailure(let why):
                return log.error("could not deliver notification through \"\(what)\": \(why); message: \(notice.text)")
            case .retryableFailure(let why) where number == Self.maximumDeliveryAttempts:
                return log.error(
                    """
                    could not deliver notification through "\(what)" after \(number) attempts: \(why); message: \
                    \(notice.text)
                    """
                )
            case .retryableFailure: break
            }
            await time.sleep(until: time.now + pause)
            pause = pause * 3
        }
    }

    /// Posts the notification to the webhook URL. A failure does not quote the URL, because its path is often a secret.
    func post(_ notice: OperatorNotification, to url: String, at: WallTime) async -> DeliveryResult {
        var request = HTTPRequest(.post, url)
        request.headers = [("Content-Type", "application/json"), ("User-Agent", "Patroni/\(PatroniVersion.text)")]
        request.body = Array(notice.json(scope: scope, from: memberName, at: at).text().utf8)
        do throws(HTTPFailure) {
            // Use a new connection for each notification, because months can pass between notifications.
            let transport = try HTTPTransport(time: time)
            let result = await Result.of { () async throws(HTTPFailure) in
                try await transport.send(request, by: time.now + .seconds(10), maximumBody: 1 << 20)
            }
            await transport.shutdown()
            let status = try result.get().status
            if (200..<300).contains(status) { return .delivered }
            let isTransient = status >= 500 || status == 408 || status == 429
            return isTransient ? .retryableFailure("HTTP status \(status)") : .permanentFailure("HTTP status \(status)")
        } catch {
            return .retryableFailure("\(error)".replacing(request.redactedURL, with: "webhook"))
        }
    }

    private func run(_ command: String, _ notice: OperatorNotification) async -> DeliveryResult {
        guard let words = ParsedCommand(command) else {
            return .permanentFailure("could not parse command \"\(command)\"")
        }
        let arguments = words.arguments + [notice.event.rawValue, notice.member.text, scope, notice.text]
        do throws(ProgramError) {
            let result = try await ProgramRun([words.executable] + arguments, output: .inherited)
                .result(by: time.now + .seconds(60))
            return result.isSuccess ? .delivered : .retryableFailure("the command failed (\(result.termination))")
        } catch {
            return .retryableFailure("\(error)")
        }
    }
}
