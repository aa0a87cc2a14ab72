// Reads configuration files from disk. The calls block, but they are rare and short.

import Glibc
import PatroniPlatform
import SystemPackage

package enum ConfigurationFiles {
    /// The maximum file size in bytes.
    private static let maximumSize = 16 << 20

    package static func contents(of path: FilePath) throws(ConfigurationError) -> [UInt8] {
        do throws(FileError) { return try FileReading.bytes(path, limit: maximumSize) } catch {
            throw ConfigurationError(error)
        }
    }

    package static func standardInput() throws(ConfigurationError) -> [UInt8] {
        do throws(FileError) {
            return try FileReading.bytes(of: STDIN_FILENO, named: "standard input", limit: maximumSize)
        } catch { throw ConfigurationError(error) }
    }

    /// Returns the sorted paths of the YAML files in a directory.
    package static func yamlFiles(in directory: FilePath) throws(ConfigurationError) -> [FilePath] {
        do throws(FileError) {
            let names = try FileReading.entryNames(in: directory).filter {
                $0.hasSuffix(".yml") || $0.hasSuffix(".yaml")
            }
            return names.map { directory.appending($0) }.filter { (try? FileReading.kind($0)) == .file }
        } catch { throw ConfigurationError(error) }
    }
}

extension ConfigurationError {
    fileprivate init(_ error: FileError) {
        switch error.cause {
        case .system, .damaged, .notUTF8: self.init("could not read \"\(error.path)\": \(error.cause)")
        case .largerThan(let limit):
            self.init("could not read \"\(error.path)\": the file is larger than \(limit >> 20) MiB")
        }
    }
}

/// The directories against which relative paths in the configuration are resolved. Paths must be made absolute, because
/// PostgreSQL and its tools do not all run in the agent's working directory.
package struct PathResolutionContext: Sendable, Equatable {
    /// The directory to which `~/` expands.
    package var homeDirectory: FilePath
    package var workingDirectory: FilePath

    package init(homeDirectory: FilePath, workingDirectory: FilePath) {
        self.homeDirectory = homeDirectory
        self.workingDirectory = workingDirectory
    }

    /// This process's home and working directory.
    package static var current: PathResolutionContext {
        PathResolutionContext(homeDirectory: SystemInfo.homeDirectory, workingDirectory: SystemInfo.workingDirectory)
    }

    /// The absolute, normalized form of `path`.
    func absolute(_ path: String) -> FilePath {
        var base = path.hasPrefix("~/") ? homeDirectory : workingDirectory
        var rest = FilePath(path.hasPrefix("~/") ? "." + path.dropFirst() : path).normalized
        // Resolve leading `..` components textually. This is safe because the working directory's path contains no
        // symbolic links.
        while rest.isRelative, !path.hasPrefix("~/"), rest.components.first?.kind == .parentDirectory {
            base.removeLastComponent()
            rest.components.removeFirst()
        }
        return base.pushing(rest).normalized
    }
}

extension FilePath {
    /// The path without `.` components and redundant separators. Unlike `lexicallyNormalized()`, this keeps `..`, whose
    /// meaning depends on symbolic links.
    var normalized: FilePath {
        // Iterating over `components` is slow, and most paths have no `.` component.
        guard string.utf8.split(separator: UInt8(ascii: "/")).contains(where: { $0.elementsEqual(".".utf8) }) else {
            return self
        }
        let kept = FilePath(root: root, components.filter { $0.kind != .currentDirectory })
        return kept.isEmpty && !isEmpty ? "." : kept
    }
}

/// Reads this process's environment.
package enum ProcessEnvironment {
    /// Returns all environment variables as they were when the process started.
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

    /// Returns the environment for child processes such as an editor or a pager. It omits the agent's own variables,
    /// which might contain passwords.
    package static func readForChildProcesses() -> [String: String] {
        read().filter { !EnvironmentReader.isAgentVariable($0.key) }
    }

    /// Returns all variables and removes the agent's own from the environment, so that callbacks and other scripts
    /// cannot see passwords (CFG-032). It must run before any other thread starts, because the environment is not
    /// thread-safe.
    package static func readAndUnsetAgentVariables() -> [String: String] {
        let variables = read()
        for name in variables.keys where EnvironmentReader.isAgentVariable(name) { unsetenv(name) }
        return variables
    }
}
