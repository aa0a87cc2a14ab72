// What the running PostgreSQL says about one of its parameters: its value, and every place that sets it.

package struct ParameterReading: Sendable, Hashable {
    /// One line of a configuration file.
    package struct Entry: Sendable, Hashable {
        package var file: String
        package var value: String

        package init(file: String, value: String) {
            self.file = file
            self.value = value
        }
    }

    package var name: String
    /// With its unit, as `SHOW` prints it.
    package var value: String
    /// `postmaster`, `sighup`, `user` and so on: who can change it, and when that counts.
    package var context: String
    /// Where the value came from: `command line`, `configuration file`, `default` and so on.
    package var source: String
    /// The files hold another value, which waits for a restart.
    package var isPendingRestart: Bool
    /// PostgreSQL's own.
    package var fallback: String
    /// In the order in which they are read: the last one wins.
    package var entries: [Entry]
    /// `ALTER ROLE … SET` and `ALTER DATABASE … SET`: the role or database, and the value.
    package var exceptions: [String]
    /// False: PostgreSQL runs, and has no such parameter.
    package var isKnown = true

    package init(
        name: String, value: String, context: String, source: String, isPendingRestart: Bool = false,
        fallback: String, entries: [Entry] = [], exceptions: [String] = []
    ) {
        self.name = name
        self.value = value
        self.context = context
        self.source = source
        self.isPendingRestart = isPendingRestart
        self.fallback = fallback
        self.entries = entries
        self.exceptions = exceptions
    }

    package static func unknown(_ name: String) -> ParameterReading {
        var reading = ParameterReading(name: name, value: "", context: "", source: "", fallback: "")
        reading.isKnown = false
        return reading
    }
}
