// The file pooler.ini, which configures the controller of PgBouncer.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// docs/pgbouncer.md describes the keys.
package struct PoolerSettings: Sendable, Equatable {
    package static let defaultFile: FilePath = "/etc/pooler.ini"

    private static let keys = [
        "member", "agent", "members", "poolers", "listen", "local", "ca", "server_ca", "socket", "target", "postgresql",
        "restapi", "port", "patience", "called_off", "limit", "auth_user",
    ]

    /// The agent that uses this file without a setting of its own, as `SCOPE/NAME`.
    package var member: String?
    /// The agent's configuration, from which the controller takes its credentials.
    package var agentConfiguration: String?
    /// Empty if the members are read from the REST API.
    package var memberHosts: [String] = []
    /// The hosts that run PgBouncer, if they are not the members.
    package var poolerHosts: [String] = []
    package var postgresPort = 5432
    package var restAPIPort = 8008
    /// The port on which each controller receives announcements.
    package var port = 8009
    package var listenHost: String?
    package var caFile: FilePath?
    package var serverCAFile: FilePath?
    /// The socket directory of the PostgreSQL server on this node.
    package var localSocketDirectory: String?
    /// Without a local server, the superuser in PgBouncer's `auth_file` as which the controller reads the primary's pg_hba.
    package var authUser: String?
    package var consoleSocket: FilePath = "/var/run/postgresql/.s.PGSQL.6432"
    /// The file that `pgbouncer.ini` includes. The controller's other files are next to it.
    package var targetFile: FilePath = "/var/lib/pooler/primary.ini"
    /// How long running transactions have to finish before PostgreSQL stops.
    package var drainTimeout = Duration.seconds(5)
    /// How long clients wait for an announced stop that does not happen.
    package var announcementTimeout = Duration.seconds(10)
    package var maximumPause = Duration.seconds(60)

    package init() {}

    /// Whether PgBouncer takes its roles and its certificate from a PostgreSQL server on this node.
    package var hasLocalServer: Bool { localSocketDirectory != nil || agentConfiguration != nil }

    /// This call blocks.
    package init(contentsOf file: FilePath) throws(ConfigurationError) {
        let text: String
        do throws(FileError) { text = try FileReading.userText(file) } catch { throw ConfigurationError("\(error)") }
        try self.init(text, source: file.string)
    }

    package init(_ text: String, source: String) throws(ConfigurationError) {
        let values = try Self.entries(in: text, source: source).filter { !$0.value.isEmpty }
        if let unknown = values.keys.sorted().first(where: { !Self.keys.contains($0) }) {
            throw ConfigurationError(
                "unrecognized key \"\(unknown)\" in \"\(source)\": expected \(Self.keys.joinedAsList("or"))")
        }
        func number(_ key: String, in range: ClosedRange<Int>) throws(ConfigurationError) -> Int? {
            guard let text = values[key] else { return nil }
            if let number = Int(text), range.contains(number) { return number }
            throw ConfigurationError(
                """
                invalid value "\(text)" for "\(key)" in "\(source)": expected an integer from \(range.lowerBound) to \
                \(range.upperBound)
                """)
        }
        func hosts(_ key: String) -> [String] {
            (values[key] ?? "").split(whereSeparator: \.isWhitespace).map(String.init)
        }
        (member, agentConfiguration, authUser) = (values["member"], values["agent"], values["auth_user"])
        (memberHosts, poolerHosts) = (hosts("members"), hosts("poolers"))
        (listenHost, localSocketDirectory) = (values["listen"], values["local"])
        (caFile, serverCAFile) = (values["ca"].map { FilePath($0) }, values["server_ca"].map { FilePath($0) })
        consoleSocket = values["socket"].map { FilePath($0) } ?? consoleSocket
        targetFile = values["target"].map { FilePath($0) } ?? targetFile
        postgresPort = try number("postgresql", in: 1...65535) ?? postgresPort
        restAPIPort = try number("restapi", in: 1...65535) ?? restAPIPort
        port = try number("port", in: 1...65535) ?? port
        drainTimeout = try number("patience", in: 0...86400).map { .seconds($0) } ?? drainTimeout
        announcementTimeout = try number("called_off", in: 0...86400).map { .seconds($0) } ?? announcementTimeout
        maximumPause = try number("limit", in: 0...86400).map { .seconds($0) } ?? maximumPause
    }

    /// Returns the files of the CAs that verify PostgreSQL. Throws if a missing file would turn that verification off or
    /// exclude the cluster's own CA. With `ca`, the file of `server_ca` is optional. This call blocks.
    package func authorityFiles() throws(ConfigurationError) -> [FilePath] {
        if let required = caFile ?? serverCAFile, !FileReading.exists(required) {
            throw ConfigurationError("the CA certificate \"\(required)\" in pooler.ini does not exist")
        }
        return [caFile, serverCAFile].compactMap { $0 }.filter(FileReading.exists)
    }

    /// Returns the file of the member's pooler, or nil if it has none. This call blocks.
    package static func file(configured: FilePath?, scope: String, name: String) -> FilePath? {
        if let configured { return configured }
        // An error in another line must be reported, and not disable the pooler silently.
        let lines = ((try? FileReading.text(defaultFile)) ?? "").split(whereSeparator: \.isNewline)
        let members = lines.compactMap { try? entries(in: "[pooler]\n\($0)", source: "")["member"] }
        return members.last == "\(scope)/\(name)" ? defaultFile : nil
    }

    /// Returns the entries of the section `pooler`. A line that is indented further continues the previous value.
    private static func entries(in text: String, source: String) throws(ConfigurationError) -> [String: String] {
        var (entries, section, hasSection) = ([String: String](), "", false)
        var previous: (key: String, indentation: Int)?
        for line in text.trimmingPrefix("\u{FEFF}").split(whereSeparator: \.isNewline) {
            let words = line.split(whereSeparator: \.isWhitespace).prefix { !$0.hasPrefix(";") }
            let (content, indentation) = (words.joined(separator: " "), line.prefix(while: \.isWhitespace).count)
            if content.isEmpty || content.hasPrefix("#") { continue }
            if let previous, indentation > previous.indentation {
                if section == "[pooler]" { entries[previous.key, default: ""] += " " + content }
            } else if content.hasPrefix("[") {
                (section, hasSection, previous) = (content, hasSection || content == "[pooler]", nil)
            } else if let separator = content.firstIndex(where: { $0 == "=" || $0 == ":" }) {
                let key = content[..<separator].filter { $0 != " " }.lowercased()
                previous = (key, indentation)
                if section == "[pooler]" { entries[key] = String(content[separator...].dropFirst().drop { $0 == " " }) }
            } else {
                throw ConfigurationError("invalid line \"\(content)\" in \"\(source)\": expected NAME = VALUE")
            }
        }
        guard hasSection else { throw ConfigurationError("\"\(source)\" has no section [pooler]") }
        return entries
    }
}
