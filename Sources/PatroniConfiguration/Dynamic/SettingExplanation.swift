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
    package var stored: JSONObject?
    /// The local configuration that the member has applied, including environment variables. The file might have
    /// changed since.
    package var appliedLocal: JSONObject?
    /// The parameter as PostgreSQL reports it, if PostgreSQL is running and recognizes the name.
    package var running: ParameterReading?

    package init(dynamic: JSONObject, file: JSONObject, environment: JSONObject, running: ParameterReading? = nil) {
        self.dynamic = dynamic
        self.file = LegacyForms.rewritten(file)
        self.environment = environment
        self.running = running
    }
}

package struct SettingExplanation: Sendable, Hashable {
    /// One source that sets the value.
    package struct Layer: Sendable, Hashable {
        package enum Precedence: String, Sendable, Hashable {
            case counts, shadowed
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
    /// A sentence that states what a change requires, such as a reload or a restart.
    package var changeRequirement: String
    package var notes: [String] = []

    /// Returns the name of the PostgreSQL parameter, or nil if `name` is a Patroni setting.
    package static func parameter(_ name: String) -> String? {
        let prefix = "postgresql.parameters."
        if name.hasPrefix(prefix) { return String(name.dropFirst(prefix.count)) }
        return setting(name) == nil ? name : nil
    }

    static func setting(_ name: String) -> Setting? { Schema.dynamicByPath[name] ?? Schema.localByPath[name] }

    /// Fails if the name is unknown.
    package init?(_ name: String, _ sources: SettingSources) {
        if let setting = Self.setting(name) {
            self.init(setting, sources)
        } else if let parameter = Self.parameter(name),
            let found = Self(parameter: parameter, sources) ?? Self(unknown: parameter, sources)
        {
            self = found
        } else {
            return nil
        }
    }

    /// The known name that is most similar to a misspelt one.
    package static func nearest(to name: String) -> String? {
        KnownNames.nearest(
            to: name, among: Schema.parameterNames.union(Schema.dynamicByPath.keys).union(Schema.localByPath.keys))
    }

    package var json: JSONObject {
        [
            "name": .string(name), "value": JSON(value), "change": .string(changeRequirement),
            "layers": .array(
                layers.map {
                    ["from": .string($0.origin), "value": .string($0.value), "weight": .string($0.precedence.rawValue)]
                }
            ),
            "notes": .array(notes.map(JSON.string)),
        ]
    }

    package init?(json: JSON) {
        guard let name = json["name"]?.string, let layers = json["layers"]?.array else { return nil }
        self.name = name
        value = json["value"]?.string
        changeRequirement = json["change"]?.string ?? ""
        notes = (json["notes"]?.array ?? []).compactMap(\.string)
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
    private static let environmentOrigin = "a variable of the agent"
    static let fileOrigin = "the member's own file"
    static let dynamicOrigin = "what the cluster shares"
    private static let defaultOrigin = "default"
    private static let agentOrigin = "patroni itself"
    private static let previousFileOrigin = "the file as it was read before"
    private static let rejectedDynamicOrigin = "the store's new settings"

    private init(_ setting: Setting, _ sources: SettingSources) {
        let name = setting.path
        let isShared = setting.location != .local
        let isLocal = Schema.localByPath[name] != nil
        // The dynamic configuration can contain PostgreSQL settings for all members.
        let mayBeShared =
            isShared
            || setting.pathComponents[0] == "postgresql"
                && !Schema.localOnlyPostgres.contains(setting.pathComponents[1])
        let faults = ValueProblems(setting, sources)
        var candidates: [(String, JSON?, Bool)] = []
        let variables = setting.environmentVariables.map { "PATRONI_\($0)" }.first ?? Self.environmentOrigin
        candidates.append((variables, sources.environment.value(name), isLocal))
        candidates.append((Self.fileOrigin, sources.file.value(name), isLocal && faults.fileRejection == nil))
        if faults.fileRejection != nil {
            candidates.append((Self.previousFileOrigin, sources.appliedLocal?.value(name), isLocal))
        }
        if mayBeShared {
            if faults.dynamicConfigurationRejection != nil {
                candidates.append((Self.rejectedDynamicOrigin, sources.stored?.value(name), false))
            }
            candidates.append((Self.agentOrigin, faults.correctedValue, true))
        }
        candidates.append(
            (Self.dynamicOrigin, sources.dynamic.value(name), mayBeShared && faults.dynamicValueRejection == nil))
        candidates.append((Self.defaultOrigin, setting.defaultValue, true))
        self.name = name
        layers = Self.ranked(
            candidates.map { origin, value, canApply in (origin, value.map { Self.displayValue($0, name) }, canApply) })
        value = layers.first { $0.precedence == .counts }?.value
        changeRequirement = Self.changeDescription(for: setting.effect, isShared: isShared && !isLocal)
        notes = (isLocal ? [faults.fileRejection] : []).compactMap(\.self)
        if mayBeShared {
            notes +=
                [faults.dynamicConfigurationRejection, faults.dynamicValueRejection].compactMap(\.self)
                + faults.corrections
        }
    }

    /// Ranks the sources. The first one that is allowed to set the value wins.
    private static func ranked(_ candidates: [(String, String?, Bool)]) -> [Layer] {
        var isDecided = false
        return candidates.compactMap { origin, value, canApply in
            guard let value else { return nil }
            defer { isDecided = isDecided || canApply }
            return Layer(
                origin: origin, value: value, precedence: !canApply ? .ignored : isDecided ? .shadowed : .counts)
        }
    }

    private static func changeDescription(for effect: Setting.ChangeEffect, isShared: Bool) -> String {
        switch effect {
        case .nextCycle: "A change (patronictl edit-config) counts within loop_wait, without a reload or a restart."
        case .reload:
            isShared
                ? "A change (patronictl edit-config) counts within loop_wait: the agents reload by themselves."
                : "A change needs a reload (patronictl reload)."
        case .agentRestart: "A change needs a restart of the agent."
        case .bootstrap: "It counts only while a new cluster is made."
        case .postgresRestart: "A change needs a restart of PostgreSQL (patronictl restart)."
        }
    }

    /// Formats a value for display and hides secrets.
    static func displayValue(_ value: JSON, _ name: String) -> String {
        if name.hasSuffix("password") || name.hasSuffix("token") || name.contains("authentication") { return "***" }
        return Redaction.redactText(value.string ?? value.text())
    }
}

// MARK: PostgreSQL parameters

extension SettingExplanation {
    private init?(parameter: String, _ sources: SettingSources) {
        let running = sources.running
        let (own, shared) = (
            Self.configuredValue(parameter, in: sources.file), Self.configuredValue(parameter, in: sources.dynamic)
        )
        if own == nil, shared == nil, running == nil { return nil }
        if running?.isKnown == false { return nil }
        let isControlled = ControlledParameter.isControlled(parameter)
        let isOnCommandLine = running?.source == "command line"
        func entry(_ name: String) -> String? { running?.entries.last { $0.file.hasSuffix(name) }?.value }
        let system = entry("/postgresql.auto.conf")
        // Entries that come from neither the agent's files nor ALTER SYSTEM are maintained by the administrator.
        let others = (running?.entries ?? []).filter { other in
            !other.file.hasSuffix("/postgresql.auto.conf") && !other.file.hasSuffix("/postgresql.conf")
        }
        // The agent derives these three parameters from the settings `postgresql.listen` and `scope`.
        let isDerivedByAgent = ["listen_addresses", "port", "cluster_name"].contains(parameter.lowercased())
        let isRead = sources.appliedLocal.map { Self.configuredValue(parameter, in: $0) == own } ?? true
        let outcome: ParameterOutcome
        if isControlled {
            outcome = isDerivedByAgent ? .applied : ParameterOutcome(controlled: parameter, shared)
        } else if running == nil || isOnCommandLine || !isRead {
            // PostgreSQL is unreachable, or the file has changed since the member read it.
            outcome = .applied
        } else {
            let hasOthers = others.contains { !$0.file.hasSuffix(".base.conf") }
            outcome = ParameterOutcome(own ?? shared, written: entry("/postgresql.conf"), hasOthers: hasOthers)
        }
        let isTaken = outcome == .applied
        let byAgent =
            isDerivedByAgent || isControlled && (shared == nil || !isTaken)
            || (own == nil && shared == nil || !isTaken) && entry("/postgresql.conf") != nil
        let written = isOnCommandLine ? running?.value : entry("/postgresql.conf")
        var layers: [(String, String?, Bool)] = [
            ("ALTER SYSTEM", system, !isOnCommandLine),
            (Self.fileOrigin, own.map { Self.displayValue($0, parameter) }, !isControlled && isTaken),
            (Self.dynamicOrigin, shared.map { Self.displayValue($0, parameter) }, !isDerivedByAgent && isTaken),
            (Self.agentOrigin, byAgent ? written : nil, true),
        ]
        layers += others.reversed().map { ($0.file, $0.value, true) }
        layers.append(("PostgreSQL's default", running?.defaultValue, true))
        name = running?.name ?? parameter
        self.layers = Self.ranked(
            layers.map { origin, value, canApply in (origin, value.map(Redaction.redactText), canApply) })
        value = running.map { Redaction.redactText($0.value) } ?? self.layers.first { $0.precedence == .counts }?.value
        changeRequirement = Self.changeDescription(forContext: running?.context)
        notes = [outcome.reason].compactMap(\.self) + Self.notes(isControlled && !isDerivedByAgent, running)
    }

    static func configuredValue(_ parameter: String, in tree: JSONObject) -> JSON? {
        let all = tree.value("postgresql.parameters")?.object ?? [:]
        return all.pairs.first { $0.key.lowercased() == parameter.lowercased() }?.value
    }

    private static func changeDescription(forContext context: String?) -> String {
        switch context {
        case nil: "PostgreSQL does not answer, so what a change needs is not known."
        case "postmaster": "A change needs a restart of PostgreSQL (patronictl restart)."
        case "internal": "It can't be changed."
        case "backend", "superuser-backend": "A change needs a reload, and counts for new connections."
        default: "A change needs a reload: the agents do that by themselves after patronictl edit-config."
        }
    }

    private static func notes(_ isControlled: Bool, _ running: ParameterReading?) -> [String] {
        var notes: [String] = []
        if isControlled {
            notes.append("It must be the same on all members, so only what the cluster shares counts.")
        }
        if let running {
            if running.isPendingRestart { notes.append("Another value waits for a restart of PostgreSQL.") }
            notes += running.overrides.map { "Other for \(Redaction.redactText($0))" }
        }
        return notes
    }
}
