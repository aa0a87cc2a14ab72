// The host's time zone, for human-readable output.

import Glibc
import PatroniSupport
import SystemPackage

package enum LocalTimeZone {
    /// Returns the offset in seconds east of UTC at the given time.
    package static func offset(at time: WallTime) -> Int {
        var seconds = time_t(time.secondsSince1970)
        var parts = tm()
        localtime_r(&seconds, &parts)
        return Int(parts.tm_gmtoff)
    }

    /// Formats a time in ISO 8601 with the local offset.
    package static func iso8601(_ time: WallTime) -> String { time.iso8601(offset: offset(at: time)) }
}

extension FileReading {
    /// Returns the file's modification time, or nil if it cannot be read. This call blocks.
    package static func modificationTime(_ path: FilePath) -> WallTime? {
        var status = stat()
        guard stat(path.string, &status) == 0 else { return nil }
        return WallTime(microseconds: Int64(status.st_mtim.tv_sec) * 1_000_000 + Int64(status.st_mtim.tv_nsec) / 1000)
    }
}
