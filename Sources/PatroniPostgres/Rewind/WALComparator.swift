// Compares local WAL with the leader's byte by byte. Two independent promotions can choose the same timeline ID, but
// their WAL always differs, because the first record contains a timestamp.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A short byte range of WAL within one segment.
struct WALRange: Sendable, Hashable {
    var start: LSN
    var count: Int

    /// Returns the byte ranges to sample when comparing the WAL between two LSNs: up to 1 kB at the start and up to 8
    /// kB at the end.
    static func samples(from begin: LSN, to end: LSN, segmentSize: UInt64) -> [WALRange] {
        guard begin < end, segmentSize > 0 else { return [] }
        var pieces: [WALRange] = []
        if begin > .zero {
            let reach = min(begin.rawValue + 1024, end.rawValue, (begin.rawValue / segmentSize + 1) * segmentSize)
            pieces.append(WALRange(start: begin, count: Int(reach - begin.rawValue)))
        }
        let last = (end.rawValue - 1) / segmentSize * segmentSize
        let start = max(begin.rawValue, last, end.rawValue > 8192 ? end.rawValue - 8192 : 0)
        pieces.append(WALRange(start: LSN(start), count: Int(end.rawValue - start)))
        return pieces
    }

    /// Returns the name of the segment file that contains the range on `timeline`.
    func segmentFileName(on timeline: Timeline, segmentSize: UInt64) -> String {
        let number = start.rawValue / segmentSize
        let perName = 0x1_0000_0000 / segmentSize
        return timeline.rawValue.walFileNameComponent + (number / perName).walFileNameComponent
            + (number % perName).walFileNameComponent
    }

    func offsetInSegment(segmentSize: UInt64) -> Int { Int(start.rawValue % segmentSize) }

    /// The position of `xlp_pageaddr` in a segment file.
    static let addressField = (offset: 8, count: 8)

    /// The start of the last page that the range touches.
    var lastPage: LSN { LSN((start.rawValue + UInt64(count) - 1) / 8192 * 8192) }

    /// Returns whether a file with this `xlp_pageaddr` holds the range's segment. PostgreSQL can recycle an old file
    /// under the name of a timeline's last segment, which a promotion has renamed.
    func isInFile(withAddress bytes: [UInt8]?, segmentSize: UInt64) -> Bool {
        bytes == withUnsafeBytes(of: start.rawValue - start.rawValue % segmentSize, Array.init)
    }
}

extension LSN {
    /// After the timeline, a segment's name contains the high 32 bits of the LSN and the segment number within that range.
    init?(startOfSegment name: some StringProtocol, size: UInt64) {
        guard let number = UInt64(name.suffix(16), radix: 16) else { return nil }
        self.init((number & ~0xFFFF_FFFF) &+ (number & 0xFFFF_FFFF) &* size)
    }
}

/// Compares WAL through a connection to the leader. The user needs the same file-reading privileges as pg_rewind.
struct WALComparator {
    let walDirectory: FilePath
    let leader: SQLConnection

    private static let segmentSizeQuery = """
        SELECT pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')) AS size
        """

    /// Compares samples of the WAL in `part` on the local server and the leader. A segment is also looked up under the
    /// IDs of each server's later timelines, because a new timeline starts with a copy of its parent's last segment.
    /// The parent's own file remains incomplete on a replica that has restored that copy from the archive.
    func compare(
        _ part: TimelineRange, laterLocalTimelines: [Timeline], laterLeaderTimelines: [Timeline], by deadline: Moment
    ) async -> WALComparison {
        do throws(SQLError) {
            guard let size = try await leader.query(Self.segmentSizeQuery, by: deadline).first?.int("size"), size > 0
            else {
                return .unknown("could not read the leader's WAL segment size")
            }
            var isEndEqual = false
            for range in WALRange.samples(from: part.begin, to: part.end, segmentSize: UInt64(size)) {
                isEndEqual = false
                // The leader's newest file is complete. On a replica, that file might still be arriving.
                let timelines = [part.timeline] + laterLocalTimelines
                let copies = await readLocal(range, timelines, UInt64(size), by: deadline)
                guard !copies.isEmpty,
                    let other = try await readRemote(
                        range, laterLeaderTimelines.sorted(by: >) + [part.timeline], UInt64(size), by: deadline)
                else { continue }
                isEndEqual = copies.contains(other)
                if !isEndEqual, await isIncomplete(range, on: timelines, by: deadline) == false {
                    return .different(at: range.start)
                }
            }
            return isEndEqual ? .equal : .unknown("the WAL of timeline \(part.timeline) is no longer available")
        } catch { return .unknown("\(error)") }
    }

    /// A file in which streaming has stopped differs from the leader's too, but then the replay has read another file.
    /// Returns nil after the deadline.
    private func isIncomplete(_ range: WALRange, on timelines: [Timeline], by deadline: Moment) async -> Bool? {
        let end = LSN(range.start.rawValue + UInt64(range.count))
        return await offPool(by: deadline) { [walDirectory] in
            // The previous segment can belong to an earlier timeline.
            let all =
                timelines
                + (HistoryFile.read(timelines[0], in: walDirectory)?.history.rows.map(\.timeline) ?? []).reversed()
            return timelines.allSatisfy {
                WALDirectory.isIntact(from: range.start, to: end, on: [$0] + all, in: walDirectory) == false
            }
        }
    }

    /// Returns the range from each file in which it ends on a page of the current WAL. After a segment switch, the rest of a recycled file can
    /// still contain old pages.
    private func readLocal(
        _ range: WALRange, _ timelines: [Timeline], _ segment: UInt64, by deadline: Moment
    ) async -> [[UInt8]] {
        var copies: [[UInt8]] = []
        for timeline in timelines {
            let path = walDirectory.appending(range.segmentFileName(on: timeline, segmentSize: segment))
            let read = await offPool(by: deadline) { () -> [UInt8]? in
                let field = WALRange.addressField
                let page = range.lastPage.rawValue
                let address = try? FileReading.readRange(
                    of: path, from: Int(page % segment) + field.offset, count: field.count)
                guard address == withUnsafeBytes(of: page, Array.init) else { return nil }
                return try? FileReading.readRange(
                    of: path, from: range.offsetInSegment(segmentSize: segment), count: range.count)
            }
            if let bytes = read ?? nil, bytes.count == range.count, bytes.contains(where: { $0 != 0 }) {
                copies.append(bytes)
            }
        }
        return copies
    }

    /// Reads the range from the first of the leader's files that has it. Returns nil if no file contains all of it.
    private func readRemote(
        _ range: WALRange, _ timelines: [Timeline], _ segment: UInt64, by deadline: Moment
    ) async throws(SQLError) -> [UInt8]? {
        for timeline in timelines {
            let path = "pg_wal/" + range.segmentFileName(on: timeline, segmentSize: segment)
            let field = WALRange.addressField
            let address = try await leader.readFile(path, from: field.offset, count: field.count, by: deadline)
            guard range.isInFile(withAddress: address, segmentSize: segment) else { continue }
            let found = try await leader.readFile(
                path, from: range.offsetInSegment(segmentSize: segment), count: range.count, by: deadline)
            if found?.count == range.count { return found }
        }
        return nil
    }
}
