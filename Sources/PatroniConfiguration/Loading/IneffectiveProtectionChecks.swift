// Detects well-formed configurations that would leave the member unprotected. The agent rejects them at startup and on
// reload.

import PatroniSupport

/// Checks for settings that appear to enable access control, a watchdog or a restore from backup, but would silently
/// have no effect.
enum IneffectiveProtectionChecks {
    /// Returns one line for each problem, with its remedy.
    static func problems(in tree: JSONObject) -> [String] {
        incompleteCredentials(in: tree) + misspelledAccessControls(in: tree)
            + [
                clientVerificationWithoutTLS(in: tree), bootstrapMethodWithoutCommand(in: tree),
                unusableWatchdog(in: tree),
            ].compactMap(\.self)
    }

    /// Reports `authentication` sections whose username or password is missing, misspelled or null, for example because
    /// of an undefined template variable, or still the sample's placeholder. Incomplete credentials would protect nothing.
    static func incompleteCredentials(in tree: JSONObject) -> [String] {
        ["restapi", "ctl"].compactMap { section in
            let path = "\(section).authentication"
            guard let login = tree[section]?.object?["authentication"] else { return nil }
            let missing = ["username", "password"].filter { key in
                guard let value = login[key], !value.isNull else { return true }
                return value.string?.isEmpty == true || value.string == PostgresUser.placeholder
            }
            if missing.isEmpty { return nil }
            let names = missing.map { "\"\(path).\($0)\"" }.joined(separator: " and ")
            let hasPlaceholder = missing.contains { login[$0]?.string == PostgresUser.placeholder }
            let problem = hasPlaceholder ? "no value other than \(PostgresUser.placeholder)" : "no value"
            return """
                incomplete REST API credentials: \(names) \(missing.count == 1 ? "has" : "have") \(problem). HINT: \
                Set both the username and the password, or remove "\(path)".
                """
        }
    }

    /// Reports misspelled access control settings in `restapi` as errors. An unknown name normally causes only a
    /// warning, but ignoring one of these settings would admit every client.
    private static func misspelledAccessControls(in tree: JSONObject) -> [String] {
        let guards = ["authentication", "allowlist", "allowlist_include_members", "verify_client"]
        guard let section = tree["restapi"]?.object else { return [] }
        return Schema.localNames.unknownNames(in: ["restapi": .object(section)], methods: []).compactMap { stranger in
            guard let meant = stranger.mostSimilarValidName, guards.contains(meant), section[meant] == nil else {
                return nil
            }
            return """
                unrecognized setting "\(stranger.path)": if this is a misspelled security setting, ignoring it could \
                leave the REST API unprotected. HINT: Did you mean "restapi.\(meant)"?
                """
        }
    }

    /// Reports `verify_client` without TLS, which has no effect because clients send no certificate over plain HTTP. It
    /// is not reported if a password or an allowlist also protects the API.
    private static func clientVerificationWithoutTLS(in tree: JSONObject) -> String? {
        let reader = SettingsReader(tree)
        let mode = reader.text("restapi.verify_client")?.lowercased() ?? "none"
        guard mode != "none", let listen = reader.address("restapi.listen"),
            RestAPISettings(reader, listen: listen).hasNoAccessControl
        else { return nil }
        return """
            setting "restapi.verify_client" is "\(mode)", but "restapi.certfile" is not set: client certificates \
            require HTTPS, so the REST API would be unprotected. HINT: Set "restapi.certfile", or remove \
            "restapi.verify_client".
            """
    }

    /// Reports a custom bootstrap method that has no command. A custom method indicates a restore, so the agent must
    /// not create an empty cluster instead (CFG-124).
    private static func bootstrapMethodWithoutCommand(in tree: JSONObject) -> String? {
        guard let method = SettingsReader(tree).nonEmptyText("bootstrap.method"), method != "initdb" else { return nil }
        if tree.value("bootstrap")?[method]?["command"]?.string?.isEmpty == false { return nil }
        return """
            setting "bootstrap.method" is "\(method)", but "bootstrap.\(method).command" is not set. HINT: Set the \
            command, or remove "bootstrap.method" to create an empty cluster with initdb.
            """
    }

    /// A required watchdog that cannot work is rejected, as in Patroni (HA-009, HA-300).
    private static func unusableWatchdog(in tree: JSONObject) -> String? {
        let watchdog = WatchdogSettings(SettingsReader(tree))
        guard watchdog.mode == .required, case .unknown(let driver) = watchdog.driver else { return nil }
        return """
            unrecognized value "\(driver)" for setting "watchdog.driver": the watchdog cannot be used, but \
            "watchdog.mode" is "required". HINT: Remove "watchdog.driver".
            """
    }
}
