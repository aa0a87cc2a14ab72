// The `report` command, which collects what a bug report needs in one archive. Patroni has no such command.

import ArgumentParser
import Glibc
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct ReportCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "report", abstract: "Write an archive with the members' status, configuration and logs",
        discussion: "Secrets are removed. The exit status is 3 if the archive lacks a member's files or the DCS state.")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(
        name: [.customLong("output"), .customShort("o")],
        help: "The file to create (default: patroni-report-TIME.tar.gz in the current directory)")
    var output: String?

    func execute(_ session: ControlSession) async throws(ControlError) {
        let name = "patroni-report-" + session.now.iso8601().prefix(19).filter { $0.isNumber || $0 == "T" }
        let path = FilePath(output ?? name + ".tar.gz")
        if FileReading.exists(path) { throw .failed("file \"\(path)\" already exists") }
        var poller = ClusterPoller(try session.resolveScope(clusterName), session.resolveCitusGroup(group), session)
        try await poller.readDCS(within: .seconds(5))
        await poller.queryMembers()
        let facts = poller.facts
        if facts.cluster.members.isEmpty {
            throw .failed(facts.dcsError ?? "cluster \"\(facts.scope)\" has no members")
        }
        let scrubber = SecretScrubber([facts.cluster.configuration?.values ?? [:]])
        var files = Self.clusterFiles(facts, scrubber)
        var gaps = facts.dcsError.map { ["could not read the DCS: \($0)"] } ?? []
        let responses = await facts.cluster.members.queryAll { await Self.fetchFiles(from: $0, session) }
        for (member, response) in responses.sorted(by: { $0.key < $1.key }) {
            let directory = "members/\(Self.fileName(member.text))/"
            switch response {
            case .success(let found):
                for (file, text) in found.pairs { files[directory + Self.fileName(file)] = text.string }
                let log = found["postgresql.log"]?.string
                files[directory + "postgresql.log"] = await offPool { log.map(ServerLogExcerpt.filtering) }
            case .failure(let error):
                gaps.append("could not get the files of \(member): \(error.reason)")
                files[directory + "status.json"] = facts.responses[member]?.statusPage.map { scrubber.scrub($0).text() }
            }
        }
        if !gaps.isEmpty { files["incomplete.txt"] = scrubber.scrub(gaps.map { $0 + "\n" }.joined()) }
        try await Self.writeArchive(of: files, in: name, to: path, session)
        session.terminal.printLine("Wrote \(path). Read its files before you share it.")
        for gap in gaps { session.terminal.printError("INCOMPLETE: \(gap)") }
        if !gaps.isEmpty { throw .exitWithoutMessage(3) }
    }

    private static func clusterFiles(_ facts: ClusterFacts, _ scrubber: SecretScrubber) -> [String: String] {
        let overview = ClusterOverview(cluster: facts.cluster, settings: facts.settings).json(scope: facts.scope)
        let pages: [String: JSON] = [
            "cluster.json": .object(overview), "history.json": facts.cluster.history?.json ?? [],
            "problems.json": .array(Assessment(facts).problems.map(\.json)),
        ]
        var files = pages.mapValues { scrubber.scrub($0).text() + "\n" }
        files["configuration.yml"] = YAML.text(
            scrubber.scrub(configuration: facts.cluster.configuration?.values ?? [:]))
        files["versions.txt"] = "patronictl \(PatroniVersion.text) (\(ProgramVersion.current))\n"
        return files
    }

    private struct FetchFailure: Error { var reason: String }

    private static func fetchFiles(from member: Member, _ session: ControlSession) async
        -> Result<JSONObject, FetchFailure>
    {
        do throws(HTTPFailure) {
            let response = try await session.send(.get, "report", to: member, within: .seconds(60))
            if let files = response.json?["files"]?.object { return .success(files) }
            // Patroni and older versions treat the path as a health check.
            let isHealthCheck = response.isSuccess || response.status == 503
            return .failure(
                FetchFailure(
                    reason: isHealthCheck
                        ? "it runs Patroni or an older version of patroni-swift" : "HTTP status \(response.status)"))
        } catch { return .failure(FetchFailure(reason: "\(error)")) }
    }

    /// Makes a name from another host safe as one path component.
    private static func fileName(_ name: String) -> String {
        let escaped = name.urlEscaped(keepingSlashes: false)
        return escaped.allSatisfy { $0 == "." } ? "_" + escaped : escaped
    }

    private static func writeArchive(
        of files: [String: String], in name: String, to path: FilePath, _ session: ControlSession
    ) async throws(ControlError) {
        var template = Array((path.string + ".XXXXXX").utf8CString)
        guard mkdtemp(&template) != nil else { throw .failed("\(FileError("create", path, .last))") }
        let scratch = FilePath(platformString: template)
        defer { try? FileTree.remove(scratch) }
        let archive = scratch.appending("archive")
        do {
            for (file, text) in files {
                let target = scratch.appending(name).appending(file)
                try FileTree.create(target.parent)
                try AtomicFile.write(target, text)
            }
            // GNU tar takes a colon in the archive's name for a host name, unless the path starts with a slash or a dot.
            let location = scratch.isAbsolute ? "" : "./"
            let result = try await ProgramRun([
                "tar", "-czf", location + archive.string, "-C", location + scratch.string, name,
            ]).result(by: session.deadline(.seconds(60)))
            guard result.isSuccess else { throw ControlError.failed("tar failed: \(result.errorSummary)") }
            try FileOwnership.setMode(0o600, of: archive)
            try DurableFile.move(archive, to: path)
        } catch { throw error as? ControlError ?? .failed("could not write \"\(path)\": \(error)") }
    }
}
