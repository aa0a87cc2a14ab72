// Restores the files of a running server that something other than the agent has changed or deleted.

import PatroniConfiguration
import PatroniPlatform
import SystemPackage

/// All methods block.
struct ConfigurationRepair: Sendable {
    let server: LocalServer
    private var files: ServerFiles { server.files }
    private var writer: ServerFileWriter { ServerFileWriter(files: files) }

    /// Restores postgresql.conf to `text`, and the authentication files to the configured rules. On a replica, removes the
    /// recovery settings that `ALTER SYSTEM` has set. Returns the files that differed.
    func restoreConfiguration(_ text: String, _ parameters: Parameters, isReplica: Bool) throws(FileError) -> [FilePath]
    {
        let access = ServerConfiguration(server).authenticationFileContents(
            DesiredConfiguration(parameters: parameters))
        let wanted = [
            (files.mainConfigurationFile, text), (files.hbaFile, access.hostBased),
            (files.identFile, access.identityMap),
            (files.hostsFile, access.hosts),
        ]
        var repaired: [FilePath] = []
        for case (let path, let text?) in wanted where Self.contents(of: path) != text {
            if try writer.writeIfChanged(path, text) { repaired.append(path) }
        }
        if isReplica, RecoveryTarget.pending(in: files) == nil, try writer.removeRecoverySettingsFromAutoConf() {
            repaired.append(files.autoConfFile)
        }
        return repaired
    }

    /// Restores the password file that `primary_conninfo` in `text` refers to. Returns its path if it differed.
    func restorePassfile(namedIn text: String, for upstream: ConnectionString) throws(FileError) -> FilePath? {
        guard let path = Self.passfile(namedIn: text, for: upstream) else { return nil }
        return try writer.writeIfChanged(path, Passfile.text(for: upstream), mode: 0o600) ? path : nil
    }

    /// libpq ignores a password file that others can read.
    static func isPassfileDamaged(namedIn text: String, for upstream: ConnectionString) -> Bool {
        guard let path = passfile(namedIn: text, for: upstream) else { return false }
        return !Passfile.matches(contents(of: path) ?? "", upstream)
            || ServerFileWriter.permissions(FileReading.realPath(path) ?? path) != 0o600
    }

    private static func passfile(namedIn text: String, for upstream: ConnectionString) -> FilePath? {
        let lines = text.split(whereSeparator: \.isNewline).compactMap(ConfigurationLine.init)
        guard upstream["password"] != nil, let line = lines.last(where: { $0.name == "primary_conninfo" }) else {
            return nil
        }
        return ConnectionString(parsing: line.value)?["passfile"].map { FilePath($0) }
    }

    static func contents(of path: FilePath) -> String? {
        try? FileReading.text(path, limit: ServerFileWriter.maximumFileSize)
    }
}
