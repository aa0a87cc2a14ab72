// Converts PATRONI_* environment variables into a configuration tree.

import PatroniClusterModel
import PatroniSupport

/// Reads settings from environment variables.
struct EnvironmentReader {
    static let prefix = "PATRONI_"

    private let variables: [String: String]
    private(set) var settingsTree = JSONObject()
    /// One warning for each value that could not be used (CFG-046).
    private(set) var warnings: [String] = []

    /// Reads the settings in `environment`, treating empty variables as unset. `file` is the content of the
    /// configuration file. DCS credentials from the environment apply only if `file` or another variable defines that
    /// DCS section.
    init(_ environment: [String: String], beside file: JSONObject = [:]) {
        variables = environment.filter {
            !$0.value.isEmpty && !KubernetesServiceVariable.matches(name: $0.key, value: $0.value)
        }
        readDeclaredSettings()
        readUndeclaredVariables()
        for section in Self.sectionsWithCredentials { readDCSCredentials(section, beside: file) }
        warnAboutMisspelledNames()
        warnAboutStrayCharacters()
    }

    /// The DCS sections that accept a username and password from the environment. These credentials are read after all
    /// other variables (CFG-513).
    private static let sectionsWithCredentials = ["etcd", "etcd3"]
    private static let credentialPaths = Set(sectionsWithCredentials.flatMap { ["\($0).username", "\($0).password"] })
    private static let declaredVariableNames = Set(Schema.localSettings.flatMap(\.environmentVariables))

    /// Returns whether `name` is a configuration variable, which the agent reads and then removes from the environment.
    /// Other `PATRONI_*` variables are left for scripts (CFG-032).
    static func isAgentVariable(_ name: String) -> Bool {
        guard name.hasPrefix(prefix) else { return false }
        let variable = String(name.dropFirst(prefix.count))
        return variable == "CONFIGURATION" || declaredVariableNames.contains(variable)
            || splitIntoSectionAndKey(variable) != nil
            || sectionsWithCredentials.contains {
                ["\($0)_username", "\($0)_password"].contains { $0.uppercased() == variable }
            }
    }

    /// Warns about misspelled names. Scripts can have variables with the same prefix, so only names very similar to a
    /// known one are reported.
    private mutating func warnAboutMisspelledNames() {
        for name in variables.keys.sorted() where name.hasPrefix(Self.prefix) && !Self.isAgentVariable(name) {
            let variable = String(name.dropFirst(Self.prefix.count))
            if let meant = KnownSettingNames.mostSimilar(
                to: variable, among: Self.declaredVariableNames, maximumDistance: variable.count < 8 ? 1 : 2)
            {
                warnings.append(
                    """
                    unrecognized environment variable "\(name)" is ignored. HINT: Did you mean \
                    "\(Self.prefix)\(meant)"?
                    """
                )
            } else if let path = Self.settingsWithoutVariable[variable] {
                warnings.append("unrecognized environment variable \"\(name)\" is ignored. HINT: Set \(path).")
            }
        }
    }

    /// Settings that have no environment variable, keyed by the variable name that a user would expect.
    private static let settingsWithoutVariable: [String: String] = {
        func name(_ setting: Setting) -> String { setting.path.replacing(".", with: "_").uppercased() }
        let shared = Schema.dynamicSettings.map {
            (name($0), "\"\($0.path)\" in the dynamic configuration with \"patronictl edit-config\"")
        }
        let local = Schema.localSettings.map { (name($0), "\"\($0.path)\" in the local configuration file") }
        return Dictionary(shared + local) { $1 }
    }()

    /// The variables whose values are plain text rather than YAML, so that whitespace and quotes become part of the
    /// value.
    private static let plainTextVariables = Set(
        Schema.localSettings.filter { setting in
            switch setting.valueType {
            case .text, .choice, .address, .hostListWithPort, .boolean: true
            case .integer, .list, .lines, .mapping, .listOfMappings, .commandLineOptions, .textOrList, .anything: false
            }
        }.flatMap(\.environmentVariables))

