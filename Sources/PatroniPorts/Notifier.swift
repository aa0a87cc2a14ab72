// The interface through which the agent sends notifications to operators.

import PatroniConfiguration
import PatroniDiagnostics

/// Sends notifications. Sending never blocks and never fails.
package protocol Notifier: Sendable {
    func tell(_ notice: Notice)
    func follow(_ settings: NotificationSettings)
}

/// Discards all notifications.
package struct NoNotifier: Notifier {
    package init() {}
    package func tell(_ notice: Notice) {}
    package func follow(_ settings: NotificationSettings) {}
}
