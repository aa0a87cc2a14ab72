// Information about the host and the user: home directory, host name, environment and free ports.

import CPlatform
import Glibc
import SystemPackage

/// An entry of the system's user database.
package struct SystemUser: Sendable, Hashable {
    package var id: UInt32
    package var name: String
    package var homeDirectory: FilePath

    /// The effective user, or nil if the user database has no entry for it.
    package static var current: SystemUser? { lookUp { getpwuid_r(geteuid(), $0, $1, $2, $3) } }

    package static func named(_ name: String) -> SystemUser? { lookUp { getpwnam_r(name, $0, $1, $2, $3) } }

    private typealias Entry = UnsafeMutablePointer<UnsafeMutablePointer<passwd>?>

    private static func lookUp(
        _ call: (UnsafeMutablePointer<passwd>, UnsafeMutablePointer<CChar>, Int, Entry) -> Int32
    ) -> SystemUser? {
        var entry = passwd()
        var result: UnsafeMutablePointer<passwd>?
        // The entry's strings are stored in this buffer.
        let size = 16384
        let buffer = UnsafeMutablePointer<CChar>.allocate(capacity: size)
        defer { buffer.deallocate() }
        guard call(&entry, buffer, size, &result) == 0, let found = result?.pointee else { return nil }
        return SystemUser(
            id: found.pw_uid, name: String(cString: found.pw_name),
            homeDirectory: FilePath(String(cString: found.pw_dir)))
    }
}

/// Information about this host and this process.
package enum SystemInfo {
    package static var hostName: String {
        var buffer = [CChar](repeating: 0, count: 256)
        return gethostname(&buffer, buffer.count - 1) == 0 ? String(cString: buffer) : "localhost"
    }

    package static var randomNumber: UInt64 { .random(in: .min ... .max) }
    package static var processID: Int32 { getpid() }
    package static var parentProcessID: Int32 { getppid() }
    package static var threadID: Int32 { cplatform_gettid() }

    /// The home directory from `HOME`, or otherwise from the user database.
    package static var homeDirectory: FilePath {
        EnvironmentVariables.value("HOME").map { FilePath($0) } ?? SystemUser.current?.homeDirectory ?? "/"
    }

    package static var workingDirectory: FilePath { FileReading.linkTarget("/proc/self/cwd") ?? "/" }

    /// Returns whether the descriptor refers to a terminal.
    package static func isTerminal(_ descriptor: Int32) -> Bool { isatty(descriptor) == 1 }

    /// Finds an executable as the shell does. A name with a slash is used as a path, and any other name is searched for
    /// in PATH.
    package static func findExecutable(_ name: String, searchPath: String? = nil) -> FilePath? {
        if name.contains("/") { return access(name, X_OK) == 0 ? FilePath(name) : nil }
        let path = searchPath ?? EnvironmentVariables.value("PATH") ?? "/usr/local/bin:/usr/bin:/bin"
        for directory in path.split(separator: ":") {
            let candidate = FilePath(String(directory)).appending(name)
            if access(candidate.string, X_OK) == 0 { return candidate }
        }
        return nil
    }

    /// Returns whether a TCP port can currently be bound on `host`. If `host` is not a specific IPv4 address, 127.0.0.1
    /// is tested.
    package static func isPortFree(_ port: UInt16, at host: String = "127.0.0.1") -> Bool { bind(port, host) != nil }

    /// Returns a TCP port that is currently free on 127.0.0.1.
    package static func freePort() -> UInt16? { bind(0) }

    private static func bind(_ port: UInt16, _ host: String = "127.0.0.1") -> UInt16? {
        let fd = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        guard fd >= 0 else { return nil }
        defer { close(fd) }
        var yes: Int32 = 1
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        if host == "0.0.0.0" || inet_pton(AF_INET, host, &address.sin_addr) != 1 {
            address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        }
        return withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
                var size = socklen_t(MemoryLayout<sockaddr_in>.size)
                guard Glibc.bind(fd, generic, size) == 0, getsockname(fd, generic, &size) == 0 else { return nil }
                return UInt16(bigEndian: pointer.pointee.sin_port)
            }
        }
    }
}

/// The process's environment variables.
package enum EnvironmentVariables {
    /// A snapshot of all environment variables.
    package static var current: [String: String] {
        var variables: [String: String] = [:]
        guard var next = cplatform_environment() else { return variables }
        while let entry = next.pointee {
            let text = String(cString: entry)
            if let equals = text.firstIndex(of: "=") {
                variables[String(text[..<equals])] = String(text[text.index(after: equals)...])
            }
            next += 1
        }
        return variables
    }

    package static func value(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
}
