// Reads the mounts that this process sees.

import SystemPackage

/// The content of `/proc/self/mountinfo`.
package struct MountTable: Sendable {
    package struct Mount: Sendable {
        /// The file system's device, as `major:minor`.
        package var device: String
        /// The directory of that file system that is mounted.
        package var root: FilePath
        package var mountPoint: FilePath
    }

    package let mounts: [Mount]

    /// The table is empty if it cannot be read. This call blocks.
    package static func read() -> MountTable {
        MountTable((try? FileReading.bytes("/proc/self/mountinfo", limit: 64 << 20)) ?? [])
    }

    package init(_ table: [UInt8]) {
        mounts = table.split(separator: 0x0A).compactMap { line in
            let fields = line.split(separator: 0x20).prefix(5).map(Self.unescape)
            return fields.count == 5
                ? Mount(device: fields[2], root: FilePath(fields[3]), mountPoint: FilePath(fields[4])) : nil
        }
    }

    /// Returns the device and the path within its file system. The result is the same in every mount namespace of a host.
    /// `path` must be absolute and free of symbolic links, but does not have to exist.
    package func location(of path: FilePath) -> String? {
        // The order of the table is arbitrary, except that the last of several mounts on one directory is the visible one.
        let enclosing = mounts.filter { path.starts(with: $0.mountPoint) }.reversed()
        guard let mount = enclosing.max(by: { $0.mountPoint.length < $1.mountPoint.length }) else { return nil }
        return "\(mount.device):\(mount.root.appending(path.components.dropFirst(mount.mountPoint.components.count)))"
    }

    /// Decodes the three-digit octal escapes of a field.
    private static func unescape(_ field: ArraySlice<UInt8>) -> String {
        var (rest, bytes) = (field, [UInt8]())
        while let byte = rest.popFirst() {
            if byte == 0x5C, let code = UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8) {
                bytes.append(code)
                rest = rest.dropFirst(3)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
