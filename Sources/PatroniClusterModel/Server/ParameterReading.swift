// The value of one parameter on the running PostgreSQL, and every source that sets it.

package struct ParameterReading: Sendable, Hashable {
    /// One line of a configuration file.
    package struct ConfigurationFileEntry: Sendable, Hashable {
        package var file: String
        package var value: String

        package init(file: String, value: String) {
            self.file = file
            self.value = value
        }
    }

    package var name: String
    /// The value with its unit, as `SHOW` prints it.
    package var value: String
    /// The parameter's context, such as `postmaster`, `sighup` or `user`, which determines who can change it and when a
    /// change takes effect.
    package var context: String
    /// The source of the value, such as `command line`, `configuration file` or `default`.
    package var source: String
    /// Whether the configuration files have a different value that requires a restart.
    package var isPendingRestart: Bool
    /// PostgreSQL's built-in default.
    package var defaultValue: String
    /// The configuration file entries in the order in which they are read. The last one wins.
    package var configurationFileEntries: [ConfigurationFileEntry]
    /// The overrides from `ALTER ROLE … SET` and `ALTER DATABASE … SET`, each with its role or database and its value.
    package var roleAndDatabaseOverrides: [String]
    /// False if the running PostgreSQL has no such parameter.
    package var isKnownToServer = true

    package init(
        name: String, value: String, context: String, source: String, isPendingRestart: Bool = false,
        defaultValue: String, configurationFileEntries: [ConfigurationFileEntry] = [],
        roleAndDatabaseOverrides: [String] = []
    ) {
        self.name = name
        self.value = value
        self.context = context
        self.source = source
        self.isPendingRestart = isPendingRestart
        self.defaultValue = defaultValue
        self.configurationFileEntries = configurationFileEntries
        self.roleAndDatabaseOverrides = roleAndDatabaseOverrides
    }

    package static func unknown(_ name: String) -> ParameterReading {
        var reading = ParameterReading(name: name, value: "", context: "", source: "", defaultValue: "")
        reading.isKnownToServer = false
        return reading
    }
}
