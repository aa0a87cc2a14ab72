// Finds the binaries of another major version on this host.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The additional binaries that a major upgrade needs.
enum UpgradeProgram: String, CaseIterable {
    case upgrade = "pg_upgrade"
    case vacuum = "vacuumdb"
    case resetWAL = "pg_resetwal"
    case receiveWAL = "pg_receivewal"
    case dump = "pg_dump"
    case dumpAll = "pg_dumpall"
    case restore = "pg_restore"
    case psql
}

extension PostgresBinaries {
    func path(_ program: UpgradeProgram) -> String {
        binDirectory.appending(program.rawValue).string
    }

    /// Returns the directories in which the binaries of the major version `version` are usually installed. Packages
    /// include the version in their paths, so one candidate is the current directory with the version `old` replaced.
    func candidateDirectories(of version: Int, insteadOf old: Int) -> [FilePath] {
        let parts = binDirectory.components.map(\.string)
        let renamed = parts.map { part -> String in
            // This matches `17`, `pgsql-17` and `postgresql17`, but not `2017`.
            guard part.hasSuffix(String(old)), part.dropLast(String(old).count).last?.isNumber != true else {
                return part
            }
            return part.dropLast(String(old).count) + String(version)
        }
        let beside = renamed.reduce(FilePath(root: binDirectory.root)) { $0.appending($1) }
        return [beside, FilePath("/usr/lib/postgresql/\(version)/bin"), FilePath("/usr/pgsql-\(version)/bin")]
    }

    /// Returns the binaries of `version` from the given directory or the usual ones, or nil if they are not found.
    /// Custom names from `bin_name` also apply to them.
    func findBinariesOfVersion(_ version: Int, insteadOf old: Int, in given: String?, by deadline: Moment) async
        -> PostgresBinaries?
    {
        let directories =
            given.map { [FilePath($0)] } ?? [binDirectory] + candidateDirectories(of: version, insteadOf: old)
        for directory in directories {
            var found = self
            found.binDirectory = directory
            if await found.majorVersion(by: deadline) == version { return found }
        }
        return nil
    }

    /// Returns the binaries that the upgrade request specifies. Throws if they are not installed on this host.
    func targetBinaries(
        of request: UpgradeRequest, from old: Int, by deadline: Moment
    ) async throws(JobFailure) -> PostgresBinaries {
        guard
            let found = await findBinariesOfVersion(
                request.version, insteadOf: old, in: request.binDirectory, by: deadline)
        else {
            let place = request.binDirectory.map { "\"\($0)\"" } ?? "the standard installation directories"
            throw JobFailure(
                """
                could not find PostgreSQL \(request.version) binaries in \(place). HINT: Install them, or specify \
                their directory with "--bin-dir".
                """
            )
        }
        return await found.withResolvedDirectory()
    }

    /// Returns a copy whose `binDirectory` is set. pg_upgrade requires an explicit directory even if the binaries are
    /// on `PATH`.
    func withResolvedDirectory() async -> PostgresBinaries {
        guard binDirectory.isEmpty else { return self }
        let server = path(.postgres)
        let found = await offPool { SystemInfo.findExecutable(server).map { FileReading.realPath($0) ?? $0 } }
        var located = self
        located.binDirectory = found.map { $0.removingLastComponent() } ?? ""
        return located
    }

    /// Returns the setting names that this version rejects. Names with a dot belong to extensions and are always
    /// accepted.
    func unknownSettings(among names: Set<String>, by deadline: Moment) async throws(JobFailure) -> Set<String> {
        func accepts(_ name: String) async throws(JobFailure) -> Bool {
            let result: ProgramResult
            do throws(ProgramError) {
                result = try await run(.postgres, ["-C", name, "-D", "/", "--config-file=/dev/null"], by: deadline)
            } catch { throw JobFailure(error.description) }
            if result.isSuccess || result.termination == .exited(1) && name != "port" { return result.isSuccess }
            throw JobFailure(
                "could not query \"\(path(.postgres))\" for its supported parameters: \(result.errorSummary)")
        }
        // Test each setting that `postgres --describe-config` does not list, because that list omits hidden settings
        // and the former names of renamed settings.
        let listed = await OfflineSettingsReader.supportedSettings(self, by: deadline)
        var unknown: Set<String> = []
        for name in names where !name.contains(".") && !listed.contains(name.lowercased()) {
            // If the lookup fails, also look up "port", which every version has. Success there proves that the name is
            // unknown and that the binary works.
            if try await !accepts(name), try await accepts("port") { unknown.insert(name) }
        }
        return unknown
    }
}
