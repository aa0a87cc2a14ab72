// Reads typed values from a validated configuration tree. Defaults come from the schema.

import PatroniClusterModel
import PatroniSupport
import SystemPackage

/// Reads settings by path. The tree has been validated against the schema, so a value that cannot be converted is a
/// programming error and is treated as missing.
struct SettingsReader {
    let tree: JSONObject
    var declarationsByPath = Schema.localSettingsByPath

    init(_ tree: JSONObject, declarationsByPath: [String: Setting] = Schema.localSettingsByPath) {
        self.tree = tree
        self.declarationsByPath = declarationsByPath
    }

    /// Returns the configured value, or the default.
    func value(_ path: String) -> JSON? { configuredValue(path) ?? declarationsByPath[path]?.defaultValue }

    func configuredValue(_ path: String) -> JSON? {
        guard let setting = declarationsByPath[path] else {
            preconditionFailure("\(path) is not declared in the schema")
        }
        if case .found(let value) = tree.lookUp(setting.pathComponents) { return value }
        return nil
    }

    func text(_ path: String) -> String? {
        value(path).flatMap { $0.isScalar ? $0.pythonText : nil }
    }

    /// Like ``text(_:)``, but an empty string is treated as missing.
    func nonEmptyText(_ path: String) -> String? {
        text(path).flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Returns the file system path that a setting names, or nil if the setting is absent or empty.
    func path(_ setting: String) -> FilePath? { nonEmptyText(setting).map { FilePath($0) } }

    /// Returns the certificate and its key, or nil if no certificate is configured.
    func tlsIdentity(_ certificate: String, key: String, password: String? = nil) -> TLSIdentity? {
        path(certificate).map { file in
            TLSIdentity(
                certificateFile: file, keyFile: path(key), keyPassword: password.flatMap { nonEmptyText($0) })
        }
    }

    /// Returns the configured value if it can be converted, and the default otherwise.
    private func convertedValueOrDefault<Value>(_ path: String, _ convert: (JSON) -> Value?) -> Value? {
        value(path).flatMap(convert) ?? declarationsByPath[path]?.defaultValue.flatMap(convert)
    }

    func flag(_ path: String) -> Bool { convertedValueOrDefault(path, Tags.parseBoolean) ?? false }

    func integer(_ path: String) -> Int? {
        guard case .integer(_, let unit)? = declarationsByPath[path]?.valueType else { return nil }
        return convertedValueOrDefault(path) { SettingNumberParser.integer($0, unit: unit) }.map { Int(clamping: $0) }
    }

    func list(_ path: String) -> [String]? { value(path).flatMap(Setting.stringList) }
    func lines(_ path: String) -> [String]? { value(path)?.array?.map(\.pythonText) }
    func mapping(_ path: String) -> JSONObject { value(path)?.object ?? JSONObject() }
    func commandLineOptions(_ path: String) -> [CommandLineToolOption] {
        value(path).flatMap(CommandLineToolOption.read) ?? []
    }

    func stringPairs(in path: String) -> [(name: String, value: String)] {
        mapping(path).pairs.map { ($0.key, $0.value.pythonText) }
    }

    func address(_ path: String) -> Endpoint? {
        guard let text = text(path) else { return nil }
        let port: Int?
        switch declarationsByPath[path]?.valueType {
        case .address(let defaultPort): port = defaultPort
        case .hostListWithPort(let defaultPort): port = defaultPort
        default: return nil
        }
        return HostPortParser.split(text, defaultPort: port).map { Endpoint(host: $0.host, port: $0.port) }
    }

    func credentials(_ section: String) -> Credentials? {
        guard let username = nonEmptyText("\(section).username"), let password = text("\(section).password") else {
            return nil
        }
        return Credentials(username: username, password: password)
    }
}
