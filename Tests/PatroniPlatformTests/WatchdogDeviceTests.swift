// A watchdog hears what it has to, and what is none is left alone.
// Facts: HA-297, HA-373.

import Glibc
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@Suite("Watchdog device") struct WatchdogDeviceTests {
    @Test func `a countdown is set, prolonged and stopped`() throws {
        let directory = try TemporaryDirectory()
        let pipe = try #require(WatchdogPipe(directory.path + "/dog"))
        #expect(WatchdogDevice.reasonCannotOpen(FilePath(pipe.path)) == nil)
        var device = try WatchdogDevice(opening: FilePath(pipe.path), as: .testPipe)
        #expect(device.timeoutSeconds == 60 && device.supportsSettingTimeout && device.canBeStopped)
        #expect(pipe.heard() == "")
        try device.setTimeout(15)
        try device.keepAlive()
        #expect(device.timeoutSeconds == 15)
        #expect(pipe.heard() == "Ctimeout=15\n1")
        try device.stop()
        #expect(pipe.heard() == "V")
    }

    @Test func `a pipe that nobody reads is an error, not a wait`() throws {
        // As the agent does.
        signal(SIGPIPE, SIG_IGN)
        let directory = try TemporaryDirectory()
        var pipe = WatchdogPipe(directory.path + "/dog")
        let path = try #require(pipe?.path)
        let device = try WatchdogDevice(opening: FilePath(path), as: .testPipe)
        pipe = nil
        #expect(throws: FileError.self) { try device.keepAlive() }
        #expect(WatchdogDevice.reasonCannotOpen(FilePath(path)) == "watchdog device \"\(path)\" does not exist")
    }

    @Test func `a file that is no watchdog is not written to`() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/notes"
        try AtomicFile.write(FilePath(path), "precious")
        let error = #expect(throws: FileError.self) { try WatchdogDevice(opening: FilePath(path), as: .linux) }
        #expect(
            error?.description
                == "could not get the capabilities of watchdog device \"\(path)\": Inappropriate ioctl for device")
        #expect(try FileReading.text(FilePath(path)) == "precious")
    }
}
