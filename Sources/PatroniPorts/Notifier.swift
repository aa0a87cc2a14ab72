// The interface through which the agent sends notifications to operators.

import PatroniConfiguration
import PatroniDiagnostics

/// Sends notifications. Sending never blocks and never fails.
package protocol Notifier: Sendable {
    func send(_ notice: OperatorNotification)
    func apply(_ settings: NotificationSettings)
}

/// Discards all notifications.
package struct NoNotifier: Notifier {
    package init() {}
    package func send(_ notice: OperatorNotification) {}
    package func apply(_ settings: NotificationSettings) {}
}
