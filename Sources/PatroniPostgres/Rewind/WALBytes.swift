// Bytes of WAL, here and on the leader. Two promotions that don't know of each other may take the same timeline number;
// what they write is never the same, for their first record holds the time.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A few bytes of WAL within one segment.
struct WALPiece: Sendable, Hashable {
    var start: LSN
    var count: Int

    /// What is worth looking at between two positions: the first record, and the last page before the end.
    static func pieces(from begin: LSN, to end: LSN, segment: UInt64) -> [WALPiece] {
        guard begin < end, segment > 0 else { return [] }
        var pieces: [WALPiece] = []
        if begin > .zero {
            let reach = min(begin.rawValue + 1024, end.rawValue, (begin.rawValue / segment + 1) * segment)
            pieces.append(WALPiece(start: begin, count: Int(reach - begin.rawValue)))
        }
        let last = (end.rawValue - 1) / segment * segment
        let start = max(begin.rawValue, last, end.rawValue > 8192 ? end.rawValue - 8192 : 0)
        pieces.append(WALPiece(start: LSN(start), count: Int(end.rawValue - start)))
        return pieces
    }

    /// The file of `timeline` that holds the piece.
    func file(_ timeline: Timeline, segment: UInt64) -> String {
        let number = start.rawValue / segment
        let perName = 0x1_0000_0000 / segment
        return timeline.rawValue.inFileName + (number / perName).inFileName + (number % perName).inFileName
    }

    func offset(segment: UInt64) -> Int { Int(start.rawValue % segment) }
}

/// Compares through a connection to the leader, whose user may read files as pg_rewind does.
struct WALBytes {
    let wal: FilePath
    let leader: SQLConnection

    private static let segmentSize = """
        SELECT pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')) AS size
        """
    private static let bytes = """
        SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file($1, $2::bigint, $3::bigint, true), 'hex') AS bytes
        """

    /// `ours`, `theirs`: later timelines, under whose names either server may have a copy of the same segment.
    func compare(
        _ part: SharedLog, ours: [Timeline], theirs: [Timeline], by deadline: Moment
    ) async -> LogComparison {
        do throws(SQLError) {
            guard let size = try await leader.query(Self.segmentSize, by: deadline).first?.int("size"), size > 0 else {
                return .unknown("the leader does not tell the size of its WAL files")
            }
            var answer = LogComparison.unknown("the WAL of timeline \(part.timeline) is gone")
            for piece in WALPiece.pieces(from: part.begin, to: part.end, segment: UInt64(size)) {
                guard let own = await own(piece, [part.timeline] + ours, UInt64(size), by: deadline),
                    own.contains(where: { $0 != 0 }),
                    let other = try await other(piece, [part.timeline] + theirs, UInt64(size), by: deadline)
                else { continue }
                if own != other { return .different(at: piece.start) }
                answer = .equal
            }
            return answer
        } catch { return .unknown("\(error)") }
    }

    private func own(
        _ piece: WALPiece, _ timelines: [Timeline], _ segment: UInt64, by deadline: Moment
    ) async -> [UInt8]? {
        for timeline in timelines {
            let path = wal.appending(piece.file(timeline, segment: segment))
            let read = await offPool(by: deadline) {
                try? FileReading.part(of: path, from: piece.offset(segment: segment), count: piece.count)
            }
            if let bytes = read ?? nil, bytes.count == piece.count { return bytes }
        }
        return nil
    }

    /// The leader's bytes; nil when no file has all of them.
    private func other(
        _ piece: WALPiece, _ timelines: [Timeline], _ segment: UInt64, by deadline: Moment
    ) async throws(SQLError) -> [UInt8]? {
        for timeline in timelines {
            let rows = try await leader.query(
                Self.bytes,
                [
                    "pg_wal/" + piece.file(timeline, segment: segment), "\(piece.offset(segment: segment))",
                    "\(piece.count)",
                ], by: deadline)
            if let found = rows.first?.bytes("bytes"), found.count == piece.count { return found }
        }
        return nil
    }

}
