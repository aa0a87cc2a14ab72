// The file operations that reading a configuration needs. They block, but are rare and short.

import Glibc
import PatroniPlatform
import SystemPackage

package enum ConfigurationFiles {
    /// The largest file that is read, in bytes.
    private static let largest = 16 << 20

    package static func contents(of path: FilePath) throws(ConfigurationError) -> [UInt8] {
        do throws(FileError) { return try FileReading.bytes(path, limit: largest) } catch {
            throw ConfigurationError(error)
        }
    }

    package static func standardInput() throws(ConfigurationError) -> [UInt8] {
        do throws(FileError) {
            return try FileReading.bytes(of: STDIN_FILENO, named: "standard input", limit: largest)
        } catch { throw ConfigurationError(error) }
    }

    /// The paths of the YAML files in a folder, sorted.
    static func yamlFiles(in folder: FilePath) throws(ConfigurationError) -> [FilePath] {
        do throws(FileError) {
            let names = try FileReading.names(in: folder).filter { $0.hasSuffix(".yml") || $0.hasSuffix(".yaml") }
            return names.map { folder.appending($0) }.filter { (try? FileReading.kind($0)) == .file }
        } catch { throw ConfigurationError(error) }
    }
}

extension ConfigurationError {
    fileprivate init(_ error: FileError) {
        switch error.cause {
        case .system(let code): self.init("\(error.path): \(code)")
        case .largerThan(let limit): self.init("\(error.path): larger than \(limit >> 20) MiB")
        }
    }
}

/// The place that relative paths refer to. PostgreSQL works in its data directory, and tools get theirs as an argument: only
/// an absolute path means the same to all of them.
package struct ProcessPlace: Sendable, Equatable {
    /// The folder that `~/` stands for.
    package var home: FilePath
    package var workingDirectory: FilePath

    package init(home: FilePath, workingDirectory: FilePath) {
        self.home = home
        self.workingDirectory = workingDirectory
    }

    /// This process's home and working directory.
    package static var here: ProcessPlace {
        ProcessPlace(home: Machine.home, workingDirectory: Machine.workingDirectory)
    }

    /// The absolute, normalized form of `path`.
    func absolute(_ path: String) -> FilePath {
        var base = path.hasPrefix("~/") ? home : workingDirectory
        var rest = FilePath(path.hasPrefix("~/") ? "." + path.dropFirst() : path).normalized
        // The working directory's path has no symbolic links, so a leading `..` is its parent.
        while rest.isRelative, !path.hasPrefix("~/"), rest.components.first?.kind == .parentDirectory {
            base.removeLastComponent()
            rest.components.removeFirst()
        }
        return base.pushing(rest).normalized
    }
}

extension FilePath {
    /// Without `.` components and redundant separators. Unlike `lexicallyNormalized()`, this keeps `..`, whose meaning depends
    /// on symbolic links.
    var normalized: FilePath {
        let kept = FilePath(root: root, components.filter { $0.kind != .currentDirectory })
        return kept.isEmpty && !isEmpty ? "." : kept
    }
}

/// This process's environment.
package enum ProcessEnvironment {
    /// All variables as they were when the process started.
    package static func read() -> [String: String] {
        guard let bytes = try? ConfigurationFiles.contents(of: "/proc/self/environ") else { return [:] }
        var result: [String: String] = [:]
        for entry in bytes.split(separator: 0) {
            let text = String(decoding: entry, as: UTF8.self)
            guard let equals = text.firstIndex(of: "=") else { continue }
            result[String(text[..<equals])] = String(text[text.index(after: equals)...])
        }
        return result
    }

    /// Variables for other programs, such as the operator's editor and pager: without the agent's own, which may hold
    /// passwords.
    package static func readForOthers() -> [String: String] { read().filter { !EnvironmentReader.isOurs($0.key) } }

    /// Returns all variables, and removes the agent's own from the environment that programs inherit: callbacks and other
    /// scripts must not see passwords (CFG-032). Must run before any other thread starts, because the environment has no
    /// lock.
    package static func take() -> [String: String] {
        let variables = read()
        for name in variables.keys where EnvironmentReader.isOurs(name) { unsetenv(name) }
        return variables
    }
}
