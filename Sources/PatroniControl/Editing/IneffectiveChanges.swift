// Finds the changes to the dynamic configuration that would not take effect.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

extension ControlSession {
    /// Returns the warnings about `new` that do not apply to `old`. A member that does not respond is skipped.
    func warnings(changing old: JSONObject, to new: JSONObject, on members: [Member]) async -> [String] {
        let general = DynamicSettings.newWarnings(new, replacing: old)
        let previous = Dictionary(old.leaves.map { ($0.path, $0.value) }) { $1 }
        let changed = new.leaves.filter { $0.path.hasPrefix("postgresql.") && previous[$0.path] != $0.value }
        let invalid = new.postgresParameters.compactMap { section, name, value -> String? in
            let path = "\(section).\(name)"
            guard previous[path] != value, !general.contains(where: { $0.contains(path) }) else { return nil }
            return ParameterRules.warning(about: name, value: value).map { "WARNING: \($0)" }
        }
        let paths = changed.map(\.path)
        let origins = await members.queryAll { await self.localOverrides(of: paths, on: $0) }
        let overridden = paths.flatMap { path in
            let names = origins.keys.sorted().filter { origins[$0]?[path] != nil }
            return Dictionary(grouping: names) { origins[$0]?[path] ?? "" }.sorted { $0.key < $1.key }.map {
                """
                WARNING: the change to "\(path)" has no effect on \($1.map(\.text).joinedAsList("and")), because the \
                setting is overridden there (source: \($0)). HINT: Change or remove it in that source.
                """
            }
        }
        return general + invalid + overridden
    }

    /// Returns the source that takes precedence over the dynamic configuration, for each setting that has one.
    private func localOverrides(of paths: [String], on member: Member) async -> [String: String] {
        var origins: [String: String] = [:]
        for path in paths {
            let endpoint = "setting?name=\(path.urlEscaped(keepingSlashes: false))"
            guard let response = try? await send(.get, endpoint, to: member, within: .seconds(3)) else { break }
            origins[path] = response.json.flatMap(SettingExplanation.init(json:))?.originOverridingDynamicConfiguration
        }
        return origins
    }
}
