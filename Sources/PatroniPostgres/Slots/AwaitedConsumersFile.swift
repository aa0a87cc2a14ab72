// Stores the logical slots whose consumers have yet to connect, so that the next agent process can check them.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import SystemPackage

/// Each line has the name and the confirmed LSN of a slot. The calls block.
struct AwaitedConsumersFile: Sendable {
    private let file: FilePath

    init(dataDirectory: FilePath) { file = AgentFile.awaitedConsumers.path(in: dataDirectory) }

    /// A missing or malformed file has no slots.
    func read() -> [String: LSN] {
        var slots: [String: LSN] = [:]
        for line in ((try? FileReading.text(file)) ?? "").split(whereSeparator: \.isNewline) {
            let fields = line.split(separator: " ").map(String.init)
            if fields.count == 2 { slots[fields[0]] = LSN(fields[1]) }
        }
        return slots
    }

    func write(_ slots: [String: LSN]) throws(FileError) {
        if slots.isEmpty, !FileReading.exists(file) { return }
        let lines = slots.map { "\($0.key) \($0.value)\n" }.sorted()
        try AtomicFile.write(file, lines.joined(), mode: GroupAccess.fileMode(in: file.parent))
    }
}