    /// Warns about quotes, comments and Windows line endings in variable values. They end up in a value when `docker
    /// run --env-file` or a script reads the lines of a file literally. As in Patroni, the values are not corrected.
    private mutating func warnAboutStrayCharacters() {
        for name in variables.keys.sorted() where name.hasPrefix(Self.prefix) {
            guard Self.plainTextVariables.contains(String(name.dropFirst(Self.prefix.count))),
                let text = variables[name],
                let last = text.last
            else { continue }
            let isSecret = SecretNames.isSecret(name)
            let what: String
            if text.count > 1, last == "\"" || last == "'", text.first == last {
                what = "quotes"
            } else if last.isWhitespace, !isSecret {
                what = last.isNewline ? "a trailing newline" : "trailing whitespace"
            } else if text.contains(" #"), !isSecret {
                what = "a comment"
            } else {
                continue
            }
            warnings.append(
                """
                the value of environment variable "\(name)" includes \(what), which the agent treats as part of the \
                value. HINT: Check the environment file. Tools such as "docker run --env-file" do not strip quotes, \
                comments or whitespace.
                """
            )
        }
    }

    private func variable(_ name: String) -> String? { variables[Self.prefix + name] }

    private mutating func set(_ keys: [String], _ value: JSON) {
        var patch = value
        for key in keys.reversed() { patch = .object([key: patch]) }
        if let object = patch.object { settingsTree.apply(patch: object) }
    }

    private mutating func readDeclaredSettings() {
        for setting in Schema.localSettings where !Self.credentialPaths.contains(setting.path) {
            guard let name = setting.environmentVariables.first(where: { variable($0) != nil }),
                let text = variable(name)
            else { continue }
            let complaints = warnings.count
            if let value = convert(text, for: setting, variable: name) {
                set(setting.pathComponents, value)
            } else if warnings.count > complaints, setting.path.hasPrefix("restapi.allowlist") {
                // Keep the text of an invalid allowlist as its value, because ignoring the allowlist would admit every
                // client.
                set(setting.pathComponents, .string(text))
            }
        }
    }

    private mutating func convert(_ text: String, for setting: Setting, variable: String) -> JSON? {
        switch setting.valueType {
        case .boolean: return parseBoolean(text, variable: variable)
        case .integer: return parseInteger(text, variable: variable)
        case .list, .lines, .commandLineOptions, .listOfMappings: return parseList(text, variable: variable)
        case .mapping: return parseMapping(text, variable: variable)
        case .textOrList where !text.contains("%("): return parseList(text, variable: variable)
        // The agent accepts any value for this setting, but `--validate-config` requires an integer (CFG-352).
        case .anything where setting.path == "restapi.thread_pool_size": return parseInteger(text, variable: variable)
        case .text, .choice, .address, .hostListWithPort, .textOrList, .anything: return .string(text)
        }
    }

    private mutating func parseInteger(_ text: String, variable: String) -> JSON? {
        if let number = SettingNumberParser.integer(text) { return .int(number) }
        warnings.append(
            """
            ignoring invalid value "\(text)" for environment variable "\(Self.prefix)\(variable)": expected an \
            integer
            """
        )
        return nil
    }

    private mutating func parseBoolean(_ text: String, variable: String) -> JSON? {
        if let value = Tags.parseBoolean(.string(text)) { return .bool(value) }
        warnings.append(
            """
            ignoring invalid value "\(text)" for environment variable "\(Self.prefix)\(variable)": expected true \
            or false
            """
        )
        return nil
    }

    /// Parses `one,two`, `'one','two'` or a YAML list (CFG-044).
    private mutating func parseList(_ text: String, variable: String) -> JSON? {
        let isYAML = text.trimmed.hasPrefix("-") || text.contains("[")
        return parseYAML(isYAML ? text : "[\(text)]", variable: variable)
    }

    /// Parses `a: 1, b: 2` or a YAML mapping (CFG-045).
    private mutating func parseMapping(_ text: String, variable: String) -> JSON? {
        parseYAML(text.trimmed.hasPrefix("{") ? text : "{\(text)}", variable: variable)
    }

