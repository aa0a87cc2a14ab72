// Applies the Helm chart's values to the dynamic configuration, and restores what earlier values had changed.

import PatroniSupport

/// The settings that the chart's Job applies.
///
/// The dynamic configuration records under ``key`` which settings came from the chart (`applied`), which values of an
/// operator they have replaced (`replaced`), and the names of the chart's pods (`members`).
package struct ChartSettings: Sendable {
    package static let key = "helm_chart"

    private let wanted: JSONObject
    /// The settings of a new cluster without values.
    private let defaults: JSON?
    private let members: JSON?

    /// Fails if the file is not from the chart. A copy of the dynamic configuration has the key too, but no defaults.
    package init?(file: JSONObject) {
        guard let record = file[Self.key], record["defaults"] != nil else { return nil }
        var wanted = file
        wanted[Self.key] = nil
        (self.wanted, defaults, members) = (wanted, record["defaults"], record["members"])
    }

    package func applied(to stored: JSONObject) -> JSONObject {
        let record = stored[Self.key]
        let result = Versions(
            stored: .object(stored), applied: record?["applied"], replaced: record?["replaced"],
            wanted: .object(wanted), fallback: defaults, isRecorded: record?["applied"] != nil
        ).merged()
        var values = result.value?.object ?? [:]
        var updated: JSONObject = ["applied": .object(wanted)]
        updated["members"] = members
        updated["replaced"] = result.replaced
        values[Self.key] = .object(updated)
        return values
    }

    /// The versions of one setting or section.
    private struct Versions {
        var stored: JSON?
        var applied: JSON?
        var replaced: JSON?
        var wanted: JSON?
        var fallback: JSON?
        /// Without a record, a setting that already has the wanted value is from an earlier chart.
        var isRecorded: Bool

        func merged() -> (value: JSON?, replaced: JSON?) {
            if [stored, applied, wanted].allSatisfy({ $0 == nil || $0?.object != nil }) { return mergedSection() }
            let isFromChart = applied != nil && stored == Self.withoutNull(applied)
            guard wanted != nil else { return (isFromChart ? replaced ?? fallback : stored, nil) }
            let value = Self.withoutNull(wanted)
            if isFromChart { return (value, replaced) }
            let isFromOperator = stored != fallback && (isRecorded || stored != value)
            return (value, isFromOperator ? stored : nil)
        }

        private func mergedSection() -> (value: JSON?, replaced: JSON?) {
            var (values, replacedValues) = (stored?.object ?? [:], JSONObject())
            for name in ((applied?.object?.keys ?? []) + (wanted?.object?.keys ?? [])).unique {
                (values[name], replacedValues[name]) = Versions(
                    stored: stored?[name], applied: applied?[name], replaced: replaced?[name], wanted: wanted?[name],
                    fallback: fallback?[name], isRecorded: isRecorded
                ).merged()
            }
            return (
                values.isEmpty && wanted == nil ? .none : .some(.object(values)),
                replacedValues.isEmpty ? .none : .some(.object(replacedValues))
            )
        }

        /// As in a patch, null removes a setting.
        private static func withoutNull(_ value: JSON?) -> JSON? { value?.isNull == true ? .none : value }
    }
}
