// The file from which libpq takes the passwords of the tools and of the WAL receiver (CFG-262).

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Lines of a password file.
enum Passfile {
    /// One line for each host of a comma separated list; empty when there is no password to hand over.
    static func text(for connection: ConnectionString) -> String {
        guard let password = connection["password"] else { return "" }
        var hosts = (connection["host"] ?? "").split(separator: ",").map(\.trimmed).filter { !$0.isEmpty }
        if hosts.isEmpty { hosts = ["*"] }
        // A connection over the socket is looked up as `localhost`.
        if hosts.contains(where: { $0.hasPrefix("/") }), !hosts.contains("localhost") { hosts.append("localhost") }
        let ports = (connection["port"] ?? "").split(separator: ",").map(\.trimmed)
        let user = field(connection["user"])
        return hosts.enumerated().map { index, host in
            // One port is that of all hosts; as many as hosts belong to one each.
            let port = field(ports.count > 1 ? ports.indices.contains(index) ? ports[index] : nil : connection["port"])
            return "\(host == "*" ? host : escape(host)):\(port):*:\(user):\(escape(password))\n"
        }.joined()
    }

    /// Are exactly the lines for `connection` in the file, in any order? (HA-254)
    static func holds(_ text: String, _ connection: ConnectionString) -> Bool {
        lines(text) == lines(Self.text(for: connection))
    }

    /// Writes the WAL receiver's password to `postgresql.pgpass`. If that fails, for example on a full or read-only volume, it
    /// writes the password to the data directory, where it stays until a later call succeeds. Blocking.
    static func write(_ connection: ConnectionString, for server: LocalServer) throws(FileError)
        -> (path: FilePath, isChanged: Bool, warning: String?)
    {
        let (writer, fallback) = (ServerFileWriter(files: server.files), fallbackPath(server.files))
        do throws(FileError) {
            let isChanged = try writer.write(server.settings.passfile, text(for: connection), mode: 0o600)
            if server.settings.passfile != fallback { try? DurableFile.remove(fallback) }
            return (server.settings.passfile, isChanged, nil)
        } catch {
            let isChanged = try writer.write(fallback, text(for: connection), mode: 0o600)
            return (fallback, isChanged, "\(error); using password file \"\(fallback)\" instead")
        }
    }

    /// Base backups and pg_rewind skip names that begin with `pgsql_tmp`, so the password is not copied.
    static func fallbackPath(_ files: ServerFiles) -> FilePath { files.data.appending("pgsql_tmp.pgpass") }

    private static func lines(_ text: String) -> Set<Substring> { Set(text.splitAtLineFeeds()) }

    private static func field(_ value: String?) -> String {
        guard let value, !value.isEmpty else { return "*" }
        return escape(value)
    }

    /// The format has no escape for a line break, and text after one would become an entry of its own.
    private static func escape(_ text: String) -> String {
        Substring(text.unicodeScalars.prefix { $0 != "\n" }).escaping([":": "\\:", "\\": "\\\\"])
    }
}