    private mutating func parseYAML(_ text: String, variable: String) -> JSON? {
        do throws(YAMLError) {
            let value = try YAML.parse(text, source: Self.prefix + variable)
            if value.isFalsy { return nil }
            return value
        } catch {
            warnings.append("ignoring environment variable with invalid YAML: \(error)")
            return nil
        }
    }

    // MARK: Sections that only Patroni has, derived from the variable name (CFG-493 to CFG-512)

    private enum VariableValueType { case text, number, list, table, flag }

    private static let valueTypesByNameSuffix: [String: VariableValueType] = [
        "AUTH_DATA": .table, "BOOTSTRAP_LABELS": .table, "BYPASS_API_SERVICE": .flag, "CACERT": .text, "CERT": .text,
        "CHECKS": .list, "CONSISTENCY": .text, "CONTEXT": .text, "DATABASE": .text, "DC": .text,
        "FOLLOWER_LABEL_VALUE": .text, "GROUP": .text, "HOST": .text, "HOSTS": .list, "KEY": .text,
        "KEY_PASSWORD": .text, "LABELS": .table, "LEADER_LABEL_VALUE": .text, "NAMESPACE": .text, "POD_IP": .text,
        "PORT": .number, "PORTS": .list, "PROTOCOL": .text, "PROXY": .text, "REGISTER_SERVICE": .flag,
        "RETRIABLE_HTTP_CODES": .list, "ROLE_LABEL": .text, "SCOPE_LABEL": .text, "SERVICE_CHECK_INTERVAL": .text,
        "SERVICE_CHECK_TLS_SERVER_NAME": .text, "SERVICE_TAGS": .list, "SET_ACLS": .table, "SRV": .text,
        "SRV_SUFFIX": .text, "STANDBY_LEADER_LABEL_VALUE": .text, "TMP_ROLE_LABEL": .text, "TOKEN": .text, "URL": .text,
        "USE_ENDPOINTS": .flag, "USE_PROXIES": .flag, "USE_SSL": .text, "VERIFY": .flag,
    ]

    /// Splits `CONSUL_HOST` into the section `consul` and the key `host`. Returns nil if the name has no known form.
    private static func splitIntoSectionAndKey(_ variable: String) -> (
        section: String, suffix: String, conversion: VariableValueType
    )? {
        let parts = variable.split(separator: "_", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2, !parts[0].isEmpty else { return nil }
        let conversion =
            parts[0] == "RAFT" ? raftValueTypesByNameSuffix[parts[1]] : valueTypesByNameSuffix[parts[1]]
        return conversion.map { (parts[0].lowercased(), parts[1].lowercased(), $0) }
    }

    private static let raftValueTypesByNameSuffix: [String: VariableValueType] = [
        "SELF_ADDR": .text, "BIND_ADDR": .text, "DATA_DIR": .text, "PASSWORD": .text, "PARTNER_ADDRS": .list,
    ]

    private mutating func readUndeclaredVariables() {
        for name in variables.keys.sorted() where name.hasPrefix(Self.prefix) {
            let variable = String(name.dropFirst(Self.prefix.count))
            guard !Self.declaredVariableNames.contains(variable),
                let (section, suffix, conversion) = Self.splitIntoSectionAndKey(variable),
                section != "citus", let text = variables[name]
            else { continue }
            let value: JSON?
            switch conversion {
            case .text: value = .string(text)
            case .number: value = parseInteger(text, variable: variable)
            case .list: value = parseList(text, variable: variable)
            case .table: value = parseMapping(text, variable: variable)
            case .flag: value = parseBoolean(text, variable: variable)
            }
            if let value { set([section, suffix], value) }
        }
    }

    /// Reads the DCS username and password from the environment. They are used only if another variable or the file
    /// already defines the DCS section, so credentials alone do not create a section (CFG-513).
    private mutating func readDCSCredentials(_ section: String, beside file: JSONObject) {
        guard settingsTree[section]?.object != nil || file[section]?.object?.isEmpty == false else { return }
        for key in ["username", "password"] {
            if let text = variable("\(section)_\(key)".uppercased()) { set([section, key], .string(text)) }
        }
    }
}
