// A libFuzzer target for the WAL reader and decoder. scripts/fuzz-wal compiles it into one module with both.
//
// The first byte of an input selects its format. Pages exercise the reader. Records skip the checksum, which would otherwise
// reject almost every mutation before it reaches the decoder.

import Glibc
import PatroniClusterModel
import PatroniSupport

private enum InputFormat: UInt8 { case pages, records }

private struct MemoryWAL: WALSource {
    var start: UInt64
    var contents: [UInt8]

    func bytes(from position: LSN, count: Int) -> [UInt8] {
        guard position.rawValue >= start, position.rawValue - start < UInt64(contents.count) else { return [] }
        return Array(contents.dropFirst(Int(position.rawValue - start)).prefix(count))
    }
}

private final class MemorySpool: SpoolStorage {
    private var contents: [UInt8] = []

    func append(_ bytes: [UInt8]) { contents += bytes }
    func read(from offset: Int, count: Int) -> [UInt8] { Array(contents[offset..<offset + count]) }
}

/// The segment and the catalog from which the initial corpus is made.
private struct Sample {
    static let shared = Sample()

    let wal: MemoryWAL
    let header: WALFileHeader
    let catalog: CatalogSnapshot

    private init() {
        let contents = Self.read(String(cString: getenv("FUZZ_SEGMENT")))
        do {
            header = try WALFileHeader(contents)
            catalog = try JSON.parse(Self.read(String(cString: getenv("FUZZ_CATALOG")))).decoded(CatalogSnapshot.self)
        } catch { preconditionFailure("could not read the sample: \(error)") }
        wal = MemoryWAL(start: header.startLSN.rawValue, contents: contents)
    }

    private static func read(_ path: String) -> [UInt8] {
        guard let file = fopen(path, "r") else { preconditionFailure("could not open \(path)") }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 64 << 20)
        let count = fread(&bytes, 1, bytes.count, file)
        return Array(bytes.prefix(count))
    }

    /// Pairs of pages, and the records up to each commit.
    func corpus() -> [[UInt8]] {
        let size = Int(header.pageSize) * 2
        var inputs = stride(from: 0, to: min(wal.contents.count, size * 20), by: size).map { offset in
            [InputFormat.pages.rawValue] + wal.contents.dropFirst(offset).prefix(size)
        }
        var records: [UInt8] = []
        var reader = WALReader(header, wal, firstAfter: header.startLSN)
        while let record = reader?.next() {
            records += record.bytes
            guard record.commitsOrPrepares(header.format) else { continue }
            inputs.append([InputFormat.records.rawValue] + records)
            records = []
        }
        return inputs
    }
}

private func records(inPages bytes: [UInt8], _ header: WALFileHeader) -> [WALRecord] {
    var cursor = ByteCursor(bytes)
    cursor.skip(8)
    let header = (try? WALFileHeader(bytes)) ?? header
    let start = cursor.next(UInt64.self) / header.pageSize * header.pageSize
    guard var reader = WALReader(header, MemoryWAL(start: start, contents: bytes), firstAfter: LSN(start)) else {
        return []
    }
    var found: [WALRecord] = []
    repeat {
        while let record = reader.next() { found.append(record) }
    } while reader.skipGap(before: LSN(start + UInt64(bytes.count)))
    return found
}

private func records(inSequence bytes: [UInt8]) -> [WALRecord] {
    var found: [WALRecord] = []
    var offset = 0
    while bytes.count - offset >= WALRecord.headerSize {
        var cursor = ByteCursor(bytes, offset..<bytes.count)
        let length = min(max(Int(cursor.next(UInt32.self)), WALRecord.headerSize), bytes.count - offset)
        found.append(WALRecord(startLSN: LSN(UInt64(offset)), bytes: Array(bytes[offset..<offset + length])))
        offset += length
    }
    return found
}

@_cdecl("LLVMFuzzerInitialize") public func writeInitialCorpus(_: UnsafeRawPointer, _: UnsafeRawPointer) -> CInt {
    for (index, input) in Sample.shared.corpus().enumerated() {
        guard let file = fopen("\(String(cString: getenv("FUZZ_CORPUS")))/sample-\(index)", "w") else { return 1 }
        fwrite(input, 1, input.count, file)
        fclose(file)
    }
    return 0
}

@_cdecl("LLVMFuzzerTestOneInput") public func decode(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
    guard count > 0 else { return 0 }
    let sample = Sample.shared
    let bytes = Array(UnsafeBufferPointer(start: start + 1, count: count - 1))
    let isPages = InputFormat(rawValue: start.pointee % 2) == .pages
    var counter = CommitCounter(sample.header.format, from: .zero)
    var decoder = ChangeDecoder(sample.catalog, sample.header.format, forkLSN: .zero, storage: MemorySpool()) { event in
        if case .begin(let transaction) = event { _ = transaction.committedAt.iso8601() }
    }
    for record in isPages ? records(inPages: bytes, sample.header) : records(inSequence: bytes) {
        _ = RunningTransactions(record, sample.header.format)
        counter.process(record)
        try? decoder.process(record)
    }
    decoder.finish()
    _ = counter.result(end: .zero).lastCommit?.iso8601()
    return 0
}
