// The `notifications` section, which specifies where cluster events are sent.

/// The destinations for notifications about cluster events. They can be set only in the local configuration, because
/// the URL might contain a secret and every client can read the dynamic configuration.
package struct NotificationSettings: Sendable, Equatable {
    /// The URL that receives a `POST` with a JSON body.
    package var url: String?
    /// The executable to run for each notification. Its arguments are the event, the member name, the cluster name and
    /// a message.
    package var command: String?

    package init(url: String? = nil, command: String? = nil) {
        self.url = url
        self.command = command
    }

    init(_ reader: SettingsReader) {
        self.init(url: reader.nonEmptyText("notifications.url"), command: reader.nonEmptyText("notifications.command"))
    }
}
