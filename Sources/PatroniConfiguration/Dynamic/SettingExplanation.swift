// Explains where the value of a setting comes from and which other sources set it. Performs no I/O: the agent passes in
// all sources.

import PatroniClusterModel
import PatroniSupport

/// All sources that can set a value on one member.
package struct SettingSources: Sendable {
    /// The dynamic configuration that the member has applied.
    package var dynamic: JSONObject
    /// The local configuration file, without environment variables.
    package var file: JSONObject
    package var environment: JSONObject
    /// The dynamic configuration that is currently in the DCS. It differs from `dynamic` if the member has rejected it.
    package var dynamicInDCS: JSONObject?
    /// The local configuration that the member has applied, including environment variables. The file might have
    /// changed since.
    package var appliedLocalConfiguration: JSONObject?
    /// The parameter as PostgreSQL reports it, if PostgreSQL is running and recognizes the name.
    package var runningParameter: ParameterReading?
    /// The member's current role, which selects a section such as `postgresql.parameters_replica`.
    package var role: ServerRole?

    package init(
        dynamic: JSONObject, file: JSONObject, environment: JSONObject, runningParameter: ParameterReading? = nil
    ) {
        self.dynamic = dynamic
        self.file = LegacyConfigurationSyntax.convertedToCurrentSyntax(file)
        self.environment = environment
        self.runningParameter = runningParameter
    }
}

package struct SettingExplanation: Sendable, Hashable {
    /// One source that sets the value.
    package struct Layer: Sendable, Hashable {
        package enum Precedence: String, Sendable, Hashable {
            case effective = "counts", overridden = "shadowed"
            /// A value from this source never takes effect.
            case ignored
        }

        package var origin: String
        package var value: String
        package var precedence: Precedence
    }

    package var name: String
    /// The effective value, or nil if none is set.
    package var value: String?
    /// The sources in descending order of precedence.
    package var layers: [Layer]
    /// A sentence that states how to apply a change to the setting, for example by a reload or a restart.
    package var changeRequirement: String
    package var notes: [String] = []
    /// Whether the value of the effective layer will replace ``value`` only when PostgreSQL is restarted.
    package var isPendingRestart = false

    /// Returns the name of the PostgreSQL parameter, or nil if `name` is a Patroni setting.
    package static func postgresParameterName(from name: String) -> String? {
        let prefix = "postgresql.parameters."
        if name.hasPrefix(prefix) { return String(name.dropFirst(prefix.count)) }
        return declaration(name) == nil ? name : nil
    }

    static func declaration(_ name: String) -> Setting? {
        Schema.dynamicSettingsByPath[name] ?? Schema.localSettingsByPath[name]
    }

    /// Fails if the name is unknown.
    package init?(_ name: String, _ sources: SettingSources) {
        if let setting = Self.declaration(name) {
            self.init(setting, sources)
        } else if let parameter = Self.postgresParameterName(from: name),
            let found = Self(parameter: parameter, sources) ?? Self(unknown: parameter, sources)
        {
            self = found
        } else {
            return nil
        }
    }

    /// The known name that is most similar to a misspelt one.
    package static func mostSimilarKnownName(to name: String) -> String? {
        KnownSettingNames.mostSimilar(
            to: name,
            among: Schema.parameterNames.union(Schema.dynamicSettingsByPath.keys).union(Schema.localSettingsByPath.keys)
        )
    }

    /// The effective source, if it takes precedence over the dynamic configuration.
    package var originOverridingDynamicConfiguration: String? {
        guard let origin = layers.first(where: { $0.precedence == .effective })?.origin else { return nil }
        return ["ALTER SYSTEM", "PATRONI_", Self.localFileOriginLabel].contains(where: origin.hasPrefix) ? origin : nil
    }

    package var json: JSONObject {
        var json: JSONObject = [
            "name": .string(name), "value": JSON(value), "change": .string(changeRequirement),
            "layers": .array(
                layers.map {
                    ["from": .string($0.origin), "value": .string($0.value), "weight": .string($0.precedence.rawValue)]
                }
            ),
            "notes": .array(notes.map(JSON.string)),
        ]
        if isPendingRestart { json["pending_restart"] = true }
        return json
    }

    package init?(json: JSON) {
        guard let name = json["name"]?.string, let layers = json["layers"]?.array else { return nil }
        self.name = name
        value = json["value"]?.string
        changeRequirement = json["change"]?.string ?? ""
        notes = (json["notes"]?.array ?? []).compactMap(\.string)
        isPendingRestart = json["pending_restart"] == true
        self.layers = layers.compactMap { layer in
            guard let origin = layer["from"]?.string, let value = layer["value"]?.string,
                let weight = layer["weight"]?.string.flatMap(Layer.Precedence.init)
            else { return nil }
            return Layer(origin: origin, value: value, precedence: weight)
        }
    }
}

// MARK: Patroni settings

