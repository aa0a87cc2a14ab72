// Stores the names of the permanent logical slots that have existed.

import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import SystemPackage

/// The file has one name per line. It is in the data directory, so that clones and backups inherit it.
struct SlotHistoryFile: Sendable {
    /// Earlier releases write this line in a restore. It stands for the slots that are configured when the file is next read.
    private static let everySlot = "*"

    private let file: FilePath

    init(dataDirectory: FilePath) { file = AgentFile.slotHistory.path(in: dataDirectory) }

    /// Applies `change` to `history` with the stored names, and stores and returns the result. This call blocks.
    func update(_ history: LogicalSlotHistory, configured: Set<String>, _ change: (inout LogicalSlotHistory) -> Void)
        throws(FileError) -> LogicalSlotHistory
    {
        let text = try FileReading.kind(file) == nil ? "" : try FileReading.text(file)
        let stored = Set(text.split(whereSeparator: \.isNewline).map(String.init))
        var history = history
        history.names = stored.contains(Self.everySlot) ? configured : stored
        change(&history)
        if history.names != stored {
            let lines = history.names.sorted().map { $0 + "\n" }
            try AtomicFile.write(file, lines.joined(), mode: GroupAccess.fileMode(in: file.parent))
        }
        return history
    }
}
