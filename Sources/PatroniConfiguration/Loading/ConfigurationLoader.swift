// Reads the local configuration from a file or a directory of files, PATRONI_CONFIGURATION, and the environment.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The local configuration as one tree that has not been validated yet.
package struct LocalConfiguration: Sendable, Equatable {
    package var values: JSONObject
    /// The file or directory from which the configuration was read. If nil, the configuration cannot be reloaded
    /// (CFG-269).
    package var path: FilePath?
    /// Warnings to log once logging is set up.
    package var warnings: [String]

    package init(values: JSONObject, path: FilePath? = nil, warnings: [String] = []) {
        self.values = values
        self.path = path
        self.warnings = warnings
    }
}

/// Reads the local configuration. The environment is captured at startup and reused for every reload (CFG-032,
/// CFG-527).
package struct ConfigurationLoader: Sendable {
    private let path: String?
    private var environment: [String: String]

    package init(path: String?, environment: [String: String]) {
        self.path = path
        self.environment = environment
    }

    /// Creates a loader that captures this process's environment and removes the agent's own variables from it.
    package static func capturingEnvironment(path: String?) -> ConfigurationLoader {
        ConfigurationLoader(path: path, environment: ProcessEnvironment.readAndUnsetAgentVariables())
    }

    /// Reads and merges all sources (CFG-001 to CFG-011). It can block on the disk. An empty configuration is an error
    /// for the agent, but not for patronictl.
    package func load(allowsEmpty: Bool = false) throws(ConfigurationError) -> LocalConfiguration {
        var loaded = try loadWithoutBinDirectoryOverride(allowsEmpty: allowsEmpty)
        loaded.applyBinDirectoryOverride(warns: !allowsEmpty)
        return loaded
    }

    private func loadWithoutBinDirectoryOverride(allowsEmpty: Bool) throws(ConfigurationError) -> LocalConfiguration {
        if let path, let kind = try? FileReading.kind(FilePath(path)) {
            var values = try read(path, kind)
            let fromEnvironment = EnvironmentReader(environment, beside: values)
            values.apply(patch: fromEnvironment.settingsTree)
            if values.isEmpty { throw ConfigurationError("\(path): Config is empty.") }
            return LocalConfiguration(values: values, path: FilePath(path), warnings: fromEnvironment.warnings)
        }
        if let text = environment["PATRONI_CONFIGURATION"], !text.isEmpty {
            let value = try parse(Array(text.utf8), "PATRONI_CONFIGURATION")
            if let object = value.object, !object.isEmpty { return LocalConfiguration(values: object) }
            if !value.isFalsy {
                throw ConfigurationError(
                    "invalid value for environment variable \"PATRONI_CONFIGURATION\": expected a YAML mapping")
            }
        }
        let reader = EnvironmentReader(environment)
        if reader.settingsTree.isEmpty, !allowsEmpty {
            let reason = path.map { "File \"\($0)\" does not exist, and no PATRONI_* environment variable is set" }
            throw ConfigurationError(
                "Config is empty. " + (reason ?? "Specify a configuration file or set PATRONI_* environment variables")
                    + ".")
        }
        // Do not warn about a missing file for patronictl, which reads a default path that often does not exist.
        let missing =
            allowsEmpty
            ? nil
            : path.map { "configuration file \"\($0)\" does not exist: using only PATRONI_* environment variables" }
        return LocalConfiguration(values: reader.settingsTree, warnings: [missing].compactMap(\.self) + reader.warnings)
    }

    /// Returns the values from the file and from the environment separately, or nil if the file cannot be read. This
    /// call blocks on disk I/O.
    package func fileAndEnvironmentValues() -> (file: JSONObject, environment: JSONObject)? {
        var plain = self
        plain.environment = environment.filter { $0.key == "PATRONI_CONFIGURATION" }
        guard let file = try? plain.loadWithoutBinDirectoryOverride(allowsEmpty: true) else { return nil }
        let isComplete = file.path == nil && !file.values.isEmpty
        return (file.values, isComplete ? [:] : EnvironmentReader(environment, beside: file.values).settingsTree)
    }

    private func read(_ path: String, _ kind: FileKind) throws(ConfigurationError) -> JSONObject {
        var result = JSONObject()
        let files: [FilePath]
        switch kind {
        case .file: files = [FilePath(path)]
        case .directory: files = try ConfigurationFiles.yamlFiles(in: FilePath(path))
        case .link, .other:
            throw ConfigurationError("invalid config path \"\(path)\": not a file or directory")
        }
        for file in files {
            guard let object = try parse(ConfigurationFiles.contents(of: file), file.string).object else {
                throw ConfigurationError("invalid config file \(file): expected a YAML mapping")
            }
            result.apply(patch: object)
        }
        return result
    }

    private func parse(_ bytes: [UInt8], _ source: String) throws(ConfigurationError) -> JSON {
        do throws(YAMLError) {
            return try YAML.parse(bytes, source: source)
        } catch {
            throw ConfigurationError("\(error)")
        }
    }
}
