// The password file that libpq reads for the tools and the WAL receiver (CFG-262).

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Formats and writes a libpq password file.
enum Passfile {
    /// Returns one line for each host in the connection string, or an empty string if it has no password.
    static func text(for connection: ConnectionString) -> String {
        guard let password = connection["password"] else { return "" }
        var hosts = (connection["host"] ?? "").split(separator: ",").map(\.trimmed).filter { !$0.isEmpty }
        if hosts.isEmpty { hosts = ["*"] }
        // libpq looks up a Unix socket connection as `localhost`.
        if hosts.contains(where: { $0.hasPrefix("/") }), !hosts.contains("localhost") { hosts.append("localhost") }
        let ports = (connection["port"] ?? "").split(separator: ",").map(\.trimmed)
        let user = field(connection["user"])
        return hosts.enumerated().map { index, host in
            // A single port applies to all hosts. Otherwise each host has its own port.
            let port = field(ports.count > 1 ? ports.indices.contains(index) ? ports[index] : nil : connection["port"])
            return "\(host == "*" ? host : escape(host)):\(port):*:\(user):\(escape(password))\n"
        }.joined()
    }

    /// Returns whether `text` contains exactly the lines for `connection`, in any order (HA-254).
    static func matches(_ text: String, _ connection: ConnectionString) -> Bool {
        lines(text) == lines(Self.text(for: connection))
    }

    /// Writes the WAL receiver's password to the file specified by `postgresql.pgpass`. If that fails, for example on a
    /// full or read-only volume, a fallback file in the data directory is used until a later call succeeds. This call
    /// blocks.
    static func write(_ connection: ConnectionString, for server: LocalServer) throws(FileError)
        -> (path: FilePath, isChanged: Bool, warning: String?)
    {
        let (writer, fallback) = (ServerFileWriter(files: server.files), fallbackPath(server.files))
        do throws(FileError) {
            let isChanged = try writer.writeIfChanged(server.settings.passfile, text(for: connection), mode: 0o600)
            if server.settings.passfile != fallback { try? DurableFile.remove(fallback) }
            return (server.settings.passfile, isChanged, nil)
        } catch {
            let isChanged = try writer.writeIfChanged(fallback, text(for: connection), mode: 0o600)
            return (fallback, isChanged, "\(error); using password file \"\(fallback)\" instead")
        }
    }

    /// Returns the path of the fallback passfile in the data directory. Its name begins with `pgsql_tmp`, so base
    /// backups do not copy the password. pg_rewind does, and the next write of the regular passfile removes that copy.
    static func fallbackPath(_ files: ServerFiles) -> FilePath { files.dataDirectory.appending("pgsql_tmp.pgpass") }

    private static func lines(_ text: String) -> Set<Substring> { Set(text.splitAtLineFeeds()) }

    private static func field(_ value: String?) -> String {
        guard let value, !value.isEmpty else { return "*" }
        return escape(value)
    }

    /// Escapes a field and truncates it at the first line break. The format cannot escape a line break, so the
    /// remaining text would become a separate entry.
    private static func escape(_ text: String) -> String {
        Substring(text.unicodeScalars.prefix { $0 != "\n" }).escaping([":": "\\:", "\\": "\\\\"])
    }
}
