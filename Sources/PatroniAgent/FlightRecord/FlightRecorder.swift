// Writes the flight record to its file.

import Logging
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Writes state changes to a size-limited file next to the data directory, without blocking the HA loop.
final class FlightRecorder: FlightRecording {
    private let file: RotatingLineFile
    /// The end of the flight record file that the previous agent process wrote. It is kept in memory until the HA loop
    /// calls `earlierEntries()`.
    private let recordTailFromPreviousRun: Mutex<[UInt8]>

    /// How many bytes are read from the end of the existing flight record at startup.
    private static let previousRunByteLimit = 1 << 20

    /// Creates the recorder and reads the end of the existing flight record. This call blocks.
    init(_ settings: FlightRecordSettings, logger: Logger) {
        let place =
            settings.isEnabled
            ? RotatingLineFile.Destination(path: settings.path, maximumFileSize: settings.maximumFileSize) : nil
        file = RotatingLineFile(place) { problem in
            logger.warning(
                """
                could not write the flight record, so some entries are missing: \(problem). HINT: Check \
                "flight_record.path", or set "flight_record.enabled" to false.
                """
            )
        }
        recordTailFromPreviousRun = Mutex(
            place.flatMap { try? FileReading.tail(of: $0.path, atMost: Self.previousRunByteLimit) } ?? [])
    }

    func write(_ entry: FlightEntry) {
        file.write { try? entry.encodedLine() }
    }

    func flush(by deadline: Moment) { file.flush(by: deadline) }

    func earlierEntries() async -> [FlightEntry] {
        let left = recordTailFromPreviousRun.withLock { left in
            defer { left = [] }
            return left
        }
        return await offPool { () -> [FlightEntry] in
            left.split(separator: UInt8(ascii: "\n")).suffix(FlightLog.capacity).compactMap { line in
                try? FlightEntry(line: String(decoding: line, as: UTF8.self))
            }
        }
    }
}
