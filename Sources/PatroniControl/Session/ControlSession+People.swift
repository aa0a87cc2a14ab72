// What commands share for output and logins.

import PatroniConfiguration
import PatroniPostgres
import PatroniSupport

extension ControlSession {
    /// A text for people, or one document for programs.
    func show(_ text: String, _ json: JSON, _ format: OutputFormat) {
        switch format {
        case .pretty, .tsv: terminal.write(text.printableLines)
        case .json: terminal.echo(json.text(.spaced))
        case .yaml, .yml: terminal.write(YAML.text(json))
        }
    }

    func show(_ lines: [String], _ json: JSONObject, _ format: OutputFormat) {
        show(lines.map { $0 + "\n" }.joined(), .object(json), format)
    }

    /// The login as libpq's settings. libpq finds missing ones by itself.
    func databaseLogin(
        _ user: String?, _ database: String?, asksPassword: Bool
    ) async throws(ControlError) -> ConnectionString {
        var login = ConnectionString()
        login["user"] = user
        login["dbname"] = database
        guard asksPassword else { return login }
        terminal.write("Password: ")
        guard let text = await terminal.readSecret() else { throw .aborted }
        login["password"] = text
        return login
    }
}
