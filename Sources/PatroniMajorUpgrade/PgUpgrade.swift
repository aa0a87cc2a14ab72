// Runs pg_upgrade from a stopped cluster into an empty one, and extracts its errors and its advice.

import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct PgUpgrade: Sendable {
    let old: IsolatedServer
    let new: IsolatedServer
    let superuser: String

    /// Returns session settings for PostgreSQL's tools. They override the timeouts and defaults of the server, database
    /// and role.
    static func environment(version: Int) -> [String: String] {
        ["PGOPTIONS": SessionParameters(version: version * 10000).pgOptionsValue]
    }

    /// Returns pg_upgrade's output.
    func run(by deadline: Moment) async throws(JobFailure) -> String {
        let (workspace, port) = (new.workspace, UpgradeWorkspace.port)
        let sockets = await offPool { workspace.socketDirectory }
        let arguments = [
            "--old-bindir=\(old.binaries.binDirectory)", "--new-bindir=\(new.binaries.binDirectory)",
            "--old-datadir=\(old.dataDirectory.string)", "--new-datadir=\(new.dataDirectory.string)",
            "--username=\(superuser)",
            "--socketdir=\(sockets.string)", "--old-port=\(port)", "--new-port=\(port)", "--link", "--jobs=4",
            "--old-options=\(old.options(.privateSocketWithTrust))",
            "--new-options=\(new.options(.privateSocketWithTrust))",
        ]
        let result = try await workspace.run(
            new.binaries.path(.upgrade), arguments, with: new.binaries,
            environment: Self.environment(version: old.version), by: deadline)
        if result.isSuccess { return result.output }
        throw JobFailure("pg_upgrade failed: \(Self.errorSummary(result, await offPool { errorDetails() }))")
    }

    /// Builds a one-line error message from pg_upgrade's output after its last successful step, followed by `details`.
    static func errorSummary(_ result: ProgramResult, _ details: [String]) -> String {
        let lines = (result.output + "\n" + result.errorOutput).split(whereSeparator: \.isNewline)
            .map(\.trimmed)
        let last = lines.lastIndex { $0.hasSuffix(" ok") } ?? -1
        let words = lines[(last + 1)...].filter {
            !$0.isEmpty && !$0.hasPrefix("/") && !$0.hasPrefix("Consult the last few lines")
                && !$0.hasPrefix("the probable cause") && $0 != "Failure, exiting" && $0 != "fatal"
                && !$0.allSatisfy { $0 == "-" }
        }
        let text = ([String(words.flatMap { $0.split(separator: " ") }.joined(separator: " ").prefix(700))] + details)
            .joined(separator: " ").trimmed
        return text.isEmpty ? "\(result.termination)" : String(text.prefix(1500))
    }

    /// Returns the paragraphs of pg_upgrade's output that follow a step whose result is "notice" or "warning". The
    /// agent shows them to the operator and does not act on them.
    static func advice(in output: String) -> [String] {
        var sections: [[String]] = []
        var isInside = false
        for line in output.split(whereSeparator: \.isNewline).map(\.trimmed) {
            if line.hasSuffix("  notice") || line.hasSuffix("  warning") {
                sections.append([])
                isInside = true
            } else if line.hasSuffix("  ok") || line == "Upgrade Complete" {
                isInside = false
            } else if isInside {
                sections[sections.count - 1].append(line)
            }
        }
        return sections.map { $0.joined(separator: " ") }
    }

    /// Returns the error lines for display. Statements are omitted, because they can contain password hashes.
    static func errorLines(_ text: String) -> [String] {
        text.split(whereSeparator: \.isNewline)
            .filter { line in ["error:", "ERROR:", "FATAL:"].contains { line.contains($0) } }
            .map { Redaction.redactText($0.trimmed) }
    }

    /// Extracts error details from pg_upgrade's log files and lists of problem objects. Call this before the rollback,
    /// which deletes those files. Before version 15, pg_upgrade writes them to its working directory. This call blocks.
    private func errorDetails() -> [String] {
        func entries(_ directory: FilePath) -> [FilePath] {
            ((try? FileReading.entryNames(in: directory)) ?? []).map { directory.appending($0) }
        }
        let run = entries(new.dataDirectory.appending("pg_upgrade_output.d")).last ?? new.workspace.path
        return (entries(run) + entries(run.appending("log"))).flatMap { file -> [String] in
            if file.extension == "txt" {
                let text = (try? FileReading.text(file, limit: 64 << 20)) ?? ""
                return [text.split(whereSeparator: \.isNewline).prefix(5).map(\.trimmed).joined(separator: ", ")]
            }
            guard file.extension == "log", file.stem?.hasPrefix("pg_upgrade_") == true else { return [] }
            let end = (try? FileReading.tail(of: file, atMost: 4096)) ?? []
            let text = String(decoding: end, as: UTF8.self)
            // After the first failure, pg_upgrade stops its server, which ends the other jobs with this error.
            guard let error = Self.errorLines(text).last, !error.contains("due to administrator command") else {
                return []
            }
            // pg_restore reports the object on a separate line, and the file name contains the database's OID.
            let object = text.split(whereSeparator: \.isNewline).last { $0.contains("from TOC entry") }
            guard let object, let oid = file.stem?.split(separator: "_").last else { return [error] }
            return ["\(error) (in the database with OID \(oid); \(object))"]
        }
    }
}
