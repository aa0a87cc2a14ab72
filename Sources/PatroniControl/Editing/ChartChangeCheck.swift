// Refuses PostgreSQL settings from the Helm chart that would do harm, because nobody confirms the changes of its Job.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct ChartChangeCheck {
    /// The Job runs the members' image, which has one directory for each PostgreSQL version here.
    var installationRoot: FilePath = "/usr/lib/postgresql"

    /// Throws for an invalid value or pg_hba rule, or a missing library, that `old` does not have.
    func requireUsable(_ new: JSONObject, replacing old: JSONObject) throws(ControlError) {
        let known = Set(problems(in: old))
        let problems = problems(in: new).filter { !known.contains($0) }
        if problems.isEmpty { return }
        throw .failed(
            """
            the configuration was not changed: \(problems.joined(separator: "; "))
            HINT: Correct the chart's values, or roll the release back. If the value is right, first set it with \
            "patronictl edit-config".
            """)
    }

    /// Throws if the new `pg_hba` would end replication, because one of `members` does not add the rules for the agents' roles.
    /// The Job is retried, and succeeds when those pods have restarted.
    static func requireReplicationAccess(_ new: JSONObject, replacing old: JSONObject, on members: [Member])
        throws(ControlError)
    {
        let earlier = members.filter { $0.upgradeProtocolVersion == nil || $0.patroniVersion != PatroniVersion.text }
        guard new[ChartSettings.key] != old[ChartSettings.key], !earlier.isEmpty,
            let rules = new["postgresql"]?["pg_hba"],
            rules != old["postgresql"]?["pg_hba"], let lines = rules.array?.compactMap(\.string),
            !lines.contains(where: { $0.contains("replication") })
        else { return }
        throw .failed(
            """
            the configuration was not changed: pg_hba has no rule for replication, and \
            \(earlier.map(\.name.text).joinedAsList("and")) would not add one
            HINT: Wait until all pods have restarted with the new image, or add the rule.
            """)
    }

    private func problems(in values: JSONObject) -> [String] {
        let rules = ServerRole.variants(of: "pg_hba").flatMap { values["postgresql"]?[$0]?.array ?? [] }
        return parameterProblems(in: values) + HBASyntax.problems(in: rules.compactMap(\.string))
    }

    private func parameterProblems(in values: JSONObject) -> [String] {
        let parameters = values.postgresParameters
        let hasOwnLibraryPath = parameters.contains { $0.name.lowercased() == "dynamic_library_path" }
        return parameters.flatMap { _, name, value -> [String] in
            guard name.lowercased().hasSuffix("_preload_libraries"), !hasOwnLibraryPath, let list = value.string else {
                return ParameterRules.warning(about: name, value: value, isApplied: false).map { [$0] } ?? []
            }
            return missingLibraries(in: list).map { "the image has no library \"\($0)\" for \(name)" }
        }
    }

    /// A library with a path can be on a volume that only the members have.
    private func missingLibraries(in list: String) -> [String] {
        guard let versions = try? FileReading.entryNames(in: installationRoot), !versions.isEmpty else { return [] }
        let names = list.split(separator: ",").map { $0.trimmed.filter { $0 != "\"" } }
        return names.filter { name in
            !name.isEmpty && !name.contains("/")
                && !versions.contains { version in
                    [name, name + ".so"].contains {
                        FileReading.exists(installationRoot.appending("\(version)/lib/\($0)"))
                    }
                }
        }
    }
}