extension SettingExplanation {
    private static let environmentOriginLabel = "environment variable"
    static let localFileOriginLabel = "local configuration file"
    static let dynamicOriginLabel = "dynamic configuration"
    private static let defaultOriginLabel = "default"
    private static let agentOriginLabel = "set by the agent"
    private static let previousFileOriginLabel = "previous local configuration"
    private static let rejectedDynamicOriginLabel = "rejected dynamic configuration"

    private init(_ setting: Setting, _ sources: SettingSources) {
        let name = setting.path
        let isShared = setting.allowedIn != .local
        let isLocal = Schema.localSettingsByPath[name] != nil
        // The dynamic configuration can contain PostgreSQL settings for all members.
        let mayBeShared =
            isShared
            || setting.pathComponents[0] == "postgresql"
                && !Schema.localOnlyPostgresKeys.contains(setting.pathComponents[1])
        let faults = ValueProblems(setting, sources)
        var candidates: [(String, JSON?, Bool)] = []
        let variables = setting.environmentVariables.map { "PATRONI_\($0)" }.first ?? Self.environmentOriginLabel
        candidates.append((variables, sources.environment.value(name), isLocal))
        candidates.append(
            (Self.localFileOriginLabel, sources.file.value(name), isLocal && faults.localFileRejectionMessage == nil))
        if faults.localFileRejectionMessage != nil {
            candidates.append((Self.previousFileOriginLabel, sources.appliedLocalConfiguration?.value(name), isLocal))
        }
        if mayBeShared {
            if faults.dynamicConfigurationRejection != nil {
                candidates.append((Self.rejectedDynamicOriginLabel, sources.dynamicInDCS?.value(name), false))
            }
            candidates.append((Self.agentOriginLabel, faults.correctedValue, true))
        }
        candidates.append(
            (
                Self.dynamicOriginLabel, sources.dynamic.value(name),
                mayBeShared && faults.dynamicValueRejectionMessage == nil
            ))
        candidates.append((Self.defaultOriginLabel, setting.defaultValue, true))
        self.name = name
        layers = Self.layersWithPrecedence(
            candidates.map { origin, value, canApply in
                (origin, value.map { Self.redactedText(of: $0, forSetting: name) }, canApply)
            })
        value = layers.first { $0.precedence == .effective }?.value
        changeRequirement = Self.changeDescription(for: setting.changeAppliedAt, isShared: isShared && !isLocal)
        notes = (isLocal ? [faults.localFileRejectionMessage] : []).compactMap(\.self)
        if mayBeShared {
            notes +=
                [faults.dynamicConfigurationRejection, faults.dynamicValueRejectionMessage].compactMap(\.self)
                + faults.correctionReasons
        }
    }

    /// Marks each source as effective, overridden or ignored. The first source that is allowed to set the value is
    /// effective.
    private static func layersWithPrecedence(_ candidates: [(String, String?, Bool)]) -> [Layer] {
        var isDecided = false
        return candidates.compactMap { origin, value, canApply in
            guard let value else { return nil }
            defer { isDecided = isDecided || canApply }
            return Layer(
                origin: origin, value: value, precedence: !canApply ? .ignored : isDecided ? .overridden : .effective)
        }
    }

    private static func changeDescription(for effect: Setting.ChangeAppliedAt, isShared: Bool) -> String {
        switch effect {
        case .nextCycle:
            "A change made with \"patronictl edit-config\" takes effect within loop_wait, without a reload or restart."
        case .reload:
            isShared
                ? """
                A change made with "patronictl edit-config" takes effect within loop_wait. The agents reload \
                automatically.
                """
                : "A change requires a reload (\"patronictl reload\")."
        case .agentRestart: "A change requires a restart of the agent."
        case .bootstrap: "This setting is used only when a new cluster is bootstrapped."
        case .postgresRestart: "A change requires a restart of PostgreSQL (\"patronictl restart\")."
        }
    }

    /// Formats a value for display and hides secrets.
    static func redactedText(of value: JSON, forSetting name: String) -> String {
        if SecretNames.appear(in: name) { return "***" }
        return Redaction.redactText(value.string ?? value.text())
    }
}

// MARK: PostgreSQL parameters

