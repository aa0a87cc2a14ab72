// Helpers that commands share for printing results and collecting credentials.

import PatroniConfiguration
import PatroniPostgres
import PatroniSupport

extension ControlSession {
    /// Prints either the text or the JSON value, depending on `format`.
    func show(_ text: String, _ json: JSON, _ format: OutputFormat) {
        switch format {
        case .pretty, .tsv: terminal.write(text.withoutControlCharactersKeepingLines)
        case .json: terminal.printLine(json.text(.spaceAfterSeparators))
        case .yaml, .yml: terminal.write(YAML.text(json))
        }
    }

    func show(_ lines: [String], _ json: JSONObject, _ format: OutputFormat) {
        show(lines.map { $0 + "\n" }.joined(), .object(json), format)
    }

    /// Returns the user, database and password as libpq connection parameters. libpq supplies defaults for missing
    /// ones.
    func databaseCredentials(
        user: String?, database: String?, promptsForPassword: Bool
    ) async throws(ControlError) -> ConnectionString {
        var login = ConnectionString()
        login["user"] = user
        login["dbname"] = database
        guard promptsForPassword else { return login }
        terminal.write("Password: ")
        guard let text = await terminal.readSecret() else { throw .abortedAtPrompt }
        login["password"] = text
        return login
    }
}
