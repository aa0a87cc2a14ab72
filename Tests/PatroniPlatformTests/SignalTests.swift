// Signals as values. One suite, as handlers belong to the whole process.

import Glibc
import PatroniPlatform
import SystemPackage
import Testing

@Suite("Signals", .serialized) struct SignalTests {
    @Test func `signals arrive in order, until nobody listens`() async throws {
        var received: [ProcessSignal] = []
        let stream = try SignalStream.start([.hangUp, .userOne])
        kill(SystemInfo.processID, SIGHUP)
        for await signal in stream {
            received.append(signal)
            if signal == .userOne { break }
            kill(SystemInfo.processID, SIGUSR1)
        }
        #expect(received == [.hangUp, .userOne])
    }

    @Test func `programs we start get the default action`() async throws {
        let stream = try SignalStream.start([.userTwo])
        let program = try #require(SystemInfo.findExecutable("sleep"))
        let process = try DetachedProcess.start(program, ["60"], environment: [:])
        #expect(try process.send(SIGUSR2))
        await process.waitForExit()
        #expect(process.waitStatus == SIGUSR2)
        withExtendedLifetime(stream) {}
    }
}

@Suite("Service manager") struct ServiceManagerTests {
    /// A socket like systemd's, in the file system or abstract.
    private final class Listener {
        let descriptor: Int32
        private let path: String

        init(_ name: String) throws {
            path = name
            descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
            var address = sockaddr_un()
            address.sun_family = sa_family_t(AF_UNIX)
            var bytes = Array(name.utf8)
            if bytes.first == UInt8(ascii: "@") { bytes[0] = 0 }
            withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
            let size = socklen_t(MemoryLayout<sa_family_t>.size + bytes.count + (bytes[0] == 0 ? 0 : 1))
            let result = withUnsafePointer(to: &address) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(descriptor, $0, size) }
            }
            try #require(result == 0)
        }

        deinit {
            close(descriptor)
            unlink(path)
        }

        func next() -> String {
            var buffer = [UInt8](repeating: 0, count: 4096)
            let count = recv(descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT))
            return count < 0 ? "" : String(decoding: buffer.prefix(count), as: UTF8.self)
        }

        func all() -> [String] {
            var found: [String] = []
            while case let message = next(), !message.isEmpty { found.append(message) }
            return found
        }
    }

    @Test(arguments: ["/tmp/patroni-notify-\(SystemInfo.processID)", "@patroni-notify-\(SystemInfo.processID)"])
    func `messages arrive one by one, none is lost while nobody reads`(_ name: String) throws {
        let listener = try Listener(name)
        let manager = try #require(
            SystemdNotifier(environment: ["NOTIFY_SOCKET": name, "WATCHDOG_USEC": "3000000", "WATCHDOG_PID": "1"]))
        // The watchdog is another process's.
        #expect(manager.watchdogTimeout == nil)
        manager.notify("READY=1")
        #expect(listener.next() == "READY=1")
        let limit = try FileReading.text("/proc/sys/net/unix/max_dgram_qlen")
        let count = try #require(Int(limit.prefix { $0.isNumber })) + 6
        for number in 0..<count { manager.notify("\(number)") }
        let first = listener.all()
        #expect(first.count < count)
        manager.notify("end")
        #expect(first + listener.all() == (0..<count).map { "\($0)" } + ["end"])
    }

    @Test func `nobody listens, or nobody has asked`() {
        #expect(SystemdNotifier(environment: [:]) == nil)
        #expect(SystemdNotifier(environment: ["NOTIFY_SOCKET": "vsock:2:1234"]) == nil)
        let manager = SystemdNotifier(environment: ["NOTIFY_SOCKET": "/tmp/nobody-is-here", "WATCHDOG_USEC": "3000000"])
        #expect(manager?.watchdogTimeout == .seconds(3))
        manager?.notify("READY=1")
    }
}
