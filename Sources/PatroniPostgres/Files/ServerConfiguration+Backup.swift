// Keeps backup copies of the configuration files in the data directory, so that base backups include them (CFG-257,
// CFG-535).

import PatroniConfiguration
import PatroniPlatform
import SystemPackage

extension ServerConfiguration {
    private func backedUpFiles(_ parameters: Parameters) -> [FilePath] {
        let files = server.files
        func isOwn(_ parameter: String, _ path: FilePath) -> Bool {
            (parameters[parameter] ?? path.string) == path.string
        }
        var saved = [files.mainConfigurationFile]
        if server.settings.customConfigurationFile == nil { saved.append(files.baseConfigurationFile) }
        if isOwn("hba_file", files.hbaFile) { saved.append(files.hbaFile) }
        if isOwn("ident_file", files.identFile) { saved.append(files.identFile) }
        if server.version >= 190_000, isOwn("hosts_file", files.hostsFile) { saved.append(files.hostsFile) }
        return saved
    }

    /// Saves backup copies of the files after a successful start.
    func saveBackupCopies(_ parameters: Parameters) async throws(FileError) {
        let files = server.files
        let saved = backedUpFiles(parameters)
        let trust = HostBasedAuthentication.trustRules(server.settings)
        try await offPool { () throws(FileError) in
            let writer = ServerFileWriter(files: files)
            for path in saved where FileReading.exists(path) {
                // The temporary trust rules of a custom bootstrap must never be restored from a backup copy.
                if path == files.hbaFile, (try? FileReading.text(path)) == trust { continue }
                try writer.copy(path, to: files.backupPath(of: path))
            }
        }
    }

    /// Restores missing configuration files after the data directory has been created, so `config_dir` can be empty or
    /// missing. Each file comes from its backup copy or from initdb's original. If pg_ident.conf has neither, it is
    /// created empty.
    func restoreFromBackups(_ parameters: Parameters) async throws(FileError) {
        let files = server.files
        let saved = backedUpFiles(parameters)
        try await offPool { () throws(FileError) in
            let writer = ServerFileWriter(files: files)
            try writer.createConfigurationDirectory()
            for path in saved where !FileReading.exists(path) {
                if let source = files.restoreSources(of: path).first(where: FileReading.exists) {
                    try writer.copy(source, to: path)
                } else if path == files.identFile {
                    _ = try writer.createEmptyFileIfMissing(path)
                }
            }
        }
    }

    /// Creates the files that a copy lacks if its source keeps them outside the data directory, as Debian does. This call blocks.
    func createFilesMissingFromCopy(_ parameters: Parameters) throws(FileError) {
        let (files, writer) = (server.files, ServerFileWriter(files: server.files))
        let localAccess = """
            # The copied data had no pg_hba.conf. To admit other hosts, set postgresql.pg_hba.
            local all,replication all peer
            host all,replication all samehost md5

            """
        for path in backedUpFiles(parameters) where path != files.baseConfigurationFile {
            if ([path] + files.restoreSources(of: path)).contains(where: FileReading.exists) { continue }
            _ = try writer.writeIfChanged(path, path == files.hbaFile ? localAccess : "\n")
        }
    }

    /// Appends the `bootstrap.pg_hba` rules to initdb's pg_hba.conf. Does nothing if `postgresql.pg_hba` is set or if
    /// `hba_file` specifies a different file (CFG-131). The rules in `first` precede initdb's.
    func appendHBARules(_ lines: [String], first: [String] = [], _ parameters: Parameters) async throws(FileError) {
        let path = server.files.hbaFile
        let isConfigured =
            server.settings.hbaLines?.isEmpty == false || (parameters["hba_file"] ?? path.string) != path.string
        if lines.isEmpty || isConfigured { return }
        let files = server.files
        _ = try await offPool { () throws(FileError) -> Bool in
            let text = try FileReading.text(path, limit: ServerFileWriter.maximumFileSize)
            let local = first.map { $0 + "\n" }.joined()
            let added = "\n" + lines.joined(separator: "\n") + "\n"
            return try ServerFileWriter(files: files).writeIfChanged(path, local + text + added)
        }
    }

    /// Prepares a cloned or restored data directory by restoring missing configuration files and removing the promote
    /// trigger file (HA-060, HA-073).
    func prepareRestoredDataDirectory(_ parameters: Parameters) async throws(FileError) {
        try await restoreFromBackups(parameters)
        try await offPool { () throws(FileError) in try createFilesMissingFromCopy(parameters) }
        let trigger = ServerParameters.recoveryConfiguration(server)["promote_trigger_file"] ?? "promote"
        let path = server.files.dataDirectory.pushing(FilePath(trigger))
        try await offPool { () throws(FileError) in try DurableFile.remove(path) }
    }
}
