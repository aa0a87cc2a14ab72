// Runs pg_upgrade on an old data directory and a new, empty one.

import PatroniCore
import PatroniPlatform
import PatroniPorts

struct PgUpgrade: Sendable {
    let old: PostgresPrograms
    let oldData: String
    let new: NewCluster
    let superuser: String
    let password: String?
    /// Libraries that the old server preloads: the new one may need them to restore the schema.
    var preloaded = ""
    /// Logical slots go along from PostgreSQL 17 on.
    var slots: Int64 = 0

    /// With `isTrial` nothing is changed, and the old server may be running. Throws what pg_upgrade complains about.
    func run(isTrial: Bool, by deadline: Moment) async throws(JobFailure) {
        let access = "\(new.folder)/pg_hba.conf"
        let folder = new.folder
        do throws(FileError) {
            try await offPool { () throws(FileError) in try DurableFile.write(access, "local all all trust\n") }
        } catch { throw JobFailure("\(error)") }
        // The servers that pg_upgrade starts listen in the upgrade's folder only. Nothing may wait for standbys or the archive.
        let quiet =
            "-c hba_file='\(access)' -c ssl=off -c archive_mode=off -c synchronous_standby_names= -c logging_collector=off"
        var arguments = [
            "--old-bindir=\(old.binDirectory)", "--new-bindir=\(new.programs.binDirectory)", "--old-datadir=\(oldData)",
            "--new-datadir=\(new.data)", "--username=\(superuser)", "--socketdir=\(folder)", "--link", "--jobs=4",
            "--old-options=\(quiet)",
            "--new-options=\(quiet) -c shared_preload_libraries='\(preloaded)' -c wal_level=logical "
                + "-c max_replication_slots=\(max(10, slots))",
        ]
        if isTrial { arguments.append("--check") }
        // pg_upgrade leaves a script in the folder in which it is started.
        let result = try await new.run(
            "/bin/sh", ["-c", "cd \"$0\" && exec \"$@\"", folder, new.programs.path(.upgrade)] + arguments,
            environment: password.map { ["PGPASSWORD": $0] } ?? [:], by: deadline)
        if !result.isSuccess { throw JobFailure("pg_upgrade: \(Self.complaint(result, await details()))") }
    }

    /// What pg_upgrade says behind its last "ok", in one line, with the names that it has put into files.
    static func complaint(_ result: ProgramResult, _ details: [String]) -> String {
        let lines = (result.output + "\n" + result.errorOutput).split(whereSeparator: \.isNewline)
            .map(\.trimmed)
        let last = lines.lastIndex { $0.hasSuffix(" ok") } ?? -1
        let words = lines[(last + 1)...].filter {
            !$0.isEmpty && !$0.hasPrefix("/") && $0 != "Failure, exiting" && $0 != "fatal"
                && !$0.allSatisfy { $0 == "-" }
        }
        let text = (words + details).joined(separator: " ")
        return text.isEmpty ? "\(result.ending)" : String(text.prefix(1000))
    }

    /// What pg_restore has complained about. pg_upgrade only names that log, which is deleted with the new data directory.
    private static func errors(in folder: String) -> [String] {
        let logs = ((try? FileReading.names(in: folder)) ?? []).filter { $0.hasPrefix("pg_upgrade_dump_") }.sorted()
        return logs.flatMap { name in
            let end = String(
                decoding: (try? FileReading.end(of: "\(folder)/\(name)", atMost: 4096)) ?? [], as: UTF8.self)
            return end.split(whereSeparator: \.isNewline).drop { !$0.contains("error:") }.prefix(3).map(\.trimmed)
        }
    }

    /// pg_upgrade names what it doesn't like in text files below the new data directory.
    private func details() async -> [String] {
        let root = "\(new.data)/pg_upgrade_output.d"
        return await offPool {
            let runs = ((try? FileReading.names(in: root)) ?? []).sorted()
            guard let run = runs.last, let names = try? FileReading.names(in: "\(root)/\(run)") else { return [] }
            return Self.errors(in: "\(root)/\(run)/log")
                + names.filter { $0.hasSuffix(".txt") }.sorted().compactMap { name in
                    (try? FileReading.text("\(root)/\(run)/\(name)")).map { text in
                        text.split(whereSeparator: \.isNewline).prefix(5).map(\.trimmed)
                            .joined(separator: ", ")
                    }
                }
        }
    }
}
