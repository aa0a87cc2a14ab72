// Uses pg_waldump to find the end of the last record in the local WAL.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

struct WALDump: Sendable {
    let files: ServerFiles
    let binaries: PostgresBinaries

    /// Returns the end of the record at `position`, or nil if that record is not the last or cannot be read (HA-237).
    func end(ofLastRecord position: LSN, _ timeline: Timeline, by deadline: Moment) async -> LSN? {
        let arguments = ["--path=\(files.walDirectory)", "-t", "\(timeline)", "-s", "\(position)", "-n", "2"]
        guard let result = try? await binaries.run(.walDump, arguments, english: true, by: deadline) else { return nil }
        return Self.end(ofLastRecord: position, output: result.output, errors: result.errorOutput)
    }

    /// Parses pg_waldump's output. It prints the record and then reports an error at the next LSN, which is the end of
    /// the record.
    static func end(ofLastRecord position: LSN, output: String, errors: String) -> LSN? {
        let records = output.split(separator: "\n")
        let errorLines = errors.split(separator: "\n")
        guard records.count == 1, errorLines.count == 1, WALDumpRecord(String(records[0]))?.lsn == position else {
            return nil
        }
        // In "error in WAL record at A: … at B", A is the start of the record and B is its end. The wording depends on
        // the version and on the contents of a recycled segment. The LSN format also varies: version 19 and later print
        // 0/182E298 as 0/0182E298.
        let words = errorLines[0].split(separator: " ")
        let lsns = zip(words, words.dropFirst()).filter { $0.0 == "at" || $0.0 == "LSN" }.compactMap { pair in
            LSN(String(pair.1.prefix { $0.isHexDigit || $0 == "/" }))
        }
        guard lsns.count > 1, lsns.first == position else { return nil }
        return lsns.last
    }
}
