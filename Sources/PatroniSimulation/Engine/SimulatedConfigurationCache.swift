// Caches the configurations of simulated members across all simulation runs with the same settings.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport
import SystemPackage

/// Caches parsed member configurations, because parsing and validating one takes longer than simulating a minute of
/// cluster time.
final class SimulatedConfigurationCache {
    private var layeredByKey: [String: LayeredConfiguration] = [:]
    /// The members' local configurations without dynamic settings, keyed by content. There are only a few distinct
    /// ones.
    private var localConfigurationsByKey: [String: EffectiveConfiguration] = [:]
    private let loader = ConfigurationLoader(path: nil, environment: [:])
    private let pathContext = PathResolutionContext(homeDirectory: "/nowhere", workingDirectory: "/nowhere")

    func localConfigurationValues(_ plan: SimulationPlan, _ member: Int, tags: JSONObject, apiPort: Int) -> JSONObject {
        let name = SimulatedMember.name(member).text
        return [
            "scope": "model", "name": .string(name), "site": JSON(plan.members[member].site?.text),
            "restapi": ["listen": "127.0.0.1:1", "connect_address": .string("\(name):\(apiPort)")],
            "embedded": ["path": "/nowhere/store.db"],
            "bootstrap": ["dcs": .object(plan.dynamicConfiguration)],
            "tags": .object(tags),
            "postgresql": [
                "listen": "127.0.0.1:1", "connect_address": .string("\(name):5432"), "data_dir": "/nowhere/data",
                "pgpass": "/nowhere/pgpass",
                "authentication": [
                    "superuser": ["username": "postgres"], "replication": ["username": "replicator"],
                ],
            ],
        ]
    }

    /// Returns the member's layered configuration. `copy` is the dynamic configuration as saved in the member's data
    /// directory.
    func configuration(_ plan: SimulationPlan, _ member: Int, tags: JSONObject, apiPort: Int, copy: JSONObject?)
        -> LayeredConfiguration?
    {
        let site = plan.members[member].site?.text ?? ""
        let key =
            "\(member) \(apiPort) \(site) \(plan.dynamicConfiguration.text()) \(tags.text()) \(copy?.text() ?? "")"
        if let known = layeredByKey[key] { return known }
        let loaded = LocalConfiguration(values: localConfigurationValues(plan, member, tags: tags, apiPort: apiPort))
        let made = try? LayeredConfiguration(
            loader: loader, loaded: loaded, at: pathContext,
            alone: localOnlyConfiguration(plan, member: member, tags: tags, values: loaded.values),
            findCopy: { _ in copy })
        if layeredByKey.count > 2000 { layeredByKey = [:] }
        layeredByKey[key] = made
        return made
    }

    private func localOnlyConfiguration(
        _ plan: SimulationPlan, member: Int, tags: JSONObject, values tree: JSONObject
    ) -> EffectiveConfiguration? {
        let site = plan.members[member].site?.text ?? ""
        let key = "\(member) \(site) \(tags.text()) \(tree["restapi"]?.text() ?? "")"
        var file =
            localConfigurationsByKey[key] ?? (try? EffectiveConfiguration(local: tree, dynamic: [:], at: pathContext))
        localConfigurationsByKey[key] = file
        file?.agent.bootstrap?.initialDynamicConfiguration = plan.dynamicConfiguration
        return file
    }
}

extension SimulationWorld {
    func configuration(of index: Int) -> LayeredConfiguration? {
        configurationCache.configuration(
            plan, members[index].configurationOwnerIndex, tags: members[index].tags, apiPort: members[index].apiPort,
            copy: members[index].savedConfiguration)
    }
}
