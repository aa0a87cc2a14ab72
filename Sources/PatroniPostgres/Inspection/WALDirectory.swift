// Presents the WAL segment files in a directory as one continuous byte stream. All functions block.

import PatroniClusterModel
import PatroniPlatform
import PatroniWAL
import SystemPackage

package struct WALDirectory: WALSource, Sendable {
    package let path: FilePath
    package let header: WALFileHeader
    /// The server's timeline and its ancestors, newest first. Segment files are looked up in this order, because the
    /// first segment of a timeline begins with a copy of its parent's segment.
    private let timelines: [Timeline]
    private let onRead: @Sendable () -> Void

    /// - Parameter onRead: Called after each read of a segment file.
    package init(_ path: FilePath, timelines: [Timeline], onRead: @escaping @Sendable () -> Void = {})
        throws(WALReadError)
    {
        self.path = path
        self.timelines = timelines
        self.onRead = onRead
        var problem = WALReadError.invalidSegmentHeader
        let files = ((try? FileReading.entryNames(in: path)) ?? []).filter {
            $0.utf8.count == 24 && OfflineWALArchiver.isSegmentFileName($0)
        }
        for file in files {
            // Preallocated segments have no valid header.
            let first = (try? FileReading.readRange(of: path.appending(file), from: 0, count: WALFileHeader.size)) ?? []
            onRead()
            do throws(WALReadError) {
                header = try WALFileHeader(first)
                return
            } catch { if problem == .invalidSegmentHeader { problem = error } }
        }
        throw problem
    }

    package var segmentSize: UInt64 { header.segmentSize }

    /// Returns whether valid records lead from the segment that contains `start` to `end`. One record can span that whole range.
    /// Returns nil if the format is unknown, or if no record begins in that segment or the previous one.
    static func isIntact(from start: LSN, to end: LSN, on timelines: [Timeline], in path: FilePath) -> Bool? {
        guard let files = try? WALDirectory(path, timelines: timelines) else { return nil }
        let segment = files.segment(of: start)
        var hasRecords = false
        for first in [segment, segment &- 1] where first <= segment {
            guard var reader = WALReader(files.header, files, firstAfter: files.start(of: first)) else { continue }
            while reader.position < end, reader.next() != nil {}
            if reader.position >= end { return true }
            hasRecords = true
        }
        return hasRecords ? false : nil
    }

    package func segment(of position: LSN) -> UInt64 { position.rawValue / segmentSize }
    package func start(of segment: UInt64) -> LSN { LSN(segment * segmentSize) }

    /// Returns the name of the segment's file, or nil if it does not exist.
    package func fileName(of segment: UInt64) -> String? {
        let piece = WALRange(start: start(of: segment), count: 0)
        return timelines.lazy.map { piece.segmentFileName(on: $0, segmentSize: segmentSize) }.first {
            FileReading.exists(path.appending($0))
        }
    }

    /// Returns whether the segment file contains current WAL. A recycled file already has the segment's name, but its
    /// first page header still holds an old LSN.
    func isSegmentWritten(_ segment: UInt64) -> Bool {
        let start = start(of: segment)
        return (try? WALFileHeader(bytes(from: start, count: WALFileHeader.size)))?.startLSN == start
    }

    /// Returns the end of the last valid record at or after `position`, even if damage or a missing file precedes that
    /// record. Returns nil if there is none. `position` must be the start of a record.
    package func endOfLastRecord(from position: LSN) -> LSN? {
        let first = segment(of: position)
        let later = ((try? FileReading.entryNames(in: path)) ?? []).compactMap(segment(named:)).filter { $0 > first }
        for segment in Set(later).sorted(by: >).filter(isSegmentWritten) + [first] {
            var reader = WALReader(header, self, from: max(position, start(of: segment)))
            var end: LSN?
            if segment > first, let found = WALReader(header, self, firstAfter: start(of: segment)) { reader = found }
            repeat {
                while reader.next() != nil { end = reader.position }
            } while reader.skipGap(before: start(of: segment + 1))
            if let end { return end }
        }
        return nil
    }

    /// Returns whether the record that ends at `end` is a shutdown checkpoint.
    func hasShutdownCheckpoint(endingAt end: LSN) -> Bool {
        // That record is much smaller than a page, so it starts on the last page or on the one before.
        let lastPage = (max(end.rawValue, header.pageSize + 1) - 1) / header.pageSize * header.pageSize
        for page in [lastPage, lastPage - header.pageSize] {
            guard var reader = WALReader(header, self, firstAfter: LSN(page)) else { continue }
            while reader.position < end, let record = reader.next() {
                guard reader.position == end else { continue }
                // The info bits of XLOG_CHECKPOINT_SHUTDOWN are zero.
                return record.resourceManager == WALRecord.ResourceManagerID.xlog && record.info & 0xF0 == 0
            }
        }
        return false
    }

    func segment(named file: String) -> UInt64? {
        guard file.utf8.count == 24, let high = UInt32(file.dropFirst(8).prefix(8), radix: 16),
            let low = UInt32(file.suffix(8), radix: 16)
        else { return nil }
        let perName = 0x1_0000_0000 / segmentSize
        return low < perName && high < .max ? UInt64(high) * perName + UInt64(low) : nil
    }

    package func bytes(from position: LSN, count: Int) -> [UInt8] {
        guard let file = fileName(of: segment(of: position)) else { return [] }
        defer { onRead() }
        let offset = Int(position.rawValue % segmentSize)
        return
            (try? FileReading.readRange(
                of: path.appending(file), from: offset, count: min(count, Int(segmentSize) - offset)))
            ?? []
    }
}
