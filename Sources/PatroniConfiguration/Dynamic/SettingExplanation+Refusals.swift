// Determines, for `config explain`, which configured values are rejected or corrected, and why.

import PatroniClusterModel
import PatroniSupport

extension SettingExplanation {
    /// The problems with the values of one Patroni setting, each as a sentence.
    struct ValueProblems {
        /// The explanation to show if the value in the local file is invalid. In that case the member rejects the whole
        /// file and keeps its previous configuration.
        private(set) var localFileRejectionMessage: String?
        /// The explanation to show if the value in the dynamic configuration is invalid, so that the default applies.
        private(set) var dynamicValueRejectionMessage: String?
        /// The explanation to show if the whole dynamic configuration is rejected and the previous one stays in effect.
        private(set) var dynamicConfigurationRejection: String?
        /// The value that the agent uses instead of the configured value. `correctionReasons` explains why.
        private(set) var correctedValue: JSON?
        private(set) var correctionReasons: [String] = []

        init(_ setting: Setting, _ sources: SettingSources) {
            let name = setting.path
            let local = Schema.localSettingsByPath[name]
            if let value = sources.file.value(name), let problem = local?.validationError(for: value) {
                localFileRejectionMessage =
                    """
                    The local configuration file was rejected because \
                    "\(SettingExplanation.redactedText(of: value, forSetting: name))" is not a valid value: \
                    \(problem). The member keeps its previous configuration.
                    """
            }
            let shared = Schema.dynamicSettingsByPath[name].flatMap { [$0].withoutRangeLimits.first } ?? local
            if let value = sources.dynamic.value(name), let problem = shared?.validationError(for: value) {
                dynamicValueRejectionMessage =
                    """
                    The value "\(SettingExplanation.redactedText(of: value, forSetting: name))" in the dynamic \
                    configuration is invalid and is ignored: \(problem).
                    """
            }
            if let stored = sources.dynamicInDCS, let why = DynamicSettings.rejectionReason(stored, replacing: [:]) {
                dynamicConfigurationRejection =
                    "The dynamic configuration in the DCS was rejected, and the previous one remains in effect: \(why)."
            }
            recordTimingCorrection(of: name, in: sources.dynamic)
        }

        private mutating func recordTimingCorrection(of name: String, in values: JSONObject) {
            guard let dynamic = try? DynamicSettings(values) else { return }
            let inForce: Duration
            switch name {
            case "ttl": inForce = dynamic.settings.ttl
            case "loop_wait": inForce = dynamic.settings.loopWait
            case "retry_timeout": inForce = dynamic.settings.retryTimeout
            default: return
            }
            let written = values.value(name) ?? Schema.dynamicSettingsByPath[name]?.defaultValue
            let seconds = inForce.wholeSeconds
            if written.flatMap({ SettingNumberParser.integer($0, unit: "s") }) == seconds { return }
            correctedValue = .int(seconds)
            correctionReasons = dynamic.warnings.filter { $0.contains(name) }
        }
    }

    /// Whether a configured parameter value reaches PostgreSQL.
    enum ParameterOutcome: Equatable {
        case applied
        /// The agent ignores the value or writes a different one, for the given reason.
        case refused(String)

        var reason: String? { if case .refused(let why) = self { why } else { nil } }

        /// Evaluates the dynamic value of a parameter that must be equal on all members.
        init(controlled parameter: String, _ value: JSON?) {
            let problem = value.flatMap { AgentControlledParameter.validatedValues(in: [parameter: $0]).warnings.first }
            self =
                problem.map { ParameterOutcome.refused("The value in the dynamic configuration is ignored: \($0).") }
                ?? .applied
        }

        /// Determines whether the configured `value` of a per-member parameter reaches PostgreSQL. `written` is the
        /// value in the generated postgresql.conf. A missing entry in that file counts as a rejection, unless
        /// `hasOthers` indicates that another configuration file also sets the parameter.
        init(_ value: JSON?, written: String?, hasOthers: Bool) {
            self = .applied
            guard let value, value.isScalar else { return }
            let text = value.pythonText
            guard let written else {
                if !hasOthers {
                    self = .refused(
                        """
                        The value "\(Redaction.redactText(text))" was not written to postgresql.conf. Either the value \
                        is invalid, or the parameter does not currently apply to this server. See the agent's log for \
                        the reason.
                        """
                    )
                }
                return
            }
            let truth = Tags.parseBoolean(value)
            let isSame = text == written || truth != nil && truth == Tags.parseBoolean(.string(written))
            if !isSame {
                self = .refused(
                    """
                    The agent wrote "\(Redaction.redactText(written))" to postgresql.conf instead of \
                    "\(Redaction.redactText(text))". See the agent's log for the reason.
                    """
                )
            }
        }
    }

    /// Creates the explanation for a configured parameter that PostgreSQL does not recognize. Returns nil unless
    /// PostgreSQL has reported the name as unknown and the local or dynamic configuration sets it.
    init?(unknown parameter: String, _ sources: SettingSources) {
        let (own, shared) = (
            Self.configuredValue(parameter, in: sources.file), Self.configuredValue(parameter, in: sources.dynamic)
        )
        guard sources.runningParameter?.isKnownToServer == false, own != nil || shared != nil else { return nil }
        name = parameter
        let places: [(String, JSON?)] = [(Self.localFileOriginLabel, own), (Self.dynamicOriginLabel, shared)]
        layers = places.compactMap { origin, value in
            value.map {
                Layer(
                    origin: origin, value: Redaction.redactText(Self.redactedText(of: $0, forSetting: parameter)),
                    precedence: .ignored)
            }
        }
        let meant = KnownSettingNames.mostSimilar(to: parameter.lowercased(), among: Schema.parameterNames)
        changeRequirement =
            "PostgreSQL does not recognize this parameter, so the agent does not write it to postgresql.conf."
            + (meant.map { " Did you mean \"\($0)\"?" } ?? "")
    }
}
