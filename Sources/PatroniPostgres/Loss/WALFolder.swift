// The WAL files of a folder as one stretch of bytes. Blocking.

import PatroniCore
import PatroniPlatform
import PatroniWAL

struct WALFolder: WALSource, Sendable {
    let path: String
    let header: WALFileHeader
    /// The server's timeline and those before it, the newest first: a newer one's file begins with a copy of the older one's.
    private let timelines: [Timeline]

    init(_ path: String, timelines: [Timeline]) throws(WALProblem) {
        self.path = path
        self.timelines = timelines
        var problem = WALProblem.noWAL
        let files = ((try? FileReading.names(in: path)) ?? []).filter {
            $0.utf8.count == 24 && WalArchiving.isSegment($0)
        }
        for file in files {
            // Files that were made ahead are empty.
            let first = (try? FileReading.part(of: "\(path)/\(file)", from: 0, count: WALFileHeader.size)) ?? []
            do throws(WALProblem) {
                header = try WALFileHeader(first)
                return
            } catch { if problem == .noWAL { problem = error } }
        }
        throw problem
    }

    var segmentSize: UInt64 { header.segmentSize }

    func segment(of position: LSN) -> UInt64 { position.rawValue / segmentSize }
    func start(of segment: UInt64) -> LSN { LSN(segment * segmentSize) }

    /// The name of the file that holds the segment; nil: it is gone.
    func file(of segment: UInt64) -> String? {
        let piece = WALPiece(start: start(of: segment), count: 0)
        return timelines.lazy.map { piece.file($0, segment: segmentSize) }.first { FileReading.exists("\(path)/\($0)") }
    }

    func bytes(from position: LSN, count: Int) -> [UInt8] {
        guard let file = file(of: segment(of: position)) else { return [] }
        let offset = Int(position.rawValue % segmentSize)
        return
            (try? FileReading.part(of: "\(path)/\(file)", from: offset, count: min(count, Int(segmentSize) - offset)))
            ?? []
    }
}
