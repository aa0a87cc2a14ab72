// Reads the byte counters of another process's TCP connections through sock_diag(7).

import Glibc
import SystemPackage

package struct TCPCounters: Sendable, Hashable {
    /// The bytes that the peer has acknowledged.
    package var bytesAcknowledged: UInt64
    package var bytesReceived: UInt64

    /// Returns the counters of one established connection of each process. A process is missing if it has no such
    /// connection or belongs to another user, or if the kernel does not support sock_diag. This call blocks.
    package static func read(of pids: [Int32]) -> [Int32: TCPCounters] {
        guard !pids.isEmpty else { return [:] }
        let byInode = connections(of: AF_INET).merging(connections(of: AF_INET6)) { first, _ in first }
        var counters: [Int32: TCPCounters] = [:]
        for pid in pids { counters[pid] = socketInodes(of: pid).compactMap { byInode[$0] }.first }
        return counters
    }

    private static func socketInodes(of pid: Int32) -> [UInt32] {
        let directory = FilePath("/proc/\(pid)/fd")
        return ((try? FileReading.entryNames(in: directory)) ?? []).sorted().compactMap { name in
            guard let target = FileReading.rawLinkTarget(at: "/proc/\(pid)/fd/\(name)"), target.hasPrefix("socket:[")
            else { return nil }
            return UInt32(target.dropFirst("socket:[".count).dropLast())
        }
    }

    /// Constants and offsets from linux/netlink.h, linux/inet_diag.h and linux/tcp.h, which Glibc does not export.
    private enum Kernel {
        static let netlinkSockDiag: Int32 = 4
        static let sockDiagByFamily: UInt16 = 20
        static let dumpRequestFlags: UInt16 = 0x301
        static let establishedStateMask: UInt32 = 1 << 1
        static let infoAttribute: UInt16 = 2
        static let headerSize = 16
        static let requestSize = headerSize + 56
        static let inodeOffset = headerSize + 68
        static let attributesOffset = headerSize + 72
        static let attributeHeaderSize = 4
        static let bytesAckedOffset = attributeHeaderSize + 120
        static let bytesReceivedOffset = attributeHeaderSize + 128
    }

    private static func connections(of family: Int32) -> [UInt32: TCPCounters] {
        let descriptor = socket(AF_NETLINK, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), Kernel.netlinkSockDiag)
        guard descriptor >= 0 else { return [:] }
        defer { close(descriptor) }
        guard send(descriptor, request(for: family), Kernel.requestSize, 0) == Kernel.requestSize else { return [:] }
        var found: [UInt32: TCPCounters] = [:]
        var buffer = [UInt8](repeating: 0, count: 32768)
        while true {
            // The kernel queues each part of the dump during the preceding call, so there is nothing to wait for.
            let count = recv(descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT))
            guard count > 0 else { return found }
            for message in buffer[..<count].records(lengthType: UInt32.self) {
                guard message.integer(at: 4) == Kernel.sockDiagByFamily else { return found }
                if let inode: UInt32 = message.integer(at: Kernel.inodeOffset) { found[inode] = counters(in: message) }
            }
        }
    }

    private static func request(for family: Int32) -> [UInt8] {
        func bytes(_ value: some FixedWidthInteger) -> [UInt8] { withUnsafeBytes(of: value) { Array($0) } }
        var request = bytes(UInt32(Kernel.requestSize)) + bytes(Kernel.sockDiagByFamily)
        request += bytes(Kernel.dumpRequestFlags) + bytes(UInt64(0))
        request += [UInt8(family), UInt8(IPPROTO_TCP), UInt8(1) << (Kernel.infoAttribute - 1), 0]
        request += bytes(Kernel.establishedStateMask)
        return request + [UInt8](repeating: 0, count: Kernel.requestSize - request.count)
    }

    private static func counters(in message: ArraySlice<UInt8>) -> TCPCounters? {
        let attributes = message.dropFirst(Kernel.attributesOffset).records(lengthType: UInt16.self)
        guard let info = attributes.first(where: { $0.integer(at: 2) == Kernel.infoAttribute }),
            let acknowledged: UInt64 = info.integer(at: Kernel.bytesAckedOffset),
            let received: UInt64 = info.integer(at: Kernel.bytesReceivedOffset)
        else { return nil }
        return TCPCounters(bytesAcknowledged: acknowledged, bytesReceived: received)
    }
}

extension ArraySlice<UInt8> {
    fileprivate func integer<Value: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> Value? {
        guard offset + MemoryLayout<Value>.size <= count else { return nil }
        return withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Value.self) }
    }

    /// Splits netlink messages or attributes. Each begins with its length and is aligned to four bytes.
    fileprivate func records<Length: FixedWidthInteger & BitwiseCopyable>(lengthType: Length.Type) -> [Self] {
        var records: [Self] = []
        var rest = self
        while let length: Length = rest.integer(at: 0), length > 0, Int(length) <= rest.count {
            records.append(rest.prefix(Int(length)))
            rest = rest.dropFirst((Int(length) + 3) / 4 * 4)
        }
        return records
    }
}
