// This host's time zone, and the zones of its tzdata package.

import Glibc
import PatroniSupport
import SystemPackage

extension TimeZoneDatabase {
    /// Its functions block.
    package static let system = TimeZoneDatabase(
        local: TimeZoneRules { time in
            var (seconds, parts) = (time_t(time.secondsSince1970), tm())
            localtime_r(&seconds, &parts)
            return .init(offset: Int(parts.tm_gmtoff), abbreviation: parts.tm_zone.map { String(cString: $0) } ?? "")
        },
        named: { name in
            (installedNames().first { $0.lowercased() == name.lowercased() }).map(readZone) ?? readZone(name)
        },
        all: { installedNames().compactMap(readZone) })

    private static let directory = FilePath("/usr/share/zoneinfo")

    private static func installedNames() -> [String] {
        let table = (try? FileReading.text(directory.appending("zone.tab"))) ?? ""
        return table.splitAtLineFeeds().filter { $0.first != "#" }.compactMap {
            $0.split(separator: "\t").dropFirst(2).first.map(String.init)
        }
    }

    private static func readZone(_ name: String) -> TimeZoneRules? {
        guard name.allSatisfy({ $0.isLetter || $0.isNumber || "/_+-".contains($0) }) else { return nil }
        return (try? FileReading.bytes(directory.appending(name))).flatMap(TimeZoneRules.init(file:))
    }
}
