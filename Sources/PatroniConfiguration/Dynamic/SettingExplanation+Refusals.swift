// `config explain`: which of the written values are refused or corrected, and why.

import PatroniClusterModel
import PatroniSupport

extension SettingExplanation {
    /// What is wrong with the values of one of Patroni's settings; a sentence each.
    struct Faults {
        /// A faulty file is refused as a whole, so the member keeps what it read before.
        private(set) var ofFile: String?
        /// The cluster's value is passed over, and the default counts.
        private(set) var ofCluster: String?
        /// All of the store's settings are refused, and the former ones stay in force.
        private(set) var ofStore: String?
        /// The number that counts instead of the written one, with the reasons.
        private(set) var corrected: JSON?
        private(set) var corrections: [String] = []

        init(_ setting: Setting, _ sources: SettingSources) {
            let name = setting.path
            let local = Schema.localByPath[name]
            if let value = sources.file.value(name), let complaint = local?.complaint(about: value) {
                ofFile =
                    "The file is refused: \(SettingExplanation.shown(value, name)) is not allowed, \(complaint). The member"
                    + " keeps what it read before."
            }
            let shared = Schema.dynamicByPath[name].flatMap { [$0].withoutRanges.first } ?? local
            if let value = sources.dynamic.value(name), let complaint = shared?.complaint(about: value) {
                ofCluster =
                    "The cluster's value is refused: \(SettingExplanation.shown(value, name)) is not allowed, \(complaint)."
            }
            if let stored = sources.stored, let why = DynamicSettings.refusal(stored, replacing: [:]) {
                ofStore = "The store's new settings are refused, and the former ones stay in force: \(why)."
            }
            correct(name, sources.dynamic)
        }

        private mutating func correct(_ name: String, _ values: JSONObject) {
            guard let dynamic = try? DynamicSettings(values) else { return }
            let inForce: Duration
            switch name {
            case "ttl": inForce = dynamic.settings.ttl
            case "loop_wait": inForce = dynamic.settings.loopWait
            case "retry_timeout": inForce = dynamic.settings.retryTimeout
            default: return
            }
            let written = values.value(name) ?? Schema.dynamicByPath[name]?.fallback
            let seconds = inForce.wholeSeconds
            if written.flatMap({ SettingNumber.whole($0, unit: "s") }) == seconds { return }
            corrected = .int(seconds)
            corrections = dynamic.warnings.filter { $0.contains(name) }
        }
    }

    /// What becomes of a parameter's value on its way to PostgreSQL.
    enum Fate: Equatable {
        case taken
        /// The agent passes it over, or writes another one; the sentence tells why.
        case refused(String)

        var reason: String? { if case .refused(let why) = self { why } else { nil } }

        /// For a parameter that all members must have alike: the cluster's value.
        init(controlled parameter: String, _ value: JSON?) {
            let complaint = value.flatMap { ControlledParameter.read([parameter: $0]).warnings.first }
            self = complaint.map { Fate.refused("The cluster's value is refused: \($0).") } ?? .taken
        }

        /// For another one, of which the agent's postgresql.conf has `written`. Entries of other files may stand in for it, so
        /// that nothing is claimed where there are any.
        init(_ value: JSON?, written: String?, hasOthers: Bool) {
            self = .taken
            guard let value, value.isScalar else { return }
            let text = value.pythonText
            guard let written else {
                if !hasOthers {
                    self = .refused(
                        "postgresql.conf has no \(Redaction.text(text)): this server would refuse it, or has no use for it now."
                            + " The agent's log tells which.")
                }
                return
            }
            let truth = Tags.truth(value)
            let isSame = text == written || truth != nil && truth == Tags.truth(.string(written))
            if !isSame {
                self = .refused(
                    "The agent writes \(Redaction.text(written)) instead of \(Redaction.text(text)); its log tells why."
                )
            }
        }
    }

    /// For a parameter that PostgreSQL doesn't have; nil: it may have it, or no place sets it.
    init?(unknown parameter: String, _ sources: SettingSources) {
        let (own, shared) = (Self.written(parameter, in: sources.file), Self.written(parameter, in: sources.dynamic))
        guard sources.running?.isKnown == false, own != nil || shared != nil else { return nil }
        name = parameter
        let places: [(String, JSON?)] = [(Self.file, own), (Self.cluster, shared)]
        layers = places.compactMap { origin, value in
            value.map { Layer(origin: origin, value: Redaction.text(Self.shown($0, parameter)), weight: .ignored) }
        }
        let meant = KnownNames.nearest(to: parameter.lowercased(), among: Schema.parameterNames)
        change =
            "PostgreSQL has no such parameter, so the agent leaves it out" + (meant.map { "; is \($0) meant?" } ?? ".")
    }
}
