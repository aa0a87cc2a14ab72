// How the agent notifies people of what has happened.

import PatroniConfiguration
import PatroniDiagnostics

/// Takes notices; never waits, never fails.
package protocol Notifier: Sendable {
    func tell(_ notice: Notice)
    func follow(_ settings: NotificationSettings)
}

/// Sends no notices.
package struct NoNotifier: Notifier {
    package init() {}
    package func tell(_ notice: Notice) {}
    package func follow(_ settings: NotificationSettings) {}
}
