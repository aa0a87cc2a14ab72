// A device that resets the whole machine unless the agent keeps it alive in time (HA-297).

import CPlatform
import Glibc
import SystemPackage

/// An open watchdog: from `init` on it counts down. Every call may take a while, hardware is slow.
///
/// The descriptor is closed in programs that we start: as long as any process has it open, nothing stops the countdown.
package struct WatchdogDevice: Sendable {
    package enum Driver: Sendable, Hashable {
        case linux
        /// A named pipe at whose other end a test listens: what would be a request to the kernel is a line of text there
        /// (HA-373).
        case testing
    }

    package let path: FilePath
    package let name: String
    package let takesTimeout: Bool
    /// As the driver says; ``endsCounting()`` tells whether that is true.
    package internal(set) var canBeStopped: Bool
    /// How long it waits for the next ``keepAlive()``, in seconds.
    package private(set) var timeout: Int
    private let driver: Driver
    private let descriptor: Int32

    /// What would keep `path` from being opened, as far as that can be told without starting the countdown.
    package static func problem(with path: FilePath) -> String? {
        if !FileReading.exists(path) { return "\(path) is not there" }
        return Machine.mayWrite(path) ? nil : "this user may not write to \(path)"
    }

    package init(opening path: FilePath, as driver: Driver) throws(FileError) {
        // Without O_NONBLOCK, opening a pipe would wait for its reader.
        let descriptor = open(path.string, O_WRONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw FileError("open", path, .last) }
        do throws(FileError) {
            let found = try Self.describe(descriptor, path, driver)
            (name, takesTimeout, canBeStopped) = (found.name, found.takesTimeout, found.canBeStopped)
            timeout = try driver == .testing ? 60 : Self.timeout(descriptor, path)
        } catch {
            // A file that is no watchdog must not be written to.
            if error.cause == .system(Errno(ENOTTY)) { close(descriptor) } else { try? Self.stop(descriptor, path) }
            throw error
        }
        (self.path, self.driver, self.descriptor) = (path, driver, descriptor)
    }

    /// The countdown begins anew. The driver may round; ``timeout`` tells what has come of it.
    package mutating func setTimeout(_ seconds: Int) throws(FileError) {
        switch driver {
        case .linux:
            guard cplatform_watchdog_set_timeout(descriptor, Int32(clamping: seconds)) == 0 else {
                throw FileError("set the timeout of", path, .last)
            }
            timeout = try Self.timeout(descriptor, path)
        case .testing:
            try Self.write("Ctimeout=\(seconds)\n", descriptor, path)
            timeout = seconds
        }
    }

    /// The countdown begins anew.
    package func keepAlive() throws(FileError) { try Self.write("1", descriptor, path) }

    /// Ends the countdown while the device stays open. False: nothing ends it, as with a driver that was loaded with `nowayout`;
    /// closing the device then has the machine reset.
    package func endsCounting() -> Bool {
        switch driver {
        case .testing: return canBeStopped
        case .linux:
            // WDIOC_SETOPTIONS and WDIOS_DISABLECARD of linux/watchdog.h.
            var options: Int32 = 1
            if ioctl(descriptor, 0x8004_5704, &options) == 0 { return true }
            // A driver without this request is believed.
            return errno != EBUSY && canBeStopped
        }
    }

    /// Ends the countdown, if anything can. The device is closed in any case.
    package func stop() throws(FileError) { try Self.stop(descriptor, path) }

    private static func stop(_ descriptor: Int32, _ path: FilePath) throws(FileError) {
        defer { close(descriptor) }
        try write("V", descriptor, path)
    }

    private static func write(_ text: String, _ descriptor: Int32, _ path: FilePath) throws(FileError) {
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            if count < 0 { throw FileError("write to", path, .last) }
            rest = rest.dropFirst(count)
        }
    }

    private static func timeout(_ descriptor: Int32, _ path: FilePath) throws(FileError) -> Int {
        var seconds: Int32 = 0
        guard cplatform_watchdog_timeout(descriptor, &seconds) == 0 else {
            throw FileError("ask for the timeout of", path, .last)
        }
        return Int(seconds)
    }

    private static func describe(
        _ descriptor: Int32, _ path: FilePath, _ driver: Driver
    ) throws(FileError) -> (name: String, takesTimeout: Bool, canBeStopped: Bool) {
        if driver == .testing { return ("Watchdog test harness", true, true) }
        var found = cplatform_watchdog()
        guard cplatform_watchdog_describe(descriptor, &found) == 0 else {
            throw FileError("find out about", path, .last)
        }
        let name = withUnsafeBytes(of: &found.name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        return (name, found.takes_timeout, found.can_be_stopped)
    }
}
