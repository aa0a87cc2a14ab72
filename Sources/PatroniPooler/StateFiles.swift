// The files through which the controller configures PgBouncer, and in which it keeps the cluster's members.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The synchronous methods block.
package struct StateFiles: Sendable {
    /// PgBouncer cannot start while this file is missing, which it is after a boot.
    package let target: FilePath

    package init(_ settings: PoolerSettings) { target = settings.targetFile }

    var lastTarget: FilePath { target.parent.appending("last-primary.ini") }
    var members: FilePath { target.parent.appending("members") }
    var trustedCAs: FilePath { target.parent.appending("ca.crt") }
    package var roles: FilePath { target.parent.appending("userlist.txt") }
    var clientRules: FilePath { target.parent.appending("pg_hba.conf") }
    /// The settings that `pgbouncer.ini` includes.
    package var includedSettings: FilePath { target.parent.appending("tls.ini") }

    /// Returns the server to which PgBouncer routes, or last routed.
    package func readTarget() -> Endpoint? {
        let words = ((try? FileReading.text(target)) ?? (try? FileReading.text(lastTarget)) ?? "")
            .split(whereSeparator: \.isWhitespace)
        func value(_ key: String) -> String? {
            words.first { $0.hasPrefix(key) }.map { String($0.dropFirst(key.count)) }
        }
        return value("host=").flatMap { IPAddress($0) }.map {
            Endpoint(host: "\($0)", port: value("port=").flatMap { Int($0) } ?? 5432)
        }
    }

    /// The file is not flushed, because clients wait for this write, and a boot removes the file anyway.
    func writeTarget(_ server: Endpoint) throws(FileError) {
        let new = target.appendingSuffix(".new")
        try AtomicFile.write(new, Self.databaseEntry(server), policy: .unsynced)
        guard rename(new.string, target.string) == 0 else { throw FileError("rename", new, .last) }
    }

    func writeLastTarget(_ server: Endpoint) throws(FileError) {
        try Self.update(lastTarget, Self.databaseEntry(server))
    }

    func retireTarget() throws(FileError) {
        if FileReading.exists(target) { try DurableFile.move(target, to: lastTarget) }
    }

    func readMembers() -> [String] {
        ((try? FileReading.text(members)) ?? "").split(whereSeparator: \.isWhitespace).map(String.init)
    }

    /// Returns whether the file had other contents.
    @discardableResult
    static func update(_ file: FilePath, _ text: String) throws(FileError) -> Bool {
        if (try? FileReading.text(file, limit: 1 << 28)) == text { return false }
        try AtomicFile.write(file, text)
        return true
    }

    /// Like ``update(_:_:)``, but does not block.
    static func update(_ file: FilePath, to text: String) async throws(MirrorError) -> Bool {
        do throws(FileError) { return try await offPool { () throws(FileError) in try update(file, text) } } catch {
            throw MirrorError(description: "\(error)")
        }
    }

    private static func databaseEntry(_ server: Endpoint) -> String { "* = host=\(server.host) port=\(server.port)\n" }
}
