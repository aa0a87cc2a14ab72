// Where the last record of the local WAL ends, which only pg_waldump can tell.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

struct WalDump: Sendable {
    let files: ServerFiles
    let programs: PostgresPrograms

    /// Where the last record of the WAL ends; nil when the record at `position` is not the last, or can't be read (HA-237).
    func end(ofLastRecord position: LSN, _ timeline: Timeline, by deadline: Moment) async -> LSN? {
        let arguments = ["--path=\(files.wal)", "-t", "\(timeline)", "-s", "\(position)", "-n", "2"]
        guard let result = try? await programs.run(.walDump, arguments, english: true, by: deadline) else { return nil }
        return Self.end(ofLastRecord: position, output: result.output, errors: result.errorOutput)
    }

    /// pg_waldump reads the record and then complains about what follows: the place it names is the record's end.
    static func end(ofLastRecord position: LSN, output: String, errors: String) -> LSN? {
        let records = output.split(separator: "\n")
        let complaints = errors.split(separator: "\n")
        guard records.count == 1, complaints.count == 1, WALRecord(String(records[0]))?.position == position else {
            return nil
        }
        // "error in WAL record at A: … at B": A is the record's beginning, B its end. The wording changes with the version and
        // with what a recycled segment holds, and so do the digits of a position: 0/182E298 is 0/0182E298 from 19 on.
        let words = complaints[0].split(separator: " ")
        let places = zip(words, words.dropFirst()).filter { $0.0 == "at" || $0.0 == "LSN" }.compactMap { pair in
            LSN(String(pair.1.prefix { $0.isHexDigit || $0 == "/" }))
        }
        guard places.count > 1, places.first == position else { return nil }
        return places.last
    }
}
