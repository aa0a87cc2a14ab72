// Applies the options of `edit-config` to the dynamic configuration (CTL-106 to CTL-109).

import PatroniConfiguration
import PatroniSupport

enum ConfigurationEdit {
    /// Sets `path.to.key=value` for each pair. A null value removes the key, together with any mapping that becomes
    /// empty.
    static func apply(_ pairs: [String], to values: JSONObject) throws(ControlError) -> JSONObject {
        var values = values
        for pair in pairs {
            guard let equals = pair.firstIndex(of: "=") else { throw .failed("Invalid parameter setting \(pair)") }
            let path = Self.pathComponents(ofKey: String(pair[..<equals]))
            let text = String(pair[pair.index(after: equals)...])
            let value: JSON
            do throws(YAMLError) { value = try YAML.parse(Array(text.utf8), source: pair) } catch {
                throw .failed(
                    "\(error)\nHINT: The value is read as YAML. Put text in quotes, as in \"name='%m text'\".")
            }
            // A plain `nil` in this expression would become a JSON null.
            values.set(value.isNull ? .none : .some(value), at: path[...])
        }
        return values
    }

    /// Splits a key at its dots. Everything after `postgresql.parameters` is one name, because PostgreSQL parameter
    /// names can contain dots.
    private static func pathComponents(ofKey text: String) -> [String] {
        let bare = text.drop { $0 == " " }.dropLast { $0 == " " }
        let parts = bare.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        guard parts.count > 2, parts[0] == "postgresql", parts[1] == "parameters" else { return parts }
        return [parts[0], parts[1], parts[2...].joined(separator: ".")]
    }

    /// Merges a YAML text into the values. The Helm chart's file also restores the settings that it no longer contains.
    static func merge(_ bytes: [UInt8], source: String, into values: JSONObject) throws(ControlError) -> JSONObject {
        guard let patch = try parseYAML(bytes, source: source).object else {
            throw .failed("invalid configuration in \"\(source)\": expected a YAML mapping")
        }
        guard let chart = ChartSettings(file: patch) else { return values.patched(with: patch) }
        let result = chart.applied(to: values)
        try ChartChangeCheck().requireUsable(result, replacing: values)
        return result
    }

    static func parseYAML(_ bytes: [UInt8], source: String) throws(ControlError) -> JSON {
        do throws(YAMLError) { return try YAML.parse(bytes, source: source) } catch { throw .failed("\(error)") }
    }
}
