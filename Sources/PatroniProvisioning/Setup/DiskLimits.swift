// The settings with which a new cluster protects its volume from filling up.

import PatroniPlatform
import PatroniSupport
import SystemPackage

struct DiskLimits {
    private let slotMegabytes: UInt64
    private let reserveMegabytes: UInt64

    init(volumeSize bytes: UInt64) {
        let megabytes = bytes >> 20
        slotMegabytes = max(megabytes / 4, 64)
        reserveMegabytes = min(max(megabytes / 100, 256), 1024)
    }

    /// Returns nil if the size is unknown. The directory does not have to exist yet.
    init?(volumeOf directory: FilePath) {
        var path = directory
        while !FileReading.exists(path), path.parent != path { path = path.parent }
        guard let space = try? FileSystemSpace.at(path), space.totalBytes > 0 else { return nil }
        self.init(volumeSize: space.usedBytes + space.availableBytes)
    }

    /// Sets the limits in the initial dynamic configuration, and describes them for the operator.
    func apply(to settings: inout JSONObject) -> [String] {
        let section = ["bootstrap", "dcs", "postgresql"]
        settings.set(.string("\(slotMegabytes)MB"), at: (section + ["parameters", "max_slot_wal_keep_size"])[...])
        settings.set(.string("\(reserveMegabytes)MB"), at: (section + ["wal_reserve_size"])[...])
        return [
            """
            set max_slot_wal_keep_size to \(slotMegabytes)MB, a quarter of the volume; PostgreSQL invalidates a \
            replication slot that retains more WAL
            """,
            "reserve \(reserveMegabytes)MB, so that PostgreSQL can be started on a full volume",
        ]
    }
}
