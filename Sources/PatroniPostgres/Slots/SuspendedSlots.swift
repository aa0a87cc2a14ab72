// The permanent logical slots that the agent does not create again. All members block.

import PatroniPlatform
import SystemPackage

/// A consumer resumes at the LSN that it has last applied. After a restore, new commits have lower LSNs, so a consumer
/// would silently skip them. Without its slot, the consumer gets an error instead. The same applies if a replica is
/// promoted that has no copy of one of the primary's slots.
///
/// The names are stored in the data directory, one per line, so that a clone inherits them.
package struct SuspendedSlots: Sendable {
    static let problem = """
        was not created again after a restore or a promotion, because its consumer would skip commits. \
        Resynchronize the consumer, and create the slot manually
        """
    /// Stands for the slots that are configured when the file is next read.
    private static let everySlot = "*"

    private let file: FilePath

    package init(dataDirectory: FilePath) { file = dataDirectory.appending("patroni.suspended_slots") }

    package func suspendAll() throws(FileError) { try write([Self.everySlot]) }

    /// Returns the suspended slots. A slot is no longer suspended once it has existed, or was removed from the
    /// configuration. `existingUpstream` are the primary's slots if this server is a replica.
    func update(configured: Set<String>, existing: Set<String>, existingUpstream: Set<String> = []) throws(FileError)
        -> Set<String>
    {
        let text = FileReading.exists(file) ? try FileReading.text(file) : nil
        let stored = Set((text ?? "").split(separator: "\n").map(String.init))
        let listed = stored.contains(Self.everySlot) ? configured : stored.union(existingUpstream)
        let names = listed.intersection(configured).subtracting(existing)
        if names.isEmpty {
            if text != nil { try DurableFile.remove(file) }
        } else if names != stored {
            try write(names.sorted())
        }
        return names
    }

    private func write(_ names: [String]) throws(FileError) {
        try AtomicFile.write(file, names.map { $0 + "\n" }.joined(), mode: GroupAccess.fileMode(in: file.parent))
    }
}
