// Copies of the configuration inside the data directory, so that a base backup carries them along (CFG-257, CFG-535).

import PatroniConfiguration
import PatroniPlatform
import SystemPackage

extension ServerConfiguration {
    private func saved(_ parameters: Parameters) -> [FilePath] {
        let files = server.files
        func isOwn(_ parameter: String, _ path: FilePath) -> Bool {
            (parameters[parameter] ?? path.string) == path.string
        }
        var saved = [files.configuration]
        if server.settings.customConfigurationFile == nil { saved.append(files.baseConfiguration) }
        if isOwn("hba_file", files.hostBasedAuthentication) { saved.append(files.hostBasedAuthentication) }
        if isOwn("ident_file", files.identityMap) { saved.append(files.identityMap) }
        return saved
    }

    /// Copies the files after a successful start.
    func saveBackups(_ parameters: Parameters) async throws(FileError) {
        let files = server.files
        let saved = saved(parameters)
        let trust = HostBasedAuthentication.trust(server.settings)
        try await offPool { () throws(FileError) in
            let writer = ServerFileWriter(files: files)
            for path in saved where FileReading.exists(path) {
                // The access that a custom bootstrap opened for a moment must not come back out of a copy.
                if path == files.hostBasedAuthentication, (try? FileReading.text(path)) == trust { continue }
                try writer.copy(path, to: files.backup(of: path))
            }
        }
    }

    /// Puts missing files in their place after a data directory was made: out of the copies in it, or from what initdb wrote
    /// there. So the folder of `config_dir` may be empty, or missing. pg_ident.conf at least becomes an empty file.
    func restoreFromBackups(_ parameters: Parameters) async throws(FileError) {
        let files = server.files
        let saved = saved(parameters)
        try await offPool { () throws(FileError) in
            let writer = ServerFileWriter(files: files)
            try writer.createConfigurationDirectory()
            for path in saved where !FileReading.exists(path) {
                if let source = files.sources(of: path).first(where: FileReading.exists) {
                    try writer.copy(source, to: path)
                } else if path == files.identityMap {
                    _ = try writer.create(path)
                }
            }
        }
    }

    /// Adds bootstrap.pg_hba behind what initdb wrote, unless the configuration lists the access rules or names another file
    /// (CFG-131).
    func appendAccess(_ lines: [String], _ parameters: Parameters) async throws(FileError) {
        let path = server.files.hostBasedAuthentication
        let isConfigured =
            server.settings.hba?.isEmpty == false || (parameters["hba_file"] ?? path.string) != path.string
        if lines.isEmpty || isConfigured { return }
        let files = server.files
        _ = try await offPool { () throws(FileError) -> Bool in
            let text = try FileReading.text(path, limit: ServerFileWriter.limit)
            let added = "\n" + lines.joined(separator: "\n") + "\n"
            return try ServerFileWriter(files: files).write(path, text + added)
        }
    }

    /// After a data directory was cloned or restored: missing files out of the copies, no trigger file left (HA-060,
    /// HA-073).
    func prepareRestored(_ parameters: Parameters) async throws(FileError) {
        try await restoreFromBackups(parameters)
        let trigger = ServerParameters.recoveryConfiguration(server)["promote_trigger_file"] ?? "promote"
        let path = server.files.data.pushing(FilePath(trigger))
        try await offPool { () throws(FileError) in try DurableFile.remove(path) }
    }
}
