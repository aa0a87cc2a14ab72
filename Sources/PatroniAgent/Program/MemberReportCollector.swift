// Collects this member's files for `patronictl report`.

import PatroniConfiguration
import PatroniLoop
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct MemberReportCollector: MemberReportCollecting {
    let agent: Agent

    private static let maximumFileSize = 1 << 20

    func files(including pages: JSONObject) async -> JSONObject {
        let configuration = await agent.configuration
        let local = configuration.local
        let scrubber = SecretScrubber([configuration.localTree, configuration.dynamic])
        let files = await offPool(by: agent.ports.time.now + .seconds(40)) { () -> JSONObject in
            let agentLog = local.log.options.directory.flatMap { Self.lastLines(of: $0.appending("patroni.log")) }
            let texts = [
                ("agent.log", agentLog ?? LogSystem.recentLines.map { $0 + "\n" }.joined()),
                ("postgresql.log", ServerLogFile.current(in: local.postgres.dataDirectory).excerpt()),
                ("flight.jsonl", Self.lastLines(of: local.flightRecord.path)),
                ("versions.txt", Self.versions(dataDirectory: local.postgres.dataDirectory)),
            ]
            return JSONObject(texts.compactMap { name, text in text.map { (name, .string(scrubber.scrub($0))) } })
        }
        var all = files ?? ["error.txt": "reading the log files timed out\n"]
        all["configuration.yml"] = .string(YAML.text(scrubber.scrub(configuration: configuration.localTree)))
        for (name, page) in pages.pairs { all[name] = .string(scrubber.scrub(page).text() + "\n") }
        return all
    }

    private static func lastLines(of path: FilePath) -> String? {
        guard let bytes = try? FileReading.tail(of: path, atMost: maximumFileSize) else { return nil }
        let whole = bytes.count < maximumFileSize ? bytes[...] : bytes.drop { $0 != UInt8(ascii: "\n") }.dropFirst()
        return String(decoding: whole, as: UTF8.self)
    }

    private static func versions(dataDirectory: FilePath) -> String {
        let major = DataDirectoryVersion.read(dataDirectory).map { "PostgreSQL \($0)\n" }
        let system = ["/proc/version", "/etc/os-release"].compactMap { try? FileReading.text(FilePath($0)) }
        return "patroni \(PatroniVersion.text) (\(ProgramVersion.current))\n" + (major ?? "") + system.joined()
    }
}