extension SettingExplanation {
    private init?(parameter: String, _ sources: SettingSources) {
        let running = sources.runningParameter
        let (own, shared) = (
            Self.configuredValue(parameter, in: sources.file), Self.configuredValue(parameter, in: sources.dynamic)
        )
        let byRole = Self.roleValue(parameter, sources)
        if own == nil, shared == nil, byRole == nil, running == nil { return nil }
        if running?.isKnownToServer == false { return nil }
        let isControlled = AgentControlledParameter.isControlled(parameter)
        let isOnCommandLine = running?.source == "command line"
        func entry(_ name: String) -> String? {
            running?.configurationFileEntries.last { $0.file.hasSuffix(name) }?.value
        }
        let system = entry("/postgresql.auto.conf")
        // Entries that come from neither the agent's files nor ALTER SYSTEM are maintained by the administrator.
        let others = (running?.configurationFileEntries ?? []).filter { other in
            !other.file.hasSuffix("/postgresql.auto.conf") && !other.file.hasSuffix("/postgresql.conf")
        }
        // The agent derives these three parameters from the settings `postgresql.listen` and `scope`.
        let isDerivedByAgent = ["listen_addresses", "port", "cluster_name"].contains(parameter.lowercased())
        let isRead = sources.appliedLocalConfiguration.map { Self.configuredValue(parameter, in: $0) == own } ?? true
        let outcome: ParameterOutcome
        if isControlled {
            outcome = isDerivedByAgent ? .applied : ParameterOutcome(controlled: parameter, shared)
        } else if running == nil || isOnCommandLine || !isRead {
            // PostgreSQL is unreachable, or the file has changed since the member read it.
            outcome = .applied
        } else {
            let hasOthers = others.contains { !$0.file.hasSuffix(".base.conf") }
            outcome = ParameterOutcome(
                byRole?.value ?? own ?? shared, written: entry("/postgresql.conf"), hasOthers: hasOthers)
        }
        let isTaken = outcome == .applied
        let byAgent =
            isDerivedByAgent || isControlled && (shared == nil || !isTaken)
            || (own == nil && shared == nil && byRole == nil || !isTaken) && entry("/postgresql.conf") != nil
        let written = isOnCommandLine ? running?.value : entry("/postgresql.conf")
        var layers: [(String, String?, Bool)] = [
            ("ALTER SYSTEM", system, !isOnCommandLine),
            (
                byRole?.origin ?? "", byRole.map { Self.redactedText(of: $0.value, forSetting: parameter) },
                !isControlled && isTaken
            ),
            (
                Self.localFileOriginLabel, own.map { Self.redactedText(of: $0, forSetting: parameter) },
                !isControlled && isTaken
            ),
            (
                Self.dynamicOriginLabel, shared.map { Self.redactedText(of: $0, forSetting: parameter) },
                !isDerivedByAgent && isTaken
            ),
            (Self.agentOriginLabel, byAgent ? written : nil, true),
        ]
        layers += others.reversed().map { ($0.file, $0.value, true) }
        layers.append(("PostgreSQL default", running?.defaultValue, true))
        name = running?.name ?? parameter
        self.layers = Self.layersWithPrecedence(
            layers.map { origin, value, canApply in (origin, value.map(Redaction.redactText), canApply) })
        value =
            running.map { Redaction.redactText($0.value) } ?? self.layers.first { $0.precedence == .effective }?.value
        changeRequirement = Self.changeDescription(forContext: running?.context)
        isPendingRestart = running?.isPendingRestart ?? false
        notes =
            [outcome.reason].compactMap(\.self)
            + Self.parameterNotes(isControlled: isControlled && !isDerivedByAgent, running: running)
    }

    /// Returns the value for the member's role. A local section replaces the whole dynamic one (NEXT-056).
    private static func roleValue(_ parameter: String, _ sources: SettingSources) -> (origin: String, value: JSON)? {
        guard let key = sources.role?.variant(of: "parameters") else { return nil }
        let isLocal = sources.file.value("postgresql.\(key)") != nil
        return configuredValue(parameter, in: isLocal ? sources.file : sources.dynamic, key: key).map {
            ("\(isLocal ? localFileOriginLabel : dynamicOriginLabel) (\(key))", $0)
        }
    }

    static func configuredValue(_ parameter: String, in tree: JSONObject, key: String = "parameters") -> JSON? {
        let all = tree.value("postgresql.\(key)")?.object ?? [:]
        return all.pairs.first { $0.key.lowercased() == parameter.lowercased() }?.value
    }

    private static func changeDescription(forContext context: String?) -> String {
        switch context {
        case nil: "Could not determine whether a change requires a restart, because PostgreSQL is not responding."
        case "postmaster": "A change requires a restart of PostgreSQL (\"patronictl restart\")."
        case "internal": "This parameter cannot be changed."
        case "backend", "superuser-backend": "A change requires a reload, and applies only to new connections."
        default: "A change requires a reload, which the agents perform automatically after \"patronictl edit-config\"."
        }
    }

    private static func parameterNotes(isControlled: Bool, running: ParameterReading?) -> [String] {
        var notes: [String] = []
        if isControlled {
            notes.append(
                "This parameter must be the same on all members, so it can be set only in the dynamic configuration.")
        }
        if let running {
            if running.isPendingRestart {
                notes.append("A new value is pending and takes effect when PostgreSQL is restarted.")
            }
            notes += running.roleAndDatabaseOverrides.map { "Overridden for \(Redaction.redactText($0))" }
        }
        return notes
    }
}
